// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"txcoord"
)

// shared runs the statements of a Pool in a branch, each in its turn. It is also a transaction of the program there.
type shared struct {
	pgx.Tx // the branch
	share  *txcoord.Share
	in     *txcoord.Savepoint // nil for the statements of the Pool itself

	outer    *shared // of a nested transaction
	name     string  // of a nested transaction
	isClosed bool
}

var nestedCount atomic.Int64

var isolationLevels = map[pgx.TxIsoLevel]sql.IsolationLevel{
	pgx.RepeatableRead: sql.LevelRepeatableRead,
	pgx.Serializable:   sql.LevelSerializable,
}

func (p *Pool) shared(ctx context.Context, tx *txcoord.Tx) (*shared, error) {
	if err := p.quota.Admit(ctx, tx, p.rm); err != nil {
		return nil, err
	}
	branch, err := p.Tx(ctx, tx)
	if err != nil {
		return nil, err
	}
	share, err := tx.Share(ctx, p.rm, p.db)
	return &shared{Tx: branch, share: share}, err
}

func (s *shared) begin(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	in, err := s.share.Begin(ctx,
		sql.TxOptions{Isolation: isolationLevels[options.IsoLevel], ReadOnly: options.AccessMode == pgx.ReadOnly})
	if err != nil {
		return nil, err
	}
	return &shared{Tx: s.Tx, share: s.share, in: in}, nil
}

func (s *shared) hasEnded() bool { return s.isClosed || s.outer != nil && s.outer.hasEnded() }

func (s *shared) Begin(ctx context.Context) (pgx.Tx, error) {
	name := fmt.Sprint("SAVEPOINT txpgx_nested_", nestedCount.Add(1))
	if _, err := s.Exec(ctx, name); err != nil {
		return nil, err
	}
	return &shared{Tx: s.Tx, share: s.share, in: s.in, outer: s, name: name}, nil
}

func (s *shared) Commit(ctx context.Context) error { return s.end(ctx, "RELEASE ", s.in.Commit) }

func (s *shared) Rollback(ctx context.Context) error {
	return s.end(context.WithoutCancel(ctx), "ROLLBACK TO ", s.in.Rollback)
}

func (s *shared) end(ctx context.Context, verb string, endOutermost func() error) error {
	if s.hasEnded() {
		return pgx.ErrTxClosed
	}
	s.isClosed = true
	if s.outer == nil {
		return endOutermost()
	}
	_, err := s.outer.Exec(ctx, verb+s.name)
	return err
}

func (s *shared) exec(ctx context.Context, run func() (int64, error)) error {
	if s.hasEnded() {
		return pgx.ErrTxClosed
	}
	return s.share.Exec(ctx, s.in, run)
}

func (s *shared) query(ctx context.Context, run func() error) error {
	if s.hasEnded() {
		return pgx.ErrTxClosed
	}
	return s.share.Query(ctx, s.in, run)
}

func (s *shared) Exec(ctx context.Context, text string, args ...any) (tag pgconn.CommandTag, err error) {
	err = s.exec(ctx, func() (_ int64, err error) {
		if tag, err = s.Tx.Exec(ctx, text, args...); tag.Select() {
			return 0, err
		}
		return tag.RowsAffected(), err
	})
	return tag, err
}

func (s *shared) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string,
	rows pgx.CopyFromSource) (count int64, err error) {
	err = s.exec(ctx, func() (_ int64, err error) {
		count, err = s.Tx.CopyFrom(ctx, table, columns, rows)
		return count, err
	})
	return count, err
}

func (s *shared) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	stored := new(storedRows)
	stored.err = s.query(ctx, func() error {
		rows, _ := s.Tx.Query(ctx, text, args...) // The rows have the error, too.
		stored.read(rows)
		return stored.err
	})
	return stored, stored.err
}

func (s *shared) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return firstRow(s.Query(ctx, text, args...))
}

func (s *shared) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	var stored *storedBatch
	err := s.query(ctx, func() error {
		stored = storeBatch(ctx, s.Tx, batch, func(err error) error { return err })
		return stored.failure
	})
	if stored == nil {
		return refusedBatch{err}
	}
	return stored
}

func (s *shared) Prepare(ctx context.Context, name, text string) (found *pgconn.StatementDescription, err error) {
	err = s.share.Hold(ctx, func() (err error) {
		found, err = s.Tx.Prepare(ctx, name, text)
		return err
	})
	return found, err
}
