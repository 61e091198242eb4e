// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"txcoord"
)

// A place is where a Pool runs statements: in a branch, in a read-only transaction, or on the pgxpool.Pool itself.
type place interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error)
}

// placeOf returns the place of one statement. leave must follow a success.
func (p *Pool) placeOf(ctx context.Context) (at place, leave func(), err error) {
	switch route := txcoord.RouteOf(ctx); {
	case route.Tx != nil:
		lent, err := p.shared(ctx, route.Tx)
		return lent, func() { lent.handle.Release() }, err
	case route.NoWrites != nil:
		reader, err := p.beginLocal(ctx, route, pgx.TxOptions{})
		return reader, func() { reader.Commit(ctx) }, err
	}
	return p.pool, func() {}, txcoord.AwaitSpare(ctx, p.db)
}

// Exec is like that of a pgxpool.Pool, but follows ctx.
func (p *Pool) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	at, leave, err := p.placeOf(ctx)
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	defer leave()
	return at.Exec(ctx, text, args...)
}

// Query is like that of a pgxpool.Pool, but follows ctx. In a global transaction, it reads all rows into memory.
func (p *Pool) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	at, leave, err := p.placeOf(ctx)
	if err != nil {
		return &storedRows{err: err}, err
	}
	rows, err := at.Query(ctx, text, args...)
	if open, ok := rows.(*localRows); ok && err == nil {
		open.leave = leave
	} else {
		leave()
	}
	return rows, err
}

// QueryRow is like that of a pgxpool.Pool, but follows ctx.
func (p *Pool) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return firstRow(p.Query(ctx, text, args...))
}

// SendBatch is like that of a pgxpool.Pool, but follows ctx. Batch.BeginTx needs a context from txcoord.Alone.
func (p *Pool) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	at, leave, err := p.placeOf(ctx)
	if err != nil {
		return refusedBatch{err}
	}
	defer leave()
	return at.SendBatch(ctx, batch)
}

// CopyFrom is like that of a pgxpool.Pool, but follows ctx. In a global transaction, rows must not call the Pool
// after their first row.
func (p *Pool) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string,
	rows pgx.CopyFromSource) (int64, error) {
	at, leave, err := p.placeOf(ctx)
	if err != nil {
		return 0, err
	}
	defer leave()
	return at.CopyFrom(ctx, table, columns, rows)
}

// Ping is like that of a pgxpool.Pool, but follows ctx.
func (p *Pool) Ping(ctx context.Context) error {
	if tx := txcoord.RouteOf(ctx).Tx; tx != nil {
		_, err := p.shared(ctx, tx)
		return err
	}
	if err := txcoord.AwaitSpare(ctx, p.db); err != nil {
		return err
	}
	return p.pool.Ping(ctx)
}

// Begin is BeginTx without options.
func (p *Pool) Begin(ctx context.Context) (pgx.Tx, error) { return p.BeginTx(ctx, pgx.TxOptions{}) }

// BeginTx is like that of a pgxpool.Pool, but follows ctx. In a global transaction it makes a savepoint, and refuses a
// level whose guarantees the branch lacks. The statements of the result run where it has begun.
func (p *Pool) BeginTx(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	route := txcoord.RouteOf(ctx)
	isAlone := route.Tx == nil && route.NoWrites == nil
	modes := pgx.TxOptions{IsoLevel: options.IsoLevel, AccessMode: options.AccessMode,
		DeferrableMode: options.DeferrableMode}
	if !isAlone && options != modes {
		return nil, errors.Join(txcoord.ErrRefused, errors.New("BeginQuery and CommitQuery need txcoord.Alone(ctx)"))
	}
	if route.Tx == nil {
		return p.beginLocal(ctx, route, options)
	}
	s, err := p.shared(ctx, route.Tx)
	if err != nil {
		return nil, err
	}
	return s.begin(ctx, options)
}
