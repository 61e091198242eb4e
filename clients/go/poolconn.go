// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"time"
)

// A poolConn is a driver's connection that passes each statement to its place. It serves one statement, sql.Tx or
// sql.Conn of the program, and is not used again.
type poolConn struct {
	outside outside
	tx      *poolTx // the open transaction, or nil
}

func (c *poolConn) Close() error                             { return c.outside.close() }
func (c *poolConn) IsValid() bool                            { return false }
func (c *poolConn) CheckNamedValue(*driver.NamedValue) error { return nil } // The real driver converts the arguments.

func (c *poolConn) placeOf(ctx context.Context) (place, error) {
	if c.tx != nil {
		return c.tx.placeOf(ctx)
	}
	p := c.outside.pool
	route := p.routeOf(ctx)
	if route.Tx == nil {
		return onConn{&c.outside, route}, nil
	}
	share, err := p.share(ctx, route.Tx)
	return inBranch{share, nil}, err
}

// Ping takes no connection if a transaction has one, because the pool may have no second one.
func (c *poolConn) Ping(ctx context.Context) error {
	if p := c.outside.pool; p.routeOf(ctx).Tx != nil {
		_, err := c.placeOf(ctx)
		return err
	}
	if err := c.outside.connect(ctx); err != nil {
		return err
	}
	return c.outside.note(ctx, c.outside.conn.PingContext(ctx))
}

func (c *poolConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	return (&poolStmt{conn: c, text: text}).ExecContext(ctx, args)
}

func (c *poolConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return (&poolStmt{conn: c, text: text}).QueryContext(ctx, args)
}

// Prepare sends nothing, because only the context of an execution tells the connection.
func (c *poolConn) Prepare(text string) (driver.Stmt, error) {
	// lib/pq takes the rows of a COPY as the executions of one prepared statement.
	isCopy := len(text) >= len("COPY") && strings.EqualFold(text[:len("COPY")], "COPY")
	return &poolStmt{conn: c, text: text, mustPrepare: isCopy}, nil
}

func (c *poolConn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

func (c *poolConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	t := &poolTx{conn: c, ctx: ctx, begun: time.Now()}
	t.options = sql.TxOptions{Isolation: sql.IsolationLevel(options.Isolation), ReadOnly: options.ReadOnly}
	if c.outside.pool.tx != nil || scopeOf(ctx) != (scope{}) {
		if _, err := t.placeOf(ctx); err != nil {
			return nil, err
		}
	}
	c.tx = t
	return t, nil
}

// A poolTx is a transaction of the program: a savepoint of a branch, or a local transaction.
type poolTx struct {
	conn    *poolConn
	ctx     context.Context
	options sql.TxOptions
	begun   time.Time

	place place // nil until a context has told it
	real  driver.Tx
}

func (t *poolTx) placeOf(ctx context.Context) (place, error) {
	if local, isLocal := t.place.(*localTx); isLocal {
		return local, local.route.Takes(ctx)
	}
	if t.place != nil {
		return t.place, nil
	}
	p := t.conn.outside.pool
	route := p.routeOf(ctx)
	if route.Tx == nil {
		local, err := t.conn.outside.begin(t.ctx, route, t.options)
		if err == nil {
			t.place, t.real = local, local
		}
		return t.place, err
	}

	share, err := p.share(ctx, route.Tx)
	if err != nil {
		return nil, err
	}
	savepoint, err := share.Begin(ctx, t.options)
	if err != nil {
		return nil, err
	}
	lastCall := route.Tx.lastCall.Load()
	savepoint.isLate = t.conn.tx == t && lastCall != nil && !lastCall.Before(t.begun)
	t.place, t.real = inBranch{share, savepoint}, savepoint
	return t.place, nil
}

func (t *poolTx) Commit() error   { return t.end(driver.Tx.Commit) }
func (t *poolTx) Rollback() error { return t.end(driver.Tx.Rollback) }

func (t *poolTx) end(method func(driver.Tx) error) error {
	if t.conn.tx = nil; t.real == nil {
		return nil
	}
	return method(t.real)
}

// A poolStmt runs as a text. Within a transaction, it is prepared at its second execution.
type poolStmt struct {
	conn        *poolConn
	text        string
	mustPrepare bool
	prepared    *sql.Stmt
	place       place // of prepared
}

func (s *poolStmt) NumInput() int { return -1 }

func (s *poolStmt) Close() error {
	if s.prepared == nil {
		return nil
	}
	return s.place.closeStmt(s.prepared)
}

// driver.Stmt requires Exec and Query, but database/sql calls only the methods with a context.
func (s *poolStmt) Exec([]driver.Value) (driver.Result, error) { return nil, driver.ErrSkip }
func (s *poolStmt) Query([]driver.Value) (driver.Rows, error)  { return nil, driver.ErrSkip }

// preparedAt returns nil if the statement shall run as a text.
func (s *poolStmt) preparedAt(ctx context.Context, at place, on runner) (_ *sql.Stmt, err error) {
	if s.prepared == nil && s.mustPrepare && s.conn.tx != nil {
		s.prepared, err = on.PrepareContext(ctx, s.text)
		s.place = at
	}
	if s.mustPrepare = true; s.place != at {
		return nil, err
	}
	return s.prepared, err
}

func (s *poolStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	at, err := s.conn.placeOf(ctx)
	if err != nil {
		return nil, err
	}
	return at.exec(ctx, s.text, func(on runner) (sql.Result, error) {
		prepared, err := s.preparedAt(ctx, at, on)
		switch {
		case err != nil:
			return nil, err
		case prepared != nil:
			return prepared.ExecContext(ctx, arguments(args)...)
		}
		return on.ExecContext(ctx, s.text, arguments(args)...)
	})
}

func (s *poolStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	at, err := s.conn.placeOf(ctx)
	if err != nil {
		return nil, err
	}
	found, err := at.query(ctx, s.text, func(on runner) (*sql.Rows, error) {
		prepared, err := s.preparedAt(ctx, at, on)
		switch {
		case err != nil:
			return nil, err
		case prepared != nil:
			return prepared.QueryContext(ctx, arguments(args)...)
		}
		return on.QueryContext(ctx, s.text, arguments(args)...)
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

func arguments(args []driver.NamedValue) []any {
	values := make([]any, len(args))
	for i, arg := range args {
		values[i] = sql.Named(arg.Name, arg.Value) // An empty name means a position.
	}
	return values
}

// A runner is a sql.Conn or a sql.Tx.
type runner interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
}

// A place is where statements run: in a branch, on a connection of the real pool, or in a local transaction.
type place interface {
	exec(ctx context.Context, text string, run func(runner) (sql.Result, error)) (sql.Result, error)
	query(ctx context.Context, text string, run func(runner) (*sql.Rows, error)) (*rows, error)
	closeStmt(*sql.Stmt) error
}

type inBranch struct {
	share     *Share
	savepoint *Savepoint // can be nil
}

func (b inBranch) exec(ctx context.Context, _ string, run func(runner) (sql.Result, error)) (sql.Result, error) {
	var result sql.Result
	err := b.share.Exec(ctx, b.savepoint, func() (changed int64, err error) {
		if result, err = run(b.share.loan.conn); err == nil {
			changed, _ = result.RowsAffected()
		}
		return changed, err
	})
	return result, err
}

func (b inBranch) query(ctx context.Context, _ string, run func(runner) (*sql.Rows, error)) (found *rows, err error) {
	err = b.share.Query(ctx, b.savepoint, func() error {
		live, err := run(b.share.loan.conn)
		if err == nil {
			found, err = newRows(live, b.share.note)
			b.share.rows = found
		}
		return err
	})
	return found, err
}

func (b inBranch) closeStmt(stmt *sql.Stmt) error {
	if err := b.share.Hold(context.Background(), stmt.Close); err != errEnded { // The end has closed all statements.
		return err
	}
	return nil
}
