// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
)

// readOnlySQL makes a database refuse writes, and accept them again.
type readOnlySQL struct{ dialect, enter, leave string }

// outside runs the statements of a joining pool that belong to no global transaction. It takes a real connection when
// it first needs one.
type outside struct {
	pool      *pool
	conn      *sql.Conn
	isSpoiled bool // The connection may still be read-only.

	hasSetting, hasBegun bool // by the program's SQL
}

func (o *outside) connect(ctx context.Context) (err error) {
	if o.conn != nil {
		return nil
	}
	if err = AwaitSpare(ctx, o.pool.real); err == nil {
		o.conn, err = o.pool.real.Conn(ctx)
	}
	return err
}

func (o *outside) close(discards bool) error {
	switch {
	case o.conn == nil:
	case o.isSpoiled || discards:
		discard(o.conn)
	default:
		o.conn.Close()
	}
	return nil
}

// note sees each error. After ErrBadConn, database/sql repeats a statement, and counts on a new connection for that.
func (o *outside) note(ctx context.Context, err error) error {
	if errors.Is(err, driver.ErrBadConn) {
		renew(ctx, o.pool.real)
	}
	return err
}

// readOnlySQL asks the server once for each pool.
func (o *outside) readOnlySQL(ctx context.Context) (*readOnlySQL, error) {
	if known := o.pool.readOnly.Load(); known != nil {
		return known, nil
	}
	dialect, err := dialectOf(ctx, o.conn)
	if err != nil {
		return nil, err
	}

	// Behind PgBouncer, a setting of the session would pass to other clients.
	found := &readOnlySQL{dialect, "BEGIN READ ONLY", "COMMIT"}
	if dialect != "postgresql" {
		// In MariaDB and MySQL, a procedure can end a transaction and go on writing.
		found.enter, found.leave = "SET SESSION TRANSACTION READ ONLY", "SET SESSION TRANSACTION READ WRITE"
		const query = "SHOW SESSION VARIABLES WHERE Variable_name IN ('tx_read_only', 'transaction_read_only')"
		setting, err := firstRow(o.conn.QueryContext(ctx, query))
		if err != nil {
			return nil, err
		}
		if len(setting) == 2 && setting[1] == "ON" { // The program has made the whole pool read-only.
			found.leave = found.enter
		}
	}
	o.pool.readOnly.Store(found)
	return found, nil
}

// enter connects, and makes the connection read-only if the route says so. leave must follow a success. For a local
// transaction in PostgreSQL, the caller sets the mode itself.
func (o *outside) enter(ctx context.Context, route Route, isForTx bool) (leave func(), err error) {
	if err = o.connect(ctx); err != nil || route.NoWrites == nil {
		return func() {}, err
	}
	mode, err := o.readOnlySQL(ctx)
	if err != nil || isForTx && mode.dialect == "postgresql" {
		return func() {}, o.note(ctx, err)
	}

	if _, err = runOwn(ctx, o.conn, mode.enter, false); err != nil {
		o.isSpoiled = true
		return nil, o.note(ctx, err)
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
		defer cancel()
		if _, err := runOwn(ctx, o.conn, mode.leave, false); err != nil {
			o.isSpoiled = true
		}
	}, nil
}

func (o *outside) isPostgreSQL() bool {
	mode := o.pool.readOnly.Load()
	return mode != nil && mode.dialect == "postgresql"
}

// noteState reads only the first words, because most connections serve a single statement.
func (o *outside) noteState(text string) {
	switch l := (lexer{text: text}); {
	case !mayHaveCommand(text):
	case l.take("SET", "USE"):
		o.hasSetting = o.hasSetting || !l.take("LOCAL", "TRANSACTION")
	case l.take("BEGIN", "START"):
		o.hasBegun = !l.take("NOT")
	case l.take("COMMIT", "END", "ROLLBACK"):
		o.hasBegun = o.hasBegun && l.take("TO")
	}
}

func (o *outside) check(route Route, text string) error {
	o.noteState(text)
	if o.isPostgreSQL() {
		return route.Before(text)
	}
	return nil
}

// onConn is the place of a statement that commits by itself.
type onConn struct {
	*outside
	route Route
}

func (onConn) closeStmt(stmt *sql.Stmt) error { return stmt.Close() }

func (o onConn) exec(c *call) (sql.Result, error) {
	leave, err := o.enter(c.ctx, o.route, false)
	if err != nil {
		return nil, err
	}
	defer leave()
	return o.execOn(o.conn, c)
}

func (o onConn) query(c *call) (*rows, error) {
	leave, err := o.enter(c.ctx, o.route, false)
	if err != nil {
		return nil, err
	}
	found, err := o.queryOn(o.conn, c)
	if err != nil {
		leave()
		return nil, err
	}
	found.closed = leave
	return found, nil
}

func (o onConn) execOn(on runner, c *call) (sql.Result, error) {
	if err := o.check(o.route, c.Text); err != nil {
		return nil, err
	}
	result, err := c.exec(on)
	return result, o.route.After(o.note(c.ctx, err))
}

func (o onConn) queryOn(on runner, c *call) (*rows, error) {
	if err := o.check(o.route, c.Text); err != nil {
		return nil, err
	}
	live, err := c.query(on)
	if err != nil {
		return nil, o.route.After(o.note(c.ctx, err))
	}
	return newRows(live, o.route.After)
}

// A localTx is a transaction of the database alone.
type localTx struct {
	onConn
	tx    *sql.Tx
	leave func()
}

func (o *outside) begin(ctx context.Context, route Route, options sql.TxOptions) (*localTx, error) {
	leave, err := o.enter(ctx, route, true)
	if err != nil {
		return nil, err
	}
	t := &localTx{onConn: onConn{o, route}, leave: leave}
	if t.tx, err = o.conn.BeginTx(ctx, &options); err != nil {
		leave()
		return nil, o.note(ctx, err)
	}
	if route.NoWrites != nil && o.isPostgreSQL() { // Some drivers have no option for this.
		if _, err = t.tx.ExecContext(ctx, "SET TRANSACTION READ ONLY"); err != nil {
			t.Rollback()
			return nil, err
		}
	}
	return t, nil
}

func (t *localTx) Commit() error {
	defer t.leave()
	return t.tx.Commit()
}

func (t *localTx) Rollback() error {
	defer t.leave()
	return t.tx.Rollback()
}

func (t *localTx) exec(c *call) (sql.Result, error) { return t.execOn(t.tx, c) }
func (t *localTx) query(c *call) (*rows, error)     { return t.queryOn(t.tx, c) }
