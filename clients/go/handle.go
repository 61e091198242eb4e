// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"slices"
	"time"
)

// A Handle stands in for one connection of a pool. It has its own transaction, savepoints and settings, although all
// handles of a Share use one connection. Where that would change a result, the Handle refuses, and the global
// transaction can only roll back. One goroutine at a time may use it, until Release.
type Handle struct {
	share     *Share
	lent      time.Time
	isEngaged bool // It may have a savepoint or a setting.

	// The turn guards the rest.
	local       *localState // of its open transaction, or nil
	isCancelled bool        // Its context has ended its transaction, and database/sql does not know yet.
	savepoints  int         // its live entries in the stack
	isReadOnly  bool        // by SET SESSION
	nextAccess  string      // by MariaDB's SET TRANSACTION
	handleSettings
	handleResults
}

// A Statement is a text of SQL with its arguments.
type Statement struct {
	Text string
	Args []any
}

// Lend returns a new Handle.
func (s *Share) Lend() *Handle { return &Handle{share: s, lent: time.Now()} }

// inTurn calls run while nothing else uses the connection. With needsFloor, it first waits for the transactions of
// other goroutines.
func (h *Handle) inTurn(ctx context.Context, needsFloor bool, run func() error) error {
	s := h.share
	if needsFloor {
		if err := s.floor.take(ctx, h); err != nil {
			return err
		}
	}
	if err := s.takeTurn(ctx); err != nil {
		if !h.isEngaged || s.haltedBy() != nil {
			s.floor.leave(h)
		}
		return err
	}

	err := s.settle()
	if err == nil && !needsFloor && s.isOccupiedFor(h) {
		s.giveTurn()
		return h.inTurn(ctx, true, run)
	}
	defer h.endTurn()
	switch {
	case err != nil:
		return err
	case !s.isOccupiedFor(h):
		h.takeOverSettings()
		return run()
	case s.copyingBy != nil:
		return s.refuse("a COPY holds the transaction's only connection: run other statements before or after it")
	}
	return s.refuseAfter(s.failure.err, "a statement of other code has failed, so PostgreSQL ignores all statements "+
		"until the rollback of that code: use the pool after it")
}

func (h *Handle) endTurn() {
	if h.savepoints > 0 {
		h.share.floor.keep(h)
	} else {
		h.share.floor.leave(h)
	}
	h.share.giveTurn()
}

// asUser is inTurn for work that must have ended when the transaction's function returns.
func (h *Handle) asUser(ctx context.Context, needsFloor bool, run func() error) error {
	h.share.users.Add(1)
	defer h.share.users.Add(-1)
	return h.share.note(h.inTurn(ctx, needsFloor, func() error {
		if h.isCancelled {
			return sql.ErrTxDone
		}
		return run()
	}))
}

// Hold calls run while nothing else uses the connection. run must neither write nor call the Share.
func (h *Handle) Hold(ctx context.Context, run func() error) error {
	return h.asUser(ctx, false, func() error {
		if err := h.applySettings(); err != nil {
			return err
		}
		return h.send(run)
	})
}

// Callback calls code of the program from within a statement. If that code stands still while other statements wait,
// they are refused.
func (h *Handle) Callback(call func()) {
	h.share.callback.Add(1)
	defer h.share.callback.Add(1)
	call()
}

// Run calls send, which must send the batch and read all its results. Run may first change the texts in the batch.
//
// A single command such as BEGIN or SAVEPOINT is imitated. Run then does not call send, and returns the command's tag.
func (h *Handle) Run(ctx context.Context, batch []Statement, send func() error) (tag string, err error) {
	m := meaningOf(h.share.loan.guard.syntax(), batch...)
	h.isEngaged = h.isEngaged || len(m.commands) > 0 || len(m.changes) > 0
	if m.leavesState {
		h.share.hasState.Store(true)
	}
	err = h.asUser(ctx, m.effect > reads || m.has(verbBegin, verbSavepoint), func() (err error) {
		if m.statements == 1 && len(m.commands) == 1 {
			if tag, err = h.imitate(m.commands[0]); tag != "" || err != nil {
				return err
			}
		}
		return h.run(&m, batch, send)
	})
	return tag, err
}

// imitate returns "" if the command must be sent.
func (h *Handle) imitate(c command) (tag string, err error) {
	s := h.share
	hasFailed := s.failure != nil
	switch {
	case c.verb == verbRollbackTo:
		return "ROLLBACK", h.rollBackTo(c.name)
	case c.verb == verbCommit && h.local != nil && h.local.isBySQL && !hasFailed:
		return "COMMIT", h.commitLocal()
	case (c.verb == verbCommit || c.verb == verbRollback) && h.local != nil && h.local.isBySQL:
		return "ROLLBACK", h.rollBackLocal()
	case hasFailed: // The server has its own error.
	case c.verb == verbSavepoint:
		return "SAVEPOINT", h.setSavepoint(c.name)
	case c.verb == verbRelease:
		return "RELEASE", h.releaseSavepoint(c.name)
	case c.verb == verbBegin:
		return "BEGIN", h.beginLocal(&localState{ctx: context.Background(), isBySQL: true}, c.level, c.access)
	case c.verb == verbModes:
		return "SET", h.setModes(c)
	}
	return "", nil
}

func (h *Handle) run(m *meaning, batch []Statement, send func() error) error {
	s := h.share
	if err := h.checkCommands(m); err != nil {
		return err
	}
	if s.copyingBy == h || s.failure != nil && !m.has(verbRollbackTo) {
		return h.send(send)
	}

	if err := h.prepareFor(m, batch); err != nil {
		return err
	}
	err := h.send(send)
	if failure := h.concludeFrom(m, batch, err); failure != nil {
		return failure
	}
	return err
}

func (h *Handle) send(send func() error) error {
	h.share.results.statusBy = h
	if err := send(); err != nil {
		return h.share.noteError(h, err)
	}
	return nil
}

// checkCommands refuses the commands that can be neither imitated nor sent.
func (h *Handle) checkCommands(m *meaning) error {
	s := h.share
	if name := m.end(); name != "" {
		return s.loan.guard.refuseEnd(name)
	}
	for _, c := range m.commands {
		switch {
		case c.verb == verbModeVariable:
			return s.refuse("a global transaction cannot set %s: use BeginTx, Client.Isolation or Client.ReadOnly",
				c.name)
		case s.failure != nil && m.statements == 1:
		case c.verb == verbBegin || c.verb == verbModes:
			return s.refuse("BEGIN and SET TRANSACTION must be sent by themselves, without other statements")
		case c.verb == verbSessionModes:
			if err := h.setSessionModes(c); err != nil {
				return err
			}
			m.effect = max(m.effect, acts)
		}
	}
	return nil
}

// prepareFor makes the connection look like the handle's own one, or refuses the statements.
func (h *Handle) prepareFor(m *meaning, batch []Statement) error {
	if err := h.share.loan.guard.checkSnapshot(m); err != nil {
		return err
	}
	if err := h.checkAccess(m, batch); err != nil {
		return err
	}
	if err := h.checkNamedLocks(m); err != nil {
		return err
	}
	if m.has(verbSavepoint, verbRelease, verbRollbackTo) {
		return h.rewriteSavepoints(m, batch)
	}
	if err := h.applySettings(); err != nil {
		return err
	}
	if err := h.beforeChanges(m); err != nil {
		return err
	}
	if err := h.watchWrites(m); err != nil {
		return err
	}
	if m.hidesSavepoints {
		if err := h.share.loan.guard.checkSavepoints(batch[0].Text, true); err != nil {
			return err
		}
	}
	return h.checkResults(m)
}

// concludeFrom notes what the statements have done. sendError is their own error.
func (h *Handle) concludeFrom(m *meaning, batch []Statement, sendError error) error {
	s := h.share
	h.noteResults(m)
	if m.has(verbSavepoint, verbRelease, verbRollbackTo) {
		return h.afterRewritten(m, sendError)
	}
	if m.locksRows && h.local != nil {
		for _, statement := range batch {
			_, tables := namesIn(statement.Text, s.loan.guard.syntax())
			h.local.noteLocks(tables)
		}
	}
	if err := h.afterChanges(m); err != nil {
		return err
	}
	return h.checkReadOnly(m)
}

// closeStmt leaves the statement to the end of the branch if the connection is not free.
func (h *Handle) closeStmt(stmt *sql.Stmt) error {
	s := h.share
	if s.takeTurn(context.Background()) != nil {
		return nil
	}
	defer s.giveTurn()
	if s.freeConnection(s.halted) != nil || s.isOccupiedFor(h) {
		return nil
	}
	s.copyingBy = nil
	if err := stmt.Close(); err != nil {
		return s.noteError(h, err)
	}
	return nil
}

// Release gives the handle back. Its settings and savepoints pass to the handles that are lent afterwards.
func (h *Handle) Release() { h.giveBack(false) }

// giveBack with discards leaves nothing but the committed work, and closes the connection at the end of the branch.
func (h *Handle) giveBack(discards bool) {
	s := h.share
	if discards {
		s.isDiscarded.Store(true)
	}
	if !h.isEngaged || s.takeTurn(context.Background()) != nil {
		return
	}
	isOpen := h.local != nil
	if !isOpen {
		h.bequeath(discards)
	}
	h.endTurn()

	if isOpen && discards {
		h.Rollback()
	} else if isOpen {
		s.refuse("a connection has gone back to the pool inside of a transaction: use BeginTx, or a sql.Conn")
	}
}

func (h *Handle) bequeath(discards bool) {
	s := h.share
	s.stack.passToGlobal(h)
	if s.failure != nil && s.failure.owner == h {
		s.failure.owner = &s.stack.global
	}
	if discards {
		return
	}
	h.leaveSettings()
	if h.isReadOnly {
		s.refuse("a read-only session cannot go back to the pool: use BeginTx with ReadOnly, or Client.ReadOnly")
	}
}

// checkNamedLocks refuses the cases in which an advisory lock, or one of GET_LOCK, would not protect its work.
func (h *Handle) checkNamedLocks(m *meaning) error {
	s, tx := h.share, h.share.loan.branch.tx
	if m.mayWrite {
		tx.mayHaveWritten.Store(true)
	}
	if m.unlocksName && (tx.mayHaveWritten.Load() || tx.lastCall.Load() != nil) {
		return s.refuse("the global transaction may have written, and others would get the lock before its commit: " +
			"use pg_advisory_xact_lock or a row lock, or hold the lock around Run on a connection of its own")
	}
	if !m.locksName {
		return nil
	}

	holdsOne := func(other *Handle) bool { return other != h && other.local != nil && other.local.hasLockedName }
	if slices.ContainsFunc(s.stack.owners, holdsOne) {
		return s.refuse("an open transaction of other code has an advisory lock, which does not stop this statement " +
			"on the same connection: run it inside of that transaction, or after its end")
	}
	if h.local != nil {
		h.local.hasLockedName = true
	}
	return nil
}

// checkAccess refuses a write in a read-only transaction, and one that a lock of another handle should have stopped.
func (h *Handle) checkAccess(m *meaning, batch []Statement) error {
	s := h.share
	if m.effect == writes && h.onlyReads() {
		return s.refuse("a read-only transaction cannot write or lock rows")
	}
	if !m.locksRows && !m.changesRows && !m.replacesRows {
		return nil
	}

	for _, other := range s.stack.owners {
		if other == h || other.local == nil || len(other.local.lockedTables) == 0 {
			continue
		}
		for _, statement := range batch {
			names, _ := namesIn(statement.Text, s.loan.guard.syntax())
			if at := slices.IndexFunc(names, other.local.hasLocked); at >= 0 {
				return s.refuse("an open transaction of other code has locked rows of %s, which does not stop this "+
					"statement on the same connection: run it inside of that transaction, or after its end", names[at])
			}
		}
	}
	return nil
}
