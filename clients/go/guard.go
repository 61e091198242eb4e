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
	wrongStateOfXA      = 1399
	lateSetTransaction  = 1568
	readOnlyTransaction = 1792
)

const hasLeftText = "the program has ended its transaction on the driver's own connection, so its work in " +
	"this database may be committed: let only Run end a transaction"

// A Guard keeps the program's statements inside of their branch. A Conn has one built in. An adapter that uses the
// driver's connection must call Before and After around each statement, on one goroutine at a time. It must not call
// them after its Close.
type Guard struct {
	branch     *branch
	wire       pgxWire               // nil for another driver
	isIdle     func() bool           // tells that the driver sees no transaction; nil if it hides that
	hasLeft    atomic.Bool           // isIdle has been true
	hasEscapes atomic.Bool           // standard_conforming_strings is off.
	stopped    atomic.Pointer[error] // why the branch takes no more statements
	lastError  atomic.Pointer[error] // of a statement
	direct     directUse
}

func newGuard(b *branch, conn any) *Guard {
	g := &Guard{branch: b}
	if b.dialect == "postgresql" {
		g.wire, g.isIdle = pgxWireOf(conn), idleTest(conn)
		g.learnSyntax()
	}
	return g
}

func (g *Guard) learnSyntax() {
	if g.wire != nil {
		g.hasEscapes.Store(g.wire.ParameterStatus("standard_conforming_strings") == "off")
	}
}

func (g *Guard) syntax() syntax {
	switch {
	case g.branch.dialect != "postgresql":
		return mariaDB
	case g.hasEscapes.Load():
		return postgreSQLWithEscapes
	}
	return postgreSQL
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
	m, err := g.inspect(text)
	if err != nil {
		return err
	}
	if err = g.checkSnapshot(&m); err != nil {
		return err
	}
	return g.beforeDirect(text, &m)
}

// BeforePrepare is like Before for a statement that is only prepared. With an empty text, it precedes a statement that
// a Handle runs.
func (g *Guard) BeforePrepare(text string) error {
	_, err := g.inspect(text)
	return err
}

func (g *Guard) inspect(text string) (m meaning, err error) {
	g.direct.running = directStatement{}
	g.seesEnd()
	if reason := g.stopped.Load(); reason != nil {
		return m, *reason
	}

	g.learnSyntax()
	writeMatters := g.branch.loan.share.stack.hasEntries.Load() || !g.branch.tx.mayHaveWritten.Load()
	if text != "" && (writeMatters || g.branch.tx.batched != nil || mayHaveCommand(text)) {
		m = meaningOf(g.syntax(), Statement{Text: text})
	}
	if name := m.end(); name != "" && g.branch.dialect == "postgresql" { // The other servers refuse it themselves.
		return m, g.refuseEnd(name)
	}
	return m, nil
}

func (g *Guard) refuseEnd(name string) error {
	return g.stop(fmt.Errorf("%w: the program's own %s: remove that statement, and let Run end the transaction",
		ErrRefused, name))
}

// After takes the error of a statement, which can be nil, and returns the error for the program.
func (g *Guard) After(err error) error {
	g.learnSyntax()
	if failure := g.afterDirect(err); failure != nil {
		return failure
	}
	if err == nil {
		return nil
	}
	g.lastError.Store(new(err))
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
	g.branch.loan.share.halt()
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
