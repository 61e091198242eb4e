// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
)

// A Conn runs statements in one database, as a branch of a global transaction. It is a sql.Tx, so failed statements,
// savepoints and prepared statements behave as in a local transaction. Only Run may end it: its Commit and Rollback
// return ErrRefused, and the global transaction then rolls back. In PostgreSQL, so do COMMIT and ROLLBACK as SQL.
//
// Prepare statements on the Conn, because Stmt and StmtContext refuse those of the pool. Close the rows of a query
// before the next statement.
type Conn = sql.Tx

// A loan gives the program a sql.Tx for a branch that has already begun. database/sql makes a Tx only by a driver's
// Begin. So the loan acts as a driver with one connection, which passes on all statements, but begins and ends nothing.
type loan struct {
	driver.Conn
	branch   *branch
	guard    *Guard
	share    *Share
	conn     *Conn
	adapters map[string]io.Closer // by kind
	isEnding atomic.Bool
	ended    chan struct{}
	returned chan error // the result of Raw
}

// loans makes the Tx of each loan. One pool serves all of them, because each pool costs a goroutine.
var loans = sync.OnceValue(func() *sql.DB {
	pool := sql.OpenDB(lender{})
	pool.SetMaxIdleConns(0)
	return pool
})

// A lender is a driver.Connector whose connection is the loan in the context.
type lender struct{}

func (lender) Connect(ctx context.Context) (driver.Conn, error) {
	return ctx.Value(lender{}).(*loan), nil
}

func (lender) Driver() driver.Driver { return nil } // A sql.Tx does not show its driver.

// lend starts a loan. Until its end, only the program uses the branch's connection.
func lend(b *branch) (*loan, error) {
	l := &loan{branch: b, adapters: map[string]io.Closer{}, ended: make(chan struct{}), returned: make(chan error, 1)}
	lent := make(chan driver.Conn)
	go func() { // The driver's connection is valid only while Raw runs.
		l.returned <- b.conn.Raw(func(raw any) error {
			lent <- raw.(driver.Conn)
			<-l.ended
			return nil
		})
	}()
	select {
	case err := <-l.returned:
		return nil, err
	case l.Conn = <-lent:
	}
	l.guard, l.share = newGuard(b, l.Conn), newShare(l)
	// This cannot fail, because neither Connect nor Begin below does.
	l.conn, _ = loans().BeginTx(context.WithValue(context.Background(), lender{}, l), nil)
	return l, nil
}

// end waits for a running statement, and closes open rows and prepared statements. Later statements fail, so none can
// run after the branch, where it would commit by itself. An error means that the branch must not commit.
func (l *loan) end() error {
	isFree, err := l.share.close()
	if err != nil {
		err = fmt.Errorf("%s: %w", l.branch.rm, err)
	}
	if isFree {
		return cmp.Or(l.takeBack(), err)
	}

	l.branch.isAbandoned = true // The agent ends its session.
	go func() {
		<-l.share.turn
		l.takeBack()
		discard(l.branch.conn)
	}()
	return err
}

func (l *loan) takeBack() (err error) {
	l.isEnding.Store(true)
	l.conn.Rollback()
	for _, adapter := range l.adapters {
		if failure := adapter.Close(); failure != nil {
			err = fmt.Errorf("%s: %w", l.branch.rm, failure)
		}
	}
	l.branch.mustWarn = l.guard.seesEnd()
	close(l.ended)
	<-l.returned
	return err
}

func (l *loan) Close() error              { return nil }
func (l *loan) Begin() (driver.Tx, error) { return l, nil }
func (l *loan) Commit() error             { return l.refuse("Commit") }
func (l *loan) Rollback() error           { return l.refuse("Rollback") }

func (l *loan) refuse(call string) error {
	if l.isEnding.Load() {
		return nil
	}
	const advice = "Run ends the transaction; code with transactions of its own needs Tx.DB instead of Tx.Conn"
	return l.branch.tx.fail(fmt.Errorf("%w: %s: %s", ErrRefused, call, advice))
}

func (l *loan) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if conn, ok := l.Conn.(driver.ExecerContext); ok {
		return guarded(ctx, l.guard, query, func() (driver.Result, error) { return conn.ExecContext(ctx, query, args) })
	}
	return nil, driver.ErrSkip
}

func (l *loan) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if conn, ok := l.Conn.(driver.QueryerContext); ok {
		run := func() (driver.Rows, error) { return conn.QueryContext(ctx, query, args) }
		return l.guard.rows(guarded(ctx, l.guard, query, run))
	}
	return nil, driver.ErrSkip
}

func (l *loan) PrepareContext(ctx context.Context, query string) (stmt driver.Stmt, err error) {
	if err = l.guard.BeforePrepare(query); err != nil {
		return nil, err
	}
	if conn, ok := l.Conn.(driver.ConnPrepareContext); ok {
		stmt, err = conn.PrepareContext(ctx, query)
	} else {
		stmt, err = l.Conn.Prepare(query)
	}
	err = l.guard.After(err)
	// lib/pq begins a COPY here, and then changes its status on a goroutine of its own.
	if _, isCopy := stmt.(interface {
		CopyData(context.Context, string) (driver.Result, error)
	}); err != nil || isCopy {
		return stmt, err
	}
	return guardedStmt{stmt, l, query}, nil
}

func (l *loan) CheckNamedValue(value *driver.NamedValue) error {
	if conn, ok := l.Conn.(driver.NamedValueChecker); ok {
		return conn.CheckNamedValue(value)
	}
	return driver.ErrSkip
}
