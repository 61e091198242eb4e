// SPDX-License-Identifier: Apache-2.0

// Package txgorm lets GORM work in a global transaction of txcoord.
package txgorm

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"gorm.io/gorm"
	"txcoord"
)

// DB returns a session of db whose statements run in the branch of tx at the resource manager rm. GORM's default
// transactions, Transaction and Begin are savepoints there. The session is for one goroutine at a time, and is valid
// until the function that got tx returns.
//
// Transaction and Begin refuse an isolation level whose guarantees the branch lacks.
//
// GORM prepares no statements in this session, whatever PrepareStmt says in gorm.Config. The plugin dbresolver routes
// nothing, so all statements go to the database of gorm.Open.
func DB(ctx context.Context, tx *txcoord.Tx, rm string, db *gorm.DB) (*gorm.DB, error) {
	switch db.Statement.ConnPool.(type) {
	case gorm.TxCommitter, *entrance:
		return nil, fmt.Errorf("%w: db is already in a transaction: pass the result of gorm.Open", txcoord.ErrRefused)
	}
	pool, err := db.DB()
	if err != nil {
		return nil, err
	}
	view, err := tx.DB(ctx, rm, pool)
	if err != nil {
		return nil, err
	}
	adapter, err := tx.Adapt(ctx, rm, pool, "gorm", func(conn *txcoord.Conn, _ any) (io.Closer, error) {
		return &branch{DB: view, conn: conn, hasResolver: db.Plugins["gorm:db_resolver"] != nil}, nil
	})
	if err != nil {
		return nil, err
	}
	b := adapter.(*branch)
	session := db.WithContext(ctx) // It has its own copies of Config and Statement.
	session.ConnPool, session.Statement.ConnPool = b, &entrance{b.DB, b}
	session.DisableNestedTransaction = false // Otherwise a failed Transaction would keep its work.
	b.addSession(session)
	return session, intercept(session)
}

// A branch is a gorm.Tx, so that GORM knows that the statements must stay on it. Otherwise the plugin dbresolver and
// the cache of prepared statements would send them to a pool, outside of the transaction.
type branch struct {
	*sql.DB
	conn        *txcoord.Conn
	hasResolver bool
	failure     error // why the branch must not commit

	mu       sync.Mutex
	sessions []*gorm.DB // the results of DB
}

func (b *branch) addSession(session *gorm.DB) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions = append(b.sessions, session)
}

var _ gorm.Tx = (*branch)(nil)

func (b *branch) Commit() error   { return b.conn.Commit() }
func (b *branch) Rollback() error { return b.conn.Rollback() }

func (b *branch) Close() error {
	for _, session := range b.sessions {
		if errors.Is(session.Error, gorm.ErrInvalidTransaction) {
			return fmt.Errorf("%w: Commit or Rollback without Begin: Run ends the transaction", txcoord.ErrRefused)
		}
	}
	return b.failure
}

// GetDBConn refuses if dbresolver would send the statements of gorm.DB.Connection to a pool.
func (b *branch) GetDBConn() (*sql.DB, error) {
	if b.hasResolver {
		return nil, fmt.Errorf("%w: the session already has one connection, so use it as it is", txcoord.ErrRefused)
	}
	return b.DB, nil
}

func (b *branch) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return b.exec(ctx, b.DB, query, args)
}

// exec guards the rollback of a failed Transaction. GORM sends it with a context that may have ended, and ignores its
// error.
func (b *branch) exec(ctx context.Context, on gorm.ConnPool, query string, args []any) (sql.Result, error) {
	if !strings.HasPrefix(query, "ROLLBACK TO ") {
		return on.ExecContext(ctx, query, args...)
	}
	result, err := on.ExecContext(context.Background(), query, args...)
	if err != nil && !errors.Is(err, sql.ErrTxDone) { // A sql.Tx that is done has rolled all its work back.
		b.failure = err
	}
	return result, err
}

func (b *branch) BeginTx(ctx context.Context, options *sql.TxOptions) (gorm.ConnPool, error) {
	inner, err := b.DB.BeginTx(ctx, options)
	if err != nil {
		return (*savepoint)(nil), err // GORM checks for a nil pointer before it calls Rollback.
	}
	return &savepoint{inner, b}, nil
}

// A savepoint is the result of Begin, or a default transaction.
type savepoint struct {
	*sql.Tx
	branch *branch
}

func (s *savepoint) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return s.branch.exec(ctx, s.Tx, query, args)
}

// PrepareContext refuses, because GORM would keep the statement in a cache that outlives the branch.
func (b *branch) PrepareContext(context.Context, string) (*sql.Stmt, error) {
	return nil, errPrepares
}

func (b *branch) StmtContext(ctx context.Context, stmt *sql.Stmt) *sql.Stmt {
	return b.conn.StmtContext(ctx, stmt)
}
