// SPDX-License-Identifier: Apache-2.0

package txcoord

// A program can use a branch directly, through Tx.Conn, and beside that through a pool. This file tells the Share what
// the direct statements have done. They take no turn, and their savepoints keep their own names.

import "sync/atomic"

type directUse struct {
	running                   directStatement // only for the goroutine between Before and After
	hasWritten, hasRolledBack atomic.Bool     // since the last turn
}

type directStatement struct {
	mayWrite, rollsBack bool
	setting             string // its text, if it sets a savepoint
}

func (g *Guard) beforeDirect(text string, m *meaning) error {
	s, running := g.branch.loan.share, &g.direct.running
	running.rollsBack = m.has(verbRollbackTo)
	if running.rollsBack && s.stack.hasOwners.Load() {
		return s.refuse("a rollback on the branch itself could undo an open transaction of the pool: end that first")
	}
	if m.mayWrite {
		g.branch.tx.mayHaveWritten.Store(true)
	}
	if running.mayWrite = m.effect > reads; running.mayWrite {
		g.direct.hasWritten.Store(true)
	}

	if running.rollsBack || m.hidesSavepoints || m.has(verbRelease) {
		return g.checkSavepoints(text, running.rollsBack || m.hidesSavepoints)
	}
	if m.has(verbSavepoint) {
		running.setting = text
	}
	return nil
}

// afterDirect notes a new savepoint only if it exists. Otherwise it would hide an older one with the same name.
func (g *Guard) afterDirect(err error) error {
	done := g.direct.running
	g.direct.running = directStatement{}
	if done.mayWrite {
		g.direct.hasWritten.Store(true)
	}
	if done.rollsBack && err == nil {
		g.direct.hasRolledBack.Store(true)
	}
	if done.setting == "" || err != nil {
		return nil
	}
	return g.checkSavepoints(done.setting, false)
}

func (s *Share) noteDirectUse() {
	direct := &s.loan.guard.direct
	if direct.hasWritten.Swap(false) {
		s.stack.noteWrite(&s.stack.global)
		s.results = lastResults{}
	}
	if direct.hasRolledBack.Swap(false) && s.isPostgreSQL() {
		s.failure = nil
		s.forgetSession()
	}
}
