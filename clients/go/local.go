// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file turns the transactions of the program into savepoints of a branch.

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"strings"
	"time"
)

// A localState describes the open transaction of a handle.
type localState struct {
	ctx           context.Context // Its end rolls the transaction back.
	entry         *entry
	begun         time.Time // if the program's Begin has come before the savepoint
	isBySQL       bool      // It has begun with the statement BEGIN.
	isLate        bool      // A call has begun between the program's Begin and the savepoint.
	isReadOnly    bool
	lockedTables  []string
	hasLockedName bool
}

func (l *localState) hasLocked(table string) bool { return slices.Contains(l.lockedTables, table) }

func (l *localState) noteLocks(tables []string) {
	l.lockedTables = append(l.lockedTables, slices.DeleteFunc(tables, l.hasLocked)...)
}

func (h *Handle) onlyReads() bool {
	if h.local != nil {
		return h.local.isReadOnly
	}
	return h.isReadOnly
}

// Begin sets a savepoint, which Commit or Rollback must end. It refuses a level whose guarantees the branch lacks.
func (h *Handle) Begin(ctx context.Context, options sql.TxOptions) error {
	return h.begin(ctx, &localState{ctx: context.Background()}, options)
}

func (h *Handle) begin(ctx context.Context, local *localState, options sql.TxOptions) error {
	access := ""
	if options.ReadOnly {
		access = "ONLY"
	}
	h.isEngaged = true
	return h.asUser(ctx, true, func() error { return h.beginLocal(local, options.Isolation, access) })
}

// Commit rolls back if a statement has failed the transaction, and then returns ErrFailedCommit.
func (h *Handle) Commit() error {
	return h.end(func() error {
		h.share.endCopy()
		failure := h.share.failure
		if failure == nil {
			return h.commitLocal()
		}
		if err := h.rollBackLocal(); err != nil {
			return err
		}
		return failedCommitError{failure.err}
	})
}

// Rollback is refused if it would undo the writes of other code, or keep those of a call.
func (h *Handle) Rollback() error { return h.end(h.rollBackLocal) }

func (h *Handle) end(run func() error) error {
	return h.share.note(h.inTurn(context.Background(), false, func() error {
		if h.isCancelled = false; h.local == nil {
			return sql.ErrTxDone
		}
		return run()
	}))
}

func (h *Handle) beginLocal(local *localState, level sql.IsolationLevel, access string) error {
	s := h.share
	if s.failure != nil {
		return s.doom(s.failure.err)
	}
	if h.local != nil {
		return s.refuse("this connection is already in a transaction: use a savepoint")
	}
	if err := s.checkLevel(level); err != nil {
		return err
	}

	if access == "" {
		access = h.nextAccess
	}
	local.isReadOnly, h.nextAccess = access == "ONLY" || access == "" && h.isReadOnly, ""
	var err error
	if local.entry, err = h.push("", !local.isLate); err == nil {
		h.local = local
		local.entry.origin.at = cmp.Or(local.begun, local.entry.origin.at)
	}
	return err
}

func (h *Handle) commitLocal() error {
	first := h.local.entry
	h.endLocalSettings(first)
	h.local = nil
	return h.release(first)
}

func (h *Handle) rollBackLocal() error {
	h.share.endCopy()
	first := h.local.entry
	h.local = nil
	return h.undo(first, true)
}

// setModes imitates SET TRANSACTION. In MariaDB, it is about the next transaction.
func (h *Handle) setModes(c command) error {
	s := h.share
	switch {
	case c.access == "":
	case !s.isPostgreSQL() && h.local == nil:
		h.nextAccess = c.access
	case h.local != nil && s.isPostgreSQL():
		h.local.isReadOnly = c.access == "ONLY"
	case c.access == "ONLY":
		return s.refuse("the branch has already begun: use BeginTx with ReadOnly, or Client.ReadOnly")
	}
	return s.checkLevel(c.level)
}

// setSessionModes precedes the statement, which is sent because it outlasts the branch.
func (h *Handle) setSessionModes(c command) error {
	if c.access != "" {
		h.isReadOnly = c.access == "ONLY"
	}
	h.noteLastingChange()
	return h.share.checkLevel(c.level)
}

var isolationLevels = map[string]sql.IsolationLevel{
	"":                 sql.LevelReadCommitted, // No supported database has a weaker default.
	"read uncommitted": sql.LevelReadUncommitted,
	"read committed":   sql.LevelReadCommitted,
	"repeatable read":  sql.LevelRepeatableRead,
	"serializable":     sql.LevelSerializable,
}

// checkLevel refuses a level whose guarantees the branch lacks. READ COMMITTED promises fresh rows, so a stronger level
// does not include it, unless its reads lock.
func (s *Share) checkLevel(asked sql.IsolationLevel) error {
	if asked == sql.LevelDefault {
		return nil
	}
	if asked == sql.LevelSnapshot {
		asked = sql.LevelRepeatableRead
	}
	if err := s.learnLevel(); err != nil {
		return err
	}

	switch {
	case asked == s.level:
	case s.level == sql.LevelReadCommitted && asked == sql.LevelReadUncommitted:
	case s.level == sql.LevelSerializable && asked == sql.LevelRepeatableRead:
	case s.level == sql.LevelSerializable && asked < s.level && !s.isPostgreSQL():
	default:
		return s.refuse("the branch has already begun with the level %v: ask for %q in Client.Isolation", s.level,
			strings.ToLower(max(asked, sql.LevelReadCommitted).String()))
	}
	return nil
}

func (s *Share) learnLevel() error {
	if s.level != sql.LevelDefault {
		return nil
	}
	name := s.loan.branch.tx.client.Isolation
	if name == "" {
		query := "SHOW SESSION VARIABLES WHERE Variable_name IN ('tx_isolation', 'transaction_isolation')"
		if s.isPostgreSQL() {
			query = "SHOW transaction_isolation"
		}
		found, err := s.query(query)
		if err != nil {
			return s.doom(err)
		}
		name = strings.ReplaceAll(strings.ToLower(found[0][len(found[0])-1]), "-", " ")
	}
	s.level = isolationLevels[name]
	return nil
}
