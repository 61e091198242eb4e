// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// guarded has the statements of a branch or a savepoint, which ask the Guard of the branch.
type guarded struct {
	branch *branch
	in     *savepoint // nil for the branch itself
}

func (g guarded) before(text string) error {
	if guard := g.branch.guard.Load(); guard != nil && !g.in.isOver() {
		return guard.Before(g.branch.textOf(text))
	}
	return pgx.ErrTxClosed
}

func (g guarded) after(err error) error {
	if guard := g.branch.guard.Load(); guard != nil {
		return guard.After(err)
	}
	return err
}

func (g guarded) Conn() *pgx.Conn { return g.branch.own }

func (g guarded) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	if err := g.before(text); err != nil {
		return pgconn.CommandTag{}, err
	}
	tag, err := g.Conn().Exec(ctx, text, args...)
	return tag, g.after(err)
}

func (g guarded) Prepare(ctx context.Context, name, text string) (*pgconn.StatementDescription, error) {
	guard := g.branch.guard.Load()
	if guard == nil || g.in.isOver() {
		return nil, pgx.ErrTxClosed
	}
	if err := guard.BeforePrepare(text); err != nil {
		return nil, err
	}
	g.branch.prepared.Store(name, text)
	return g.Conn().Prepare(ctx, name, text)
}

// Query also gives its error to the rows, because a program may ask only them.
func (g guarded) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	if err := g.before(text); err != nil {
		return &storedRows{err: err}, err
	}
	return g.Conn().Query(ctx, text, args...)
}

func (g guarded) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	if err := g.before(text); err != nil {
		return row{&storedRows{err: err}}
	}
	return g.Conn().QueryRow(ctx, text, args...)
}

func (g guarded) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string,
	rows pgx.CopyFromSource) (int64, error) {
	if err := g.before("INSERT"); err != nil {
		return 0, err
	}
	return g.Conn().CopyFrom(ctx, table, columns, rows)
}

func (g guarded) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	if g.branch.guard.Load() == nil {
		return refusedBatch{pgx.ErrTxClosed}
	}
	for _, query := range batch.QueuedQueries {
		if err := g.before(query.SQL); err != nil {
			return refusedBatch{err}
		}
	}
	return g.Conn().SendBatch(ctx, batch)
}

// A refusedBatch has the same error for each of its results.
type refusedBatch struct{ err error }

func (b refusedBatch) Exec() (pgconn.CommandTag, error) { return pgconn.CommandTag{}, b.err }
func (b refusedBatch) Query() (pgx.Rows, error)         { return &storedRows{err: b.err}, b.err }
func (b refusedBatch) QueryRow() pgx.Row                { return firstRow(b.Query()) }
func (b refusedBatch) Close() error                     { return b.err }

// Tx returns a transaction that has ended.
func (b refusedBatch) Tx() pgx.Tx {
	return &savepoint{guarded: guarded{branch: new(branch)}, hasEnded: true}
}
