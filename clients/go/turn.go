// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file lends the connections of a batch to the call that has the turn, and takes them back.

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
)

const callSavepoint = "SAVEPOINT txcoord_call"

// A sharedTx is the transaction of a batch. It belongs to the call that has the turn.
type sharedTx struct {
	carrier  *Tx
	result   error // after its end
	isDoomed bool  // A statement of ours has failed.

	// The batcher guards the rest.
	members  []*Tx
	sessions []serverSession
	isBroken bool
}

// A turn has what a call has done in its batch.
type turn struct {
	shared    *sharedTx
	isGuarded bool
	hasLocked atomic.Bool // or written, in any database
}

// snapshotUse tells whether a branch may have taken its snapshot.
type snapshotUse struct {
	byEarlierCall bool
	byThisCall    atomic.Bool // on the carrier's branch: by any call

	// InnoDB writes on the latest version of a row, which the branch then sees beside its snapshot.
	wasTorn bool        // by an earlier call
	isTorn  atomic.Bool // by this call; on the carrier's branch: by any call
}

// borrow begins the branch of a later call, on the carrier's connection.
func (t *turn) borrow(ctx context.Context, own *branch, spare int) error {
	carrier := t.shared.carrier
	carrier.mu.Lock()
	defer carrier.mu.Unlock()
	b := carrier.branches[own.rm]
	if b != nil && b.db != own.db {
		return errWithdrawn
	}
	if b == nil {
		if _, err := quotaOf(own.db).admit(ctx, own.tx, spare); err != nil {
			return err
		}
		b = &branch{tx: carrier, rm: own.rm, db: own.db}
		if err := b.open(ctx); err != nil {
			t.shared.isDoomed = true
			return err
		}
	}

	if !t.shared.noteSessions(ctx) || t.isGuarded && !t.shared.run(ctx, b, callSavepoint) {
		return errWithdrawn
	}
	own.dialect, own.conn = b.dialect, b.conn
	own.snapshot.byEarlierCall, own.snapshot.wasTorn = b.snapshot.byThisCall.Load(), b.snapshot.isTorn.Load()
	var err error
	if own.loan, err = lend(own); err != nil {
		t.shared.isDoomed = true
		return err
	}

	if b.loan != nil { // The names of savepoints stay unique.
		own.loan.share.stack.count = b.loan.share.stack.count
		b.earlierShares = append(b.earlierShares, b.loan.share)
	}
	b.loan, own.tx.branches[own.rm] = own.loan, own
	return nil
}

// run returns false if the statement has failed, and the batch must roll back.
func (s *sharedTx) run(ctx context.Context, b *branch, text string) bool {
	_, err := runOwn(s.carrier.trace.untraced(ctx), b.conn, text, false)
	s.isDoomed = s.isDoomed || err != nil
	return err == nil
}

// checkSnapshot precedes each statement of a call. At REPEATABLE READ, the first read of a batch fixes the snapshot for
// all its calls. A function that locks a row and then reads would miss what the previous holder of the lock has
// committed, although it would see that in a transaction of its own. And a torn snapshot can show one half of another
// transaction.
func (g *Guard) checkSnapshot(m *meaning) error {
	b, call := g.branch, g.branch.tx.batched
	if call == nil || m.statements == 1 && len(m.commands)+len(m.changes) > 0 {
		return nil
	}

	level := b.tx.client.Isolation
	mayRead := level == "repeatable read"
	if b.dialect != "postgresql" {
		mayRead = (level == "" || mayRead) && (m.effect < writes || m.statements > 1)
	}
	locksFirst := m.effect == acts || m.statements > 1 && m.effect > reads
	isStale := mayRead && b.snapshot.byEarlierCall && !b.snapshot.byThisCall.Load() &&
		(locksFirst || call.turn.hasLocked.Load() || b.snapshot.wasTorn)
	if isStale {
		return g.stop(errWithdrawn)
	}

	b.snapshot.byThisCall.CompareAndSwap(false, mayRead)
	if m.mayWrite && b.dialect != "postgresql" && (b.snapshot.byEarlierCall || b.snapshot.byThisCall.Load()) {
		b.snapshot.isTorn.Store(true)
	}
	if m.effect > reads {
		call.turn.hasLocked.Store(true)
	}
	return nil
}

// check fails if the function has ignored an error that has failed the transaction in PostgreSQL.
func (t *turn) check(tx *Tx) error {
	ctx, cancel := context.WithDeadline(context.Background(), tx.deadline)
	defer cancel()
	for _, b := range tx.branches {
		if b.dialect != "postgresql" || b.loan == nil || b.isAbandoned || b.loan.guard.lastError.Load() == nil {
			continue
		}
		if _, err := runOwn(ctx, b.conn, "SELECT 1", false); err != nil {
			return doomedError{*b.loan.guard.lastError.Load()}
		}
	}
	return nil
}

// end hands the connections back, and undoes the work of a failed function. It returns the event that says so.
func (t *turn) end(tx *Tx, failure error) event {
	s := t.shared
	for rm, own := range tx.branches {
		b := s.carrier.branches[rm]
		b.isAbandoned, b.mustWarn = own.isAbandoned, own.mustWarn
		b.snapshot.byThisCall.CompareAndSwap(false, own.snapshot.byThisCall.Load())
		b.snapshot.isTorn.CompareAndSwap(false, own.snapshot.isTorn.Load())
		s.isDoomed = s.isDoomed || b.isAbandoned || b.mustWarn
	}
	switch {
	case s.isDoomed:
		return callSpoiled
	case failure == nil:
		return callSucceeded
	case tx == s.carrier || !t.undo(tx):
		return callSpoiled
	case tx.failed() != nil || !isOwnFailure(tx, failure):
		return callWithdrawn
	}
	return callUndone
}

func (t *turn) undo(tx *Tx) bool {
	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	for _, b := range tx.branches {
		// No rollback undoes a change of the session in MariaDB, and the function's own cleanup may have been refused.
		if !t.isGuarded || b.loan.share.mustClose(false) || !t.shared.run(ctx, b, "ROLLBACK TO "+callSavepoint) {
			return false
		}
	}
	return true
}

// isOwnFailure returns true if the function would surely have failed in a transaction of its own, too. Of the errors of
// a database, that holds only for bad data, a violated constraint, and an exception of the program's own routine.
func isOwnFailure(tx *Tx, failure error) bool {
	for _, b := range tx.branches {
		last := b.loan.guard.lastError.Load()
		if last == nil {
			continue
		}
		server := replyOf(*last)
		hasClass := func(class string) bool { return strings.HasPrefix(server.SQLState, class) }
		if !slices.ContainsFunc([]string{"22", "23", "P0"}, hasClass) && !slices.Contains(dataErrors, server.Number) {
			return false
		}
	}
	return !errors.Is(failure, ErrRefused)
}

// These are the errors of MariaDB and MySQL in the classes 22 and 23, and that of SIGNAL.
var dataErrors = []int{1048, 1062, 1264, 1292, 1365, 1366, 1406, 1451, 1452, 1644, 1690, 3819, 4025}

// end commits or rolls back for a batch with several calls, and returns the result as Run does.
func (s *sharedTx) end(commits bool, cause error) (err error) {
	carrier := s.carrier
	if commits {
		_, err = carrier.commit()
		return err
	}

	batcher.Lock()
	isBroken := s.isBroken
	batcher.Unlock()
	for _, b := range carrier.branches {
		if isBroken && b.loan != nil { // Its session may still be killed.
			b.loan.share.isDiscarded.Store(true)
		}
	}
	if _, err = carrier.rollBack(cause, nil); isMixed(err) {
		return commitError(carrier.id, err)
	}
	return errRunsAlone
}
