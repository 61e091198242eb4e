// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
)

// The error numbers of MariaDB and MySQL.
const (
	changedRow          = 1020
	lockTimeOut         = 1205
	deadlock            = 1213
	lateSetTransaction  = 1568
	readOnlyTransaction = 1792
)

const hasLeftText = "the program has ended its transaction on the driver's own connection, so its work in " +
	"this database may be committed: let only Run end a transaction"

// A Guard keeps the program's statements inside of their branch. A Conn has one built in. An adapter that uses the
// driver's connection must call Before and After around each statement, on one goroutine at a time. It must not call
// them after its Close.
type Guard struct {
	branch  *branch
	isIdle  func() bool           // tells that the driver sees no transaction; nil if it hides that
	hasLeft atomic.Bool           // isIdle has been true
	stopped atomic.Pointer[error] // why the branch takes no more statements
	setting string                // the running statement, if it may set a savepoint
}

// Guard returns the Guard of the branch in the resource manager rm, or nil if no such branch has begun. It is valid
// until the function that got tx returns.
func (tx *Tx) Guard(rm string) *Guard {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if b := tx.branches[rm]; b != nil && b.loan != nil {
		return b.loan.guard
	}
	return nil
}

// Before returns an error if the statement must not be sent, and the transaction can then only roll back. That is the
// case if the text would end the branch, if the branch has ended, or if a rollback to a savepoint would keep the work
// of a call. Pass the text of a prepared statement at each execution.
func (g *Guard) Before(text string) error {
	if err := g.BeforePrepare(text); err != nil {
		return err
	}
	if err := g.beforeSavepoints(text); err != nil {
		return g.stop(fmt.Errorf("%w: %w", ErrRefused, err))
	}
	return nil
}

// BeforePrepare is like Before for a statement that is only prepared.
func (g *Guard) BeforePrepare(text string) error {
	g.setting = ""
	g.seesEnd()
	if reason := g.stopped.Load(); reason != nil {
		return *reason
	}
	if g.branch.dialect != "postgresql" { // The other servers refuse such a statement themselves.
		return nil
	}
	if name := findEnd(text); name != "" {
		return g.stop(fmt.Errorf("%w: the program's own %s: remove that statement, and let Run end the transaction",
			ErrRefused, name))
	}
	return nil
}

// After takes the error of a statement, which can be nil, and returns the error for the program.
func (g *Guard) After(err error) error {
	if failure := g.afterSavepoints(err == nil); failure != nil {
		return g.stop(failure)
	}
	if err == nil {
		return nil
	}
	switch server := replyOf(err); {
	case server.Number == deadlock, server.Number == changedRow, server.Number == lockTimeOut && g.rollsBackOnTimeOut():
		return g.stop(err) // InnoDB has rolled the whole transaction back, and has dropped its savepoints.
	case server.Number == lateSetTransaction,
		server.SQLState == "25001" && strings.Contains(server.Error, "SET TRANSACTION"):
		return fmt.Errorf("the branch has already begun, so ask for its level in Client.Isolation: %w", err)
	}
	return err
}

// rollsBackOnTimeOut asks the server, right after a statement has failed.
func (g *Guard) rollsBackOnTimeOut() bool {
	own, _ := belowWrappers(g.branch.loan.Conn)
	conn, ok := own.(bareConn)
	if !ok {
		return false // The commit notices such a rollback, too.
	}
	ctx, cancel := context.WithDeadline(context.Background(), g.branch.tx.deadline)
	defer cancel()
	row, err := runBare(ctx, conn, "SELECT @@innodb_rollback_on_timeout + 0", true)
	return err == nil && len(row) == 1 && row[0] == "1"
}

// stop gives all later statements this reason, and leaves the transaction only a rollback.
func (g *Guard) stop(reason error) error {
	g.stopped.CompareAndSwap(nil, &reason)
	return g.branch.tx.fail(reason)
}

// seesEnd stops the branch, and returns true, if it has ended in a way that the Guard could not prevent.
func (g *Guard) seesEnd() bool {
	if g.isIdle != nil && g.isIdle() {
		g.hasLeft.Store(true)
		g.stop(fmt.Errorf("%w: %s", ErrRefused, hasLeftText))
	}
	return g.hasLeft.Load()
}
