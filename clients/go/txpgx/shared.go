// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"txcoord"
)

// shared is a connection that a Pool has lent in a branch: to one statement, or to a transaction of the program.
type shared struct {
	branch *branch
	handle *txcoord.Handle

	outer    *shared // of a nested transaction
	name     string  // of a nested transaction
	isClosed bool
}

var nestedCount atomic.Int64

var isolationLevels = map[pgx.TxIsoLevel]sql.IsolationLevel{
	"":                  sql.LevelDefault,
	pgx.ReadUncommitted: sql.LevelReadUncommitted,
	pgx.ReadCommitted:   sql.LevelReadCommitted,
	pgx.RepeatableRead:  sql.LevelRepeatableRead,
	pgx.Serializable:    sql.LevelSerializable,
}

// shared must be followed by the Release of its handle.
func (p *Pool) shared(ctx context.Context, tx *txcoord.Tx) (*shared, error) {
	share, err := tx.Share(ctx, p.rm, p.db)
	if err != nil {
		return nil, p.noteFailure(err)
	}
	b, err := p.branch(ctx, tx)
	if err != nil {
		return nil, err
	}
	return &shared{branch: b, handle: share.Lend()}, nil
}

func (s *shared) begin(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	level, isKnown := isolationLevels[pgx.TxIsoLevel(strings.ToLower(string(options.IsoLevel)))]
	if !isKnown {
		s.handle.Release()
		return nil, fmt.Errorf("txpgx: %q is no isolation level", options.IsoLevel)
	}
	isReadOnly := strings.EqualFold(string(options.AccessMode), string(pgx.ReadOnly))
	if err := s.handle.Begin(ctx, sql.TxOptions{Isolation: level, ReadOnly: isReadOnly}); err != nil {
		s.handle.Release()
		return nil, err
	}
	return s, nil
}

func (s *shared) hasEnded() bool { return s.isClosed || s.outer != nil && s.outer.hasEnded() }

func (s *shared) Conn() *pgx.Conn                { return s.branch.own }
func (s *shared) LargeObjects() pgx.LargeObjects { return largeObjectsIn(s) }

func (s *shared) Begin(ctx context.Context) (pgx.Tx, error) {
	name := fmt.Sprint("SAVEPOINT txpgx_nested_", nestedCount.Add(1))
	if _, err := s.Exec(ctx, name); err != nil {
		return nil, err
	}
	return &shared{branch: s.branch, handle: s.handle, outer: s, name: name}, nil
}

func (s *shared) Commit(ctx context.Context) error {
	return s.end(ctx, "RELEASE ", func() error {
		if ctx.Err() != nil {
			return cmp.Or(s.handle.Rollback(), ctx.Err())
		}
		err := s.handle.Commit()
		if errors.Is(err, txcoord.ErrFailedCommit) {
			return pgx.ErrTxCommitRollback
		}
		return err
	})
}

func (s *shared) Rollback(ctx context.Context) error {
	return s.end(context.WithoutCancel(ctx), "ROLLBACK TO ", s.handle.Rollback)
}

func (s *shared) end(ctx context.Context, verb string, endOutermost func() error) error {
	if s.hasEnded() {
		return pgx.ErrTxClosed
	}
	s.isClosed = true
	if s.outer == nil {
		defer s.handle.Release()
		return endOutermost()
	}
	_, err := s.outer.Exec(ctx, verb+s.name)
	return err
}

// guarded calls send between the two calls of the Guard.
func (s *shared) guarded(send func() error) error {
	guard := s.branch.guard.Load()
	if guard == nil {
		return pgx.ErrTxClosed
	}
	if err := guard.BeforePrepare(""); err != nil {
		return err
	}
	return guard.After(send())
}

// statementOf also knows the names of prepared statements, and leaves out the options among the arguments.
func (s *shared) statementOf(text string, args []any) txcoord.Statement {
	for ; len(args) > 0; args = args[1:] {
		switch args[0].(type) {
		case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
			continue
		}
		break
	}
	return txcoord.Statement{Text: s.branch.textOf(text), Args: args}
}

// run gives send the text to use. If the tag is not empty, the Handle has imitated the statement.
func (s *shared) run(ctx context.Context, text string, args []any, send func(text string) error) (string, error) {
	if s.hasEnded() {
		return "", pgx.ErrTxClosed
	}
	asked := s.statementOf(text, args)
	batch := []txcoord.Statement{asked}
	return s.handle.Run(ctx, batch, func() error {
		if batch[0].Text != asked.Text {
			text = batch[0].Text
		}
		return s.guarded(func() error { return send(text) })
	})
}

func (s *shared) Exec(ctx context.Context, text string, args ...any) (tag pgconn.CommandTag, err error) {
	imitated, err := s.run(ctx, text, args, func(text string) (err error) {
		tag, err = s.Conn().Exec(ctx, text, args...)
		return err
	})
	if imitated != "" && err == nil {
		tag = pgconn.NewCommandTag(imitated)
	}
	return tag, err
}

func (s *shared) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	stored := new(storedRows)
	imitated, err := s.run(ctx, text, args, func(text string) error {
		rows, _ := s.Conn().Query(ctx, text, args...) // The rows have the error, too.
		return stored.read(rows)
	})
	if imitated != "" {
		stored.tag = pgconn.NewCommandTag(imitated)
	}
	if errors.Is(err, txcoord.ErrRefused) {
		stored.rest = nil
	}
	return stored, stored.fail(err)
}

func (s *shared) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return firstRow(s.Query(ctx, text, args...))
}

func (s *shared) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	if s.hasEnded() {
		return refusedBatch{pgx.ErrTxClosed}
	}
	queries := batch.QueuedQueries
	statements := make([]txcoord.Statement, len(queries))
	for i, q := range queries {
		statements[i] = s.statementOf(q.SQL, q.Arguments)
	}
	asked := slices.Clone(statements)
	statements = append(statements, txcoord.Statement{Text: "SELECT"}) // A batch is sent, and never imitated.

	var stored *storedBatch
	_, err := s.handle.Run(ctx, statements, func() error {
		return s.guarded(func() error {
			stored = storeBatch(queries, s.Conn().SendBatch(ctx, rewritten(batch, asked, statements)), nil)
			return stored.failure
		})
	})
	if stored == nil || errors.Is(err, txcoord.ErrRefused) {
		return refusedBatch{err}
	}
	return stored
}

// rewritten returns a copy of the batch if the Handle has changed one of its texts.
func rewritten(batch *pgx.Batch, asked, given []txcoord.Statement) *pgx.Batch {
	if slices.EqualFunc(asked, given[:len(asked)], func(a, b txcoord.Statement) bool { return a.Text == b.Text }) {
		return batch
	}
	changed := new(pgx.Batch)
	for i, q := range batch.QueuedQueries {
		changed.Queue(given[i].Text, q.Arguments...)
	}
	return changed
}

// CopyFrom takes the connection only when the first row is there.
func (s *shared) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string,
	rows pgx.CopyFromSource) (count int64, err error) {
	source := &watchedSource{CopyFromSource: rows, handle: s.handle, isAtFirst: true, hasFirst: rows.Next()}
	_, err = s.run(ctx, "INSERT", nil, func(string) (err error) {
		count, err = s.Conn().CopyFrom(ctx, table, columns, source)
		return err
	})
	return count, err
}

// A watchedSource tells the Handle when the program's code holds the connection.
type watchedSource struct {
	pgx.CopyFromSource
	handle              *txcoord.Handle
	isAtFirst, hasFirst bool
}

func (w *watchedSource) Next() (hasRow bool) {
	if w.isAtFirst {
		w.isAtFirst = false
		return w.hasFirst
	}
	w.handle.Callback(func() { hasRow = w.CopyFromSource.Next() })
	return hasRow
}

func (w *watchedSource) Values() (values []any, err error) {
	w.handle.Callback(func() { values, err = w.CopyFromSource.Values() })
	return values, err
}

func (s *shared) Prepare(ctx context.Context, name, text string) (found *pgconn.StatementDescription, err error) {
	if s.hasEnded() {
		return nil, pgx.ErrTxClosed
	}
	err = s.handle.Hold(ctx, func() error {
		return s.guarded(func() (err error) {
			s.branch.prepared.Store(name, text)
			found, err = s.Conn().Prepare(ctx, name, text)
			return err
		})
	})
	return found, err
}
