// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// guarded is a branch or a savepoint, whose statements ask the Guard of the branch.
type guarded struct {
	pgx.Tx
	branch *branch
}

func (g guarded) before(text string) error {
	if guard := g.branch.guard.Load(); guard != nil {
		return guard.Before(cmp.Or(g.branch.prepared[text], text))
	}
	return pgx.ErrTxClosed
}

func (g guarded) after(err error) error {
	if guard := g.branch.guard.Load(); guard != nil {
		return guard.After(err)
	}
	return err
}

func (g guarded) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	if err := g.before(text); err != nil {
		return pgconn.CommandTag{}, err
	}
	tag, err := g.Tx.Exec(ctx, text, args...)
	return tag, g.after(err)
}

func (g guarded) Prepare(ctx context.Context, name, text string) (*pgconn.StatementDescription, error) {
	guard := g.branch.guard.Load()
	if guard == nil {
		return nil, pgx.ErrTxClosed
	}
	if err := guard.BeforePrepare(text); err != nil {
		return nil, err
	}
	g.branch.prepared[name] = text
	return g.Tx.Prepare(ctx, name, text)
}

func (g guarded) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	if err := g.before(text); err != nil {
		args = []any{refusal{err}}
	}
	return g.Tx.Query(ctx, text, args...)
}

func (g guarded) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	if err := g.before(text); err != nil {
		args = []any{refusal{err}}
	}
	return g.Tx.QueryRow(ctx, text, args...)
}

func (g guarded) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string,
	rows pgx.CopyFromSource) (int64, error) {
	if err := g.before(""); err != nil {
		return 0, err
	}
	return g.Tx.CopyFrom(ctx, table, columns, rows)
}

func (g guarded) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, query := range batch.QueuedQueries {
		if err := g.before(query.SQL); err != nil {
			return pgx.FailedBatchResults(batch, err)
		}
	}
	return g.Tx.SendBatch(ctx, batch)
}

// A refusal makes pgx return rows that have only this error. A program may ignore the error of Query, and ask them.
type refusal struct{ err error }

func (r refusal) RewriteQuery(context.Context, *pgx.Conn, string, []any) (string, []any, error) {
	return "", nil, r.err
}
