// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A poolConn is a driver's connection that passes each statement to its place. It serves one statement, sql.Tx or
// sql.Conn of the program, and is not used again.
type poolConn struct {
	outside outside
	lent    time.Time
	handles []*Handle // one in each branch that it has served
	tx      *poolTx   // the open transaction, or nil
	isKept  bool      // database/sql asks IsValid unless the program discards the connection.
}

func (c *poolConn) Close() error {
	for _, h := range c.handles {
		h.giveBack(!c.isKept)
	}
	return c.outside.close(!c.isKept)
}

func (c *poolConn) IsValid() bool {
	c.isKept = true
	return false
}

// ResetSession keeps database/sql from discarding the connection when the context of a sql.Tx ends.
func (c *poolConn) ResetSession(context.Context) error { return nil }

func (c *poolConn) CheckNamedValue(*driver.NamedValue) error { return nil } // The real driver converts the arguments.

func (c *poolConn) handleIn(ctx context.Context, tx *Tx) (*Handle, error) {
	share, err := tx.Share(ctx, c.outside.pool.rm, c.outside.pool.real)
	if err != nil {
		return nil, err
	}
	if at := slices.IndexFunc(c.handles, func(h *Handle) bool { return h.share == share }); at >= 0 {
		return c.handles[at], nil
	}
	if c.outside.hasSetting || c.outside.hasBegun || c.hasLostState() {
		return nil, tx.fail(errMovedConn)
	}
	c.handles = slices.DeleteFunc(c.handles, func(h *Handle) bool { return h.share.isClosed.Load() })
	c.handles = append(c.handles, &Handle{share: share, lent: c.lent})
	return c.handles[len(c.handles)-1], nil
}

// hasLostState returns true if the connection has changed a setting in a branch that has ended.
func (c *poolConn) hasLostState() bool {
	return slices.ContainsFunc(c.handles, func(h *Handle) bool { return h.share.isClosed.Load() && h.hasLasting })
}

var errMovedConn = fmt.Errorf("%w: a sql.Conn cannot take its settings or its BEGIN into a transaction, or out of "+
	"one: take a new Conn there", ErrRefused)

func (c *poolConn) placeOf(ctx context.Context) (place, error) {
	if c.tx != nil {
		return c.tx.placeOf(ctx)
	}
	p := c.outside.pool
	route := p.routeOf(ctx)
	if route.Tx != nil {
		h, err := c.handleIn(ctx, route.Tx)
		return inBranch{h}, err
	}
	if c.hasLostState() {
		return nil, errMovedConn
	}
	return onConn{&c.outside, route}, nil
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
	return &poolStmt{conn: c, text: text, isCopy: isCopy, mustPrepare: isCopy}, nil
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
	if route.Tx == nil && t.conn.hasLostState() {
		return nil, errMovedConn
	}
	if route.Tx == nil {
		local, err := t.conn.outside.begin(t.ctx, route, t.options)
		if err == nil {
			t.place, t.real = local, local
		}
		return t.place, err
	}

	h, err := t.conn.handleIn(ctx, route.Tx)
	if err != nil {
		return nil, err
	}
	lastCall := route.Tx.lastCall.Load()
	isLate := t.conn.tx == t && lastCall != nil && !lastCall.Before(t.begun)
	if err = h.begin(ctx, &localState{ctx: t.ctx, begun: t.begun, isLate: isLate}, t.options); err != nil {
		return nil, err
	}
	t.place, t.real = inBranch{h}, h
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
	isCopy      bool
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

// A call is one execution of a statement.
type call struct {
	*poolStmt
	Statement // The place may change its text.
	ctx       context.Context
	at        place
}

func (s *poolStmt) callWith(ctx context.Context, args []driver.NamedValue) (*call, error) {
	values := make([]any, len(args))
	for i, arg := range args {
		values[i] = sql.Named(arg.Name, arg.Value) // An empty name means a position.
	}
	at, err := s.conn.placeOf(ctx)
	return &call{s, Statement{s.text, values}, ctx, at}, err
}

// preparedOn returns nil if the statement shall run as a text.
func (c *call) preparedOn(on runner) (_ *sql.Stmt, err error) {
	if c.Text != c.text {
		return nil, nil
	}
	if c.prepared == nil && c.mustPrepare && c.conn.tx != nil {
		c.prepared, err = on.PrepareContext(c.ctx, c.text)
		c.place = c.at
	}
	if c.mustPrepare = true; c.place != c.at {
		return nil, err
	}
	return c.prepared, err
}

func (c *call) exec(on runner) (sql.Result, error) {
	prepared, err := c.preparedOn(on)
	switch {
	case err != nil:
		return nil, err
	case prepared != nil:
		return prepared.ExecContext(c.ctx, c.Args...)
	}
	return on.ExecContext(c.ctx, c.Text, c.Args...)
}

func (c *call) query(on runner) (*sql.Rows, error) {
	prepared, err := c.preparedOn(on)
	switch {
	case err != nil:
		return nil, err
	case prepared != nil:
		return prepared.QueryContext(c.ctx, c.Args...)
	}
	return on.QueryContext(c.ctx, c.Text, c.Args...)
}

func (s *poolStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	c, err := s.callWith(ctx, args)
	if err != nil {
		return nil, err
	}
	return c.at.exec(c)
}

func (s *poolStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	c, err := s.callWith(ctx, args)
	if err != nil {
		return nil, err
	}
	found, err := c.at.query(c)
	if err != nil {
		return nil, err
	}
	return found, nil
}

// A runner is a sql.Conn or a sql.Tx.
type runner interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
}

// A place is where statements run: in a branch, on a connection of the real pool, or in a local transaction.
type place interface {
	exec(*call) (sql.Result, error)
	query(*call) (*rows, error)
	closeStmt(*sql.Stmt) error
}

type inBranch struct{ *Handle }

// noResult is that of a command which a Handle has imitated.
type noResult struct{}

func (noResult) LastInsertId() (int64, error) { return 0, nil }
func (noResult) RowsAffected() (int64, error) { return 0, nil }

func (b inBranch) run(c *call, send func() error) error {
	batch := []Statement{c.Statement}
	_, err := b.Run(c.ctx, batch, func() error {
		c.ctx, c.Statement = shared(c.ctx), batch[0]
		return send()
	})
	return err
}

func (b inBranch) exec(c *call) (sql.Result, error) {
	var result sql.Result = noResult{}
	err := b.run(c, func() (err error) {
		s := b.share
		result, err = c.exec(s.loan.conn)
		if c.isCopy && len(c.Args) == 0 {
			s.copyingBy = nil
		} else if c.isCopy && c.prepared != nil {
			s.copy, s.copyingBy = c.prepared, b.Handle
		}
		return err
	})
	return result, err
}

func (b inBranch) query(c *call) (found *rows, err error) {
	s := b.share
	err = b.run(c, func() error {
		live, err := c.query(s.loan.conn)
		if err == nil {
			found, err = newRows(live, s.note)
			found.callback, s.rows, s.rowsOf = &s.callback, found, b.Handle
		}
		return err
	})
	if found == nil {
		found = &rows{note: s.note}
	}
	return found, err
}
