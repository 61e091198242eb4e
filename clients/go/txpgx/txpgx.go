// SPDX-License-Identifier: Apache-2.0

// Package txpgx lets a pgxpool.Pool work in a global transaction of txcoord.
package txpgx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"txcoord"
)

// A Pool stands in for a pgxpool.Pool, and follows the context of each statement as the result of txcoord.Joining does.
// Several goroutines may use it.
type Pool struct {
	rm   string
	pool *pgxpool.Pool
	db   *sql.DB
}

// New returns the Pool for the resource manager rm. Call it once for each pool.
func New(rm string, pool *pgxpool.Pool) *Pool {
	db := sql.OpenDB(connector{pool, int(pool.Config().MaxConns)})
	db.SetMaxIdleConns(0) // Idle connections belong into the pgxpool.Pool.
	return &Pool{rm, pool, db}
}

// Close leaves the pgxpool.Pool open.
func (p *Pool) Close() error { return p.db.Close() }

// Tx returns the branch of tx in this database, and begins it at the first call. Like every pgx.Tx, the result is for
// one goroutine at a time, and its Begin makes a savepoint. Its Commit and Rollback fail as those of a txcoord.Conn do.
// Close its rows and batches before the function that got tx returns.
//
// The pgx.Conn below the result is not guarded. If the program ends the branch there, Run returns txcoord.ErrMixed,
// unless the server has refused its COMMIT.
func (p *Pool) Tx(ctx context.Context, tx *txcoord.Tx) (pgx.Tx, error) {
	b, err := p.branch(ctx, tx)
	if err != nil {
		return nil, err
	}
	return b, nil
}

func (p *Pool) branch(ctx context.Context, tx *txcoord.Tx) (*branch, error) {
	adapter, err := tx.Adapt(ctx, p.rm, p.db, "pgx", func(conn *txcoord.Conn, raw any) (io.Closer, error) {
		b := &branch{conn: conn, own: raw.(*acquired).Conn()}
		b.guarded = guarded{branch: b}
		return b, nil
	})
	if err != nil {
		return nil, p.noteFailure(err)
	}
	b := adapter.(*branch)
	b.guard.Store(tx.Guard(p.rm))
	return b, nil
}

// noteFailure takes the error of an enlistment. The server may be a former primary, and database/sql cannot see the
// idle connections of this pool.
func (p *Pool) noteFailure(err error) error {
	if problem, ok := errors.AsType[*txcoord.Error](err); ok && problem.Code == "TXC_ERMFAIL" {
		p.pool.Reset()
	}
	return err
}

type branch struct {
	guarded
	conn     *txcoord.Conn
	own      *pgx.Conn
	guard    atomic.Pointer[txcoord.Guard] // nil after Close
	depth    int                           // the savepoints that were neither released nor rolled back
	begun    int                           // all savepoints
	prepared sync.Map                      // the texts of statements, by name
}

// textOf takes a text, or the name of a prepared statement.
func (b *branch) textOf(text string) string {
	if known, ok := b.prepared.Load(text); ok {
		return known.(string)
	}
	return text
}

func (b *branch) Commit(context.Context) error   { return b.conn.Commit() }
func (b *branch) Rollback(context.Context) error { return b.conn.Rollback() }
func (b *branch) LargeObjects() pgx.LargeObjects { return largeObjectsIn(b) }

// Close refuses all further calls, also those of savepoints and large objects.
func (b *branch) Close() error {
	b.guard.Store(nil)
	if b.own.PgConn().IsBusy() {
		return fmt.Errorf("%w: rows or a batch are still open: close them", txcoord.ErrRefused)
	}
	if b.depth > 0 {
		return fmt.Errorf("%w: a savepoint is still open, or its Commit or Rollback has failed", txcoord.ErrRefused)
	}
	return nil
}

func (g guarded) Begin(ctx context.Context) (pgx.Tx, error) {
	if g.branch.guard.Load() == nil {
		return nil, pgx.ErrTxClosed
	}
	g.branch.begun++
	name := fmt.Sprint("SAVEPOINT txpgx_", g.branch.begun)
	if _, err := g.Exec(ctx, name); err != nil {
		return nil, err
	}
	g.branch.depth++
	s := &savepoint{outer: g, name: name, depth: g.branch.depth}
	s.guarded = guarded{g.branch, s}
	return s, nil
}

// A savepoint tells its branch when it has ended. With a context that has ended, pgx sends no rollback, and the branch
// would commit the work that the program has given up.
type savepoint struct {
	guarded
	outer    guarded
	name     string
	depth    int
	hasEnded bool
}

// isOver returns true if s, which can be nil, or a savepoint around it has ended.
func (s *savepoint) isOver() bool { return s != nil && (s.hasEnded || s.outer.in.isOver()) }

func (s *savepoint) LargeObjects() pgx.LargeObjects { return largeObjectsIn(s) }

// end also ends the savepoints within this one.
func (s *savepoint) end(ctx context.Context, verb string) error {
	if s.hasEnded {
		return pgx.ErrTxClosed
	}
	s.hasEnded = true
	_, err := s.outer.Exec(ctx, verb+s.name)
	return err
}

func (s *savepoint) Commit(ctx context.Context) error {
	err := s.end(ctx, "RELEASE ")
	if err == nil {
		s.branch.depth--
	}
	return err
}

func (s *savepoint) Rollback(ctx context.Context) error {
	err := s.end(ctx, "ROLLBACK TO ")
	if err == nil {
		s.branch.depth = s.depth - 1
	}
	return err
}
