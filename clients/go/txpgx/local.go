// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"txcoord"
)

// local is a transaction of the database alone. If its route allows no writes, its errors say why.
type local struct {
	pgx.Tx
	route txcoord.Route
}

func (p *Pool) beginLocal(ctx context.Context, route txcoord.Route, options pgx.TxOptions) (pgx.Tx, error) {
	if route.NoWrites != nil {
		options.AccessMode = pgx.ReadOnly
	}
	if err := txcoord.AwaitSpare(ctx, p.db); err != nil {
		return nil, err
	}
	inner, err := p.pool.BeginTx(ctx, options)
	if err != nil {
		return nil, err
	}
	return local{inner, route}, nil
}

func (t local) Begin(ctx context.Context) (pgx.Tx, error) {
	inner, err := t.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return local{inner, t.route}, nil
}

func (t local) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	if err := cmp.Or(t.route.Takes(ctx), t.route.Before(text)); err != nil {
		return pgconn.CommandTag{}, err
	}
	tag, err := t.Tx.Exec(ctx, text, args...)
	return tag, t.route.After(err)
}

func (t local) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	if err := cmp.Or(t.route.Takes(ctx), t.route.Before(text)); err != nil {
		return &storedRows{err: err}, err
	}
	rows, err := t.Tx.Query(ctx, text, args...)
	return &localRows{Rows: rows, route: t.route}, t.route.After(err)
}

func (t local) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return firstRow(t.Query(ctx, text, args...))
}

func (t local) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, query := range batch.QueuedQueries {
		if err := cmp.Or(t.route.Takes(ctx), t.route.Before(query.SQL)); err != nil {
			return refusedBatch{err}
		}
	}
	if t.route.NoWrites == nil {
		return t.Tx.SendBatch(ctx, batch)
	}
	return storeBatch(batch.QueuedQueries, t.Tx.SendBatch(ctx, batch), t.route.After)
}

func (t local) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string,
	rows pgx.CopyFromSource) (int64, error) {
	if err := t.route.Takes(ctx); err != nil {
		return 0, err
	}
	count, err := t.Tx.CopyFrom(ctx, table, columns, rows)
	return count, t.route.After(err)
}

// localRows can end their transaction, at the moment at which the rows of a pool return their connection.
type localRows struct {
	pgx.Rows
	route txcoord.Route
	leave func() // can be nil
}

func (r *localRows) Err() error { return r.route.After(r.Rows.Err()) }

func (r *localRows) Close() {
	r.Rows.Close()
	if leave := r.leave; leave != nil {
		r.leave = nil
		leave()
	}
}

func (r *localRows) Next() bool {
	hasRow := r.Rows.Next()
	if !hasRow {
		r.Close()
	}
	return hasRow
}

func (r *localRows) Scan(targets ...any) error {
	err := r.Rows.Scan(targets...)
	if err != nil {
		r.Close()
	}
	return err
}
