// SPDX-License-Identifier: Apache-2.0

// Package txpgx lets a pgxpool.Pool work in a global transaction of txcoord.
package txpgx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"txcoord"
)

const closeTimeout = 5 * time.Second

// A Pool stands in for a pgxpool.Pool, and follows the context of each statement as the result of txcoord.Joining does.
// Several goroutines may use it.
type Pool struct {
	rm    string
	pool  *pgxpool.Pool
	db    *sql.DB
	quota *txcoord.Quota
}

// New returns the Pool for the resource manager rm. Call it once for each pool.
func New(rm string, pool *pgxpool.Pool) *Pool {
	size := int(pool.Config().MaxConns)
	return &Pool{rm, pool, stdlib.OpenDBFromPool(pool), &txcoord.Quota{Size: func() int { return size }}}
}

// Close leaves the pgxpool.Pool open.
func (p *Pool) Close() error { return p.db.Close() }

// Tx returns the branch of tx in this database, and begins it at the first call. Like every pgx.Tx, the result is for
// one goroutine at a time, and its Begin makes a savepoint. Its Commit and Rollback fail as those of a txcoord.Conn do.
// Close its rows and batches before the function that got tx returns.
func (p *Pool) Tx(ctx context.Context, tx *txcoord.Tx) (pgx.Tx, error) {
	adapter, err := tx.Adapt(ctx, p.rm, p.db, "pgx", func(conn *txcoord.Conn, raw any) (io.Closer, error) {
		// txcoord begins and ends the branch, so pgx gets empty statements for that.
		inner, err := raw.(*stdlib.Conn).Conn().BeginTx(ctx, pgx.TxOptions{BeginQuery: ";", CommitQuery: ";"})
		b := &branch{conn: conn, prepared: map[string]string{}}
		b.guarded = guarded{inner, b}
		return b, err
	})
	if err != nil {
		// The server may be a former primary. database/sql cannot end a connection of this pool, but only return it.
		if problem := new(txcoord.Error); errors.As(err, &problem) && problem.Code == "TXC_ERMFAIL" {
			p.pool.Reset()
		}
		return nil, err
	}
	b := adapter.(*branch)
	b.guard.Store(tx.Guard(p.rm))
	return b, nil
}

type branch struct {
	guarded
	conn     *txcoord.Conn
	guard    atomic.Pointer[txcoord.Guard] // nil after Close
	depth    int                           // the savepoints that were neither released nor rolled back
	begun    int                           // all savepoints
	prepared map[string]string             // the texts of statements, by name
}

func (b *branch) Commit(context.Context) error   { return b.conn.Commit() }
func (b *branch) Rollback(context.Context) error { return b.conn.Rollback() }

// Close makes pgx refuse all further calls, also those of savepoints and large objects.
func (b *branch) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	b.guard.Store(nil)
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

func (g guarded) Begin(ctx context.Context) (pgx.Tx, error) {
	g.branch.begun++
	name := fmt.Sprint("SAVEPOINT txpgx_", g.branch.begun) // pgx hides its own statement from the Guard.
	if err := g.before(name); err != nil {
		return nil, err
	}
	inner, err := g.Tx.Begin(ctx)
	if err = g.after(err); err != nil {
		return nil, err
	}
	g.branch.depth++
	return &savepoint{guarded: guarded{inner, g.branch}, name: name, depth: g.branch.depth}, nil
}

// A savepoint tells its branch when it has ended. With a context that has ended, pgx sends no rollback, and the branch
// would commit the work that the program has given up.
type savepoint struct {
	guarded
	name     string
	depth    int
	hasEnded bool
}

// announce tells the Guard that the savepoint ends.
func (s *savepoint) announce(verb string) error {
	if s.hasEnded {
		return pgx.ErrTxClosed
	}
	s.hasEnded = true
	return s.before(verb + s.name)
}

func (s *savepoint) Commit(ctx context.Context) error {
	if err := s.announce("RELEASE "); err != nil {
		return err
	}
	err := s.Tx.Commit(ctx)
	if err == nil {
		s.branch.depth--
	}
	return err
}

// Rollback also undoes the savepoints within this one.
func (s *savepoint) Rollback(ctx context.Context) error {
	if err := s.announce("ROLLBACK TO "); err != nil {
		return err
	}
	err := s.Tx.Rollback(ctx)
	if err == nil {
		s.branch.depth = s.depth - 1
	}
	return err
}
