// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"reflect"
	"sync/atomic"
	"time"
)

// DB is like Conn, for code that needs a *sql.DB, or that begins transactions itself. All statements of the result run
// in the transaction's branch. Its transactions are savepoints: their Commit is final only if Run commits.
//
// The result has one connection. So a statement waits while rows or a sql.Tx of the result are open, at most until
// Client.Timeout. Run closes the result.
func (tx *Tx) DB(ctx context.Context, rm string, db *sql.DB) (*sql.DB, error) {
	adapter, err := tx.Adapt(ctx, rm, db, "database/sql", func(conn *Conn, _ any) (io.Closer, error) {
		v := &view{tx: tx, conn: conn, driver: db.Driver()}
		v.db = sql.OpenDB(viewConnector{v})
		v.db.SetMaxOpenConns(1)
		v.timeout = time.AfterFunc(time.Until(tx.deadline), func() { v.db.Close() })
		return v, nil
	})
	if err != nil {
		return nil, err
	}
	return adapter.(*view).db, nil
}

// A view shows a branch as a database. It acts as a driver that runs everything on the branch's Conn.
type view struct {
	tx         *Tx
	conn       *Conn
	driver     driver.Driver
	db         *sql.DB
	timeout    *time.Timer
	isReadOnly atomic.Bool  // of the open savepoint
	unended    atomic.Int32 // the savepoints that were neither released nor rolled back
}

// Close fails if the branch has work that the program has not committed, or has tried in vain to roll back.
func (v *view) Close() error {
	v.timeout.Stop()
	v.db.Close()
	if v.unended.Load() > 0 {
		return fmt.Errorf("%w: a transaction of Tx.DB is still open, or its Commit or Rollback has failed", ErrRefused)
	}
	return nil
}

// note remembers an error, because the handler of a request does not return it. See servedCall.end.
func (v *view) note(err error) error {
	if err != nil {
		v.tx.lastError.Store(&err)
	}
	return err
}

// checkChange stands in for the server, which knows no read-only savepoints.
func (v *view) checkChange(result sql.Result, err error) (driver.Result, error) {
	if err == nil && v.isReadOnly.Load() {
		if n, _ := result.RowsAffected(); n > 0 {
			return nil, v.tx.fail(fmt.Errorf("%w: a read-only transaction has changed rows", ErrRefused))
		}
	}
	return result, v.note(err)
}

type viewConnector struct{ view *view }

func (c viewConnector) Connect(context.Context) (driver.Conn, error) { return viewConn{c.view}, nil }
func (c viewConnector) Driver() driver.Driver                        { return c.view.driver }

type viewConn struct{ *view }

func (c viewConn) Close() error                             { return nil }
func (c viewConn) CheckNamedValue(*driver.NamedValue) error { return nil } // The real driver converts the arguments.

func (c viewConn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

func (c viewConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	stmt, err := c.conn.PrepareContext(ctx, query)
	return viewStmt{c.view, stmt}, err
}

func (c viewConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.checkChange(c.conn.ExecContext(ctx, query, arguments(args)...))
}

func (c viewConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := c.conn.QueryContext(ctx, query, arguments(args)...)
	return newViewRows(rows, c.note(err))
}

func (c viewConn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

var isolationLevels = map[string]sql.IsolationLevel{
	"":                sql.LevelReadCommitted, // No supported database has a weaker default.
	"read committed":  sql.LevelReadCommitted,
	"repeatable read": sql.LevelRepeatableRead,
	"serializable":    sql.LevelSerializable,
}

// BeginTx always uses the same name, because the one connection has at most one transaction.
func (c viewConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	if level := sql.IsolationLevel(options.Isolation); level > isolationLevels[c.tx.client.Isolation] {
		return nil, fmt.Errorf("%w: the branch has already begun: ask for %v in Client.Isolation", ErrRefused, level)
	}
	if _, err := c.conn.ExecContext(ctx, "SAVEPOINT txcoord_inner"); err != nil {
		return nil, err
	}
	c.unended.Add(1)
	c.isReadOnly.Store(options.ReadOnly)
	return c, nil
}

// Commit rolls back if it fails, as the commit of a failed transaction does in PostgreSQL.
func (c viewConn) Commit() error {
	err := c.release()
	if err != nil {
		c.Rollback()
	}
	return err
}

func (c viewConn) Rollback() error {
	if _, err := c.conn.Exec("ROLLBACK TO SAVEPOINT txcoord_inner"); err != nil {
		return err
	}
	return c.release()
}

func (c viewConn) release() error {
	c.isReadOnly.Store(false)
	_, err := c.conn.Exec("RELEASE SAVEPOINT txcoord_inner")
	if err == nil {
		c.unended.Add(-1)
	}
	return err
}

func arguments(args []driver.NamedValue) []any {
	values := make([]any, len(args))
	for i, arg := range args {
		values[i] = sql.Named(arg.Name, arg.Value) // An empty name means a position.
	}
	return values
}

type viewStmt struct {
	view *view
	stmt *sql.Stmt
}

func (s viewStmt) Close() error  { return s.stmt.Close() }
func (s viewStmt) NumInput() int { return -1 }

// driver.Stmt requires Exec and Query, but database/sql calls only the methods with a context.
func (s viewStmt) Exec([]driver.Value) (driver.Result, error) { return nil, driver.ErrSkip }
func (s viewStmt) Query([]driver.Value) (driver.Rows, error)  { return nil, driver.ErrSkip }

func (s viewStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.view.checkChange(s.stmt.ExecContext(ctx, arguments(args)...))
}

func (s viewStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return newViewRows(s.stmt.QueryContext(ctx, arguments(args)...))
}

// viewRows has the results of a query.
type viewRows struct {
	rows  *sql.Rows
	types []*sql.ColumnType
}

func newViewRows(rows *sql.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	types, err := rows.ColumnTypes() // This fails only for closed rows.
	return &viewRows{rows, types}, err
}

func (r *viewRows) Close() error                            { return r.rows.Close() }
func (r *viewRows) ColumnTypeScanType(i int) reflect.Type   { return r.types[i].ScanType() }
func (r *viewRows) ColumnTypeDatabaseTypeName(i int) string { return r.types[i].DatabaseTypeName() }
func (r *viewRows) ColumnTypeLength(i int) (int64, bool)    { return r.types[i].Length() }
func (r *viewRows) ColumnTypeNullable(i int) (bool, bool)   { return r.types[i].Nullable() }
func (r *viewRows) ColumnTypePrecisionScale(i int) (int64, int64, bool) {
	return r.types[i].DecimalSize()
}

// HasNextResultSet is called after the last row. Rows close themselves then, unless another result follows.
func (r *viewRows) HasNextResultSet() bool {
	_, err := r.rows.Columns()
	return err == nil
}

func (r *viewRows) NextResultSet() (err error) {
	if !r.rows.NextResultSet() {
		return r.end()
	}
	r.types, err = r.rows.ColumnTypes()
	return err
}

func (r *viewRows) end() error {
	if err := r.rows.Err(); err != nil {
		return err
	}
	return io.EOF
}

func (r *viewRows) Columns() []string {
	names := make([]string, len(r.types))
	for i, column := range r.types {
		names[i] = column.Name()
	}
	return names
}

func (r *viewRows) Next(row []driver.Value) error {
	if !r.rows.Next() {
		return r.end()
	}
	targets := make([]any, len(row))
	for i := range row {
		targets[i] = (*any)(&row[i])
	}
	return r.rows.Scan(targets...)
}
