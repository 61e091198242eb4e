// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"txcoord"
)

// reading is a read-only transaction, whose errors say why a write is refused.
type reading struct {
	pgx.Tx
	route txcoord.Route
}

func (p *Pool) beginReading(ctx context.Context, route txcoord.Route, options pgx.TxOptions) (pgx.Tx, error) {
	options.AccessMode = pgx.ReadOnly
	inner, err := p.beginLocal(ctx, options)
	if err != nil {
		return nil, err
	}
	return reading{inner, route}, nil
}

func (r reading) Begin(ctx context.Context) (pgx.Tx, error) {
	inner, err := r.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return reading{inner, r.route}, nil
}

func (r reading) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	if err := r.route.Before(text); err != nil {
		return pgconn.CommandTag{}, err
	}
	tag, err := r.Tx.Exec(ctx, text, args...)
	return tag, r.route.After(err)
}

func (r reading) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	if err := r.route.Before(text); err != nil {
		return &storedRows{err: err}, err
	}
	rows, err := r.Tx.Query(ctx, text, args...)
	return &readingRows{Rows: rows, route: r.route}, r.route.After(err)
}

func (r reading) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return firstRow(r.Query(ctx, text, args...))
}

func (r reading) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, query := range batch.QueuedQueries {
		if err := r.route.Before(query.SQL); err != nil {
			return pgx.FailedBatchResults(batch, err)
		}
	}
	return storeBatch(ctx, r.Tx, batch, r.route.After)
}

func (r reading) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string,
	rows pgx.CopyFromSource) (int64, error) {
	count, err := r.Tx.CopyFrom(ctx, table, columns, rows)
	return count, r.route.After(err)
}

// readingRows can end their transaction, at the moment at which the rows of a pool return their connection.
type readingRows struct {
	pgx.Rows
	route txcoord.Route
	leave func() // can be nil
}

func (r *readingRows) Err() error { return r.route.After(r.Rows.Err()) }

func (r *readingRows) Close() {
	r.Rows.Close()
	if leave := r.leave; leave != nil {
		r.leave = nil
		leave()
	}
}

func (r *readingRows) Next() bool {
	hasRow := r.Rows.Next()
	if !hasRow {
		r.Close()
	}
	return hasRow
}

func (r *readingRows) Scan(targets ...any) error {
	err := r.Rows.Scan(targets...)
	if err != nil {
		r.Close()
	}
	return err
}
