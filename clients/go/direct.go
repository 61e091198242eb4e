// SPDX-License-Identifier: Apache-2.0

package txcoord

// A program can use a branch directly, through Tx.Conn, and beside that through a pool. This file tells the Share what
// the direct statements have done. They take no turn, and their savepoints keep their own names.

import "sync/atomic"

type directUse struct {
	running                   directStatement   // only for the goroutine between Before and After
	savepoints                []directSavepoint // for the same goroutine
	hasWritten, hasRolledBack atomic.Bool       // since the last turn
}

type directSavepoint struct {
	name   string
	origin origin
}

type directStatement struct {
	commands            []command
	mayWrite, rollsBack bool
	setting             string // its text, if it sets a savepoint
}

func (g *Guard) beforeDirect(text string, m *meaning) error {
	s, running := g.branch.loan.share, &g.direct.running
	running.commands, running.rollsBack = m.commands, m.has(verbRollbackTo)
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
	if err != nil {
		return nil
	}
	if err = g.followSavepoints(done.commands); err != nil || done.setting == "" {
		return err
	}
	return g.checkSavepoints(done.setting, false)
}

// followSavepoints takes back the hooks of the work that a rollback has undone.
func (g *Guard) followSavepoints(commands []command) error {
	open := &g.direct.savepoints
	for _, c := range commands {
		if c.verb == verbSavepoint {
			*open = append(*open, directSavepoint{c.name, originNow()})
			continue
		}
		at := len(*open) - 1
		for at >= 0 && (*open)[at].name != c.name {
			at--
		}
		switch {
		case at >= 0 && c.verb == verbRelease:
			*open = (*open)[:at]
		case at >= 0 && c.verb == verbRollbackTo:
			*open = (*open)[:at+1]
			if err := g.undoHooks((*open)[at].origin); err != nil {
				return err
			}
		}
	}
	return nil
}

func (g *Guard) undoHooks(savepoint origin) error {
	if err := g.branch.tx.hooks.undoSince(savepoint); err != nil {
		return g.stop(err)
	}
	return nil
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
