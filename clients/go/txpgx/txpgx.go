// SPDX-License-Identifier: Apache-2.0

// Package txpgx lets a pgxpool.Pool work in a global transaction of txcoord.
package txpgx

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"txcoord"
)

const closeTimeout = 5 * time.Second

// A Pool enlists the connections of a pgxpool.Pool. Several goroutines may use it.
type Pool struct {
	rm string
	db *sql.DB
}

// New returns the Pool for the resource manager rm. Call it once for each pool.
func New(rm string, pool *pgxpool.Pool) *Pool { return &Pool{rm, stdlib.OpenDBFromPool(pool)} }

// Close leaves the pgxpool.Pool open.
func (p *Pool) Close() error { return p.db.Close() }

// Tx returns the branch of tx in this database, and begins it at the first call. Like every pgx.Tx, the result is for
// one goroutine at a time, and its Begin makes a savepoint. Its Commit and Rollback fail as those of a txcoord.Conn do.
// Close its rows and batches before the function that got tx returns.
func (p *Pool) Tx(ctx context.Context, tx *txcoord.Tx) (pgx.Tx, error) {
	adapter, err := tx.Adapt(ctx, p.rm, p.db, "pgx", func(conn *txcoord.Conn, raw any) (io.Closer, error) {
		// txcoord begins and ends the branch, so pgx gets empty statements for that.
		inner, err := raw.(*stdlib.Conn).Conn().BeginTx(ctx, pgx.TxOptions{BeginQuery: ";", CommitQuery: ";"})
		return &branch{Tx: inner, conn: conn}, err
	})
	if err != nil {
		return nil, err
	}
	return adapter.(*branch), nil
}

type branch struct {
	pgx.Tx
	conn  *txcoord.Conn
	depth int // the savepoints that were neither released nor rolled back
}

func (b *branch) Commit(context.Context) error   { return b.conn.Commit() }
func (b *branch) Rollback(context.Context) error { return b.conn.Rollback() }

// Close makes pgx refuse all further calls, also those of savepoints and large objects.
func (b *branch) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	wasBusy := b.Conn().PgConn().IsBusy()
	err := b.Tx.Commit(ctx)
	if wasBusy {
		return fmt.Errorf("%w: rows or a batch are still open: close them", txcoord.ErrRefused)
	}
	if err == nil && b.depth > 0 {
		return fmt.Errorf("%w: a savepoint is still open, or its Commit or Rollback has failed", txcoord.ErrRefused)
	}
	return err
}

func (b *branch) Begin(ctx context.Context) (pgx.Tx, error) { return b.nest(b.Tx.Begin(ctx)) }

func (b *branch) nest(inner pgx.Tx, err error) (pgx.Tx, error) {
	if err != nil {
		return nil, err
	}
	b.depth++
	return savepoint{inner, b, b.depth}, nil
}

// A savepoint tells its branch when it has ended. With a context that has ended, pgx sends no rollback, and the branch
// would commit the work that the program has given up.
type savepoint struct {
	pgx.Tx
	branch *branch
	depth  int
}

func (s savepoint) Begin(ctx context.Context) (pgx.Tx, error) { return s.branch.nest(s.Tx.Begin(ctx)) }

func (s savepoint) Commit(ctx context.Context) error {
	err := s.Tx.Commit(ctx)
	if err == nil {
		s.branch.depth--
	}
	return err
}

// Rollback also undoes the savepoints within this one.
func (s savepoint) Rollback(ctx context.Context) error {
	err := s.Tx.Rollback(ctx)
	if err == nil {
		s.branch.depth = s.depth - 1
	}
	return err
}
