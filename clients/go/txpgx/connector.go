// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A connector shows a pgxpool.Pool to the package txcoord as a driver of database/sql. It runs only txcoord's own
// statements, which have no arguments, and prepares none of them.
type connector struct {
	pool *pgxpool.Pool
	size int
}

func (c connector) MaxConns() int                    { return c.size }
func (c connector) Driver() driver.Driver            { return c }
func (c connector) Open(string) (driver.Conn, error) { return c.Connect(context.Background()) }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return &acquired{conn}, nil
}

// acquired is a connection of the pool, until its Close.
type acquired struct{ held *pgxpool.Conn }

func (a *acquired) Conn() *pgx.Conn                     { return a.held.Conn() }
func (a *acquired) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (a *acquired) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }

func (a *acquired) Close() error {
	a.held.Release()
	return nil
}

func (a *acquired) run(ctx context.Context, text string) ([]*pgconn.Result, error) {
	wire := a.Conn().PgConn()
	if wire.IsClosed() {
		return nil, driver.ErrBadConn
	}
	return wire.Exec(ctx, text).ReadAll()
}

func (a *acquired) ExecContext(ctx context.Context, text string, _ []driver.NamedValue) (driver.Result, error) {
	_, err := a.run(ctx, text)
	return driver.ResultNoRows, err
}

func (a *acquired) QueryContext(ctx context.Context, text string, _ []driver.NamedValue) (driver.Rows, error) {
	results, err := a.run(ctx, text)
	if err != nil {
		return nil, err
	}
	return textRows{results[len(results)-1]}, nil
}

type textRows struct{ *pgconn.Result }

func (r textRows) Columns() []string { return make([]string, len(r.FieldDescriptions)) }
func (r textRows) Close() error      { return nil }

func (r textRows) Next(row []driver.Value) error {
	if len(r.Rows) == 0 {
		return io.EOF
	}
	for i, value := range r.Rows[0] {
		if row[i] = nil; value != nil {
			row[i] = value
		}
	}
	r.Rows = r.Rows[1:]
	return nil
}
