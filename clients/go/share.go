// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A handle waits so long for another one that leaves the connection idle. After that, they probably wait in a circle.
const patience = time.Second

// A Share lets code that was written for a pool use the one connection of a branch. It lends handles, whose statements
// take turns. It is for packages that bring the pool of another library. Several goroutines may use it. After the
// transaction's work has returned, all methods fail.
type Share struct {
	loan     *loan
	turn     chan struct{} // has a token while nobody uses the connection
	floor    floor
	users    atomic.Int32 // the statements that run, or wait
	callback atomic.Int64 // counts entries and exits, so it is odd while the program's code holds the connection

	isClosed    atomic.Bool
	isDiscarded atomic.Bool
	hasState    atomic.Bool   // The program has left something in the session that it may want to clean up.
	halted      chan struct{} // is closed when no statement can run any more
	halt        func()

	// The turn guards the rest.
	ctx       context.Context // for our own statements
	rows      *rows           // of the last query; they may still occupy the connection
	rowsOf    *Handle
	copy      *sql.Stmt // With lib/pq, each execution sends one row of a COPY.
	copyingBy *Handle   // nil unless that COPY goes on
	failure   *failure  // PostgreSQL ignores statements until a rollback.
	level     sql.IsolationLevel
	stack     stack
	settings  settings
	results   lastResults
}

// A failure is a statement that has failed the transaction in PostgreSQL, or has cost the connection.
type failure struct {
	err   error
	owner *Handle // can roll back to a savepoint; nil if nobody can
}

// Share enlists as Conn does, and returns the Share of the branch. It leaves the last connection of a limited pool to
// the statements outside of transactions.
func (tx *Tx) Share(ctx context.Context, rm string, db *sql.DB) (*Share, error) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	l, err := tx.enlist(ctx, rm, db, leavesSpare)
	if err != nil {
		return nil, err
	}
	return l.share, nil
}

func newShare(l *loan) *Share {
	s := &Share{loan: l, turn: make(chan struct{}, 1), halted: make(chan struct{})}
	s.halt = sync.OnceFunc(func() { close(s.halted) })
	s.floor.share = s
	s.giveTurn()
	return s
}

func (s *Share) isPostgreSQL() bool { return s.loan.branch.dialect == "postgresql" }

// refuse leaves the transaction only a rollback.
func (s *Share) refuse(format string, args ...any) error {
	return s.loan.guard.stop(fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...)))
}

// refuseAfter also quotes the cause. That can have values, so it is no part of the refusal that addReason finds.
func (s *Share) refuseAfter(cause error, text string) error {
	return s.loan.guard.stop(fmt.Errorf("%w (%v)", fmt.Errorf("%w: %s", ErrRefused, text), cause))
}

// haltedBy returns nil while statements can run.
func (s *Share) haltedBy() error {
	if s.isClosed.Load() {
		return errEnded
	}
	if reason := s.loan.guard.stopped.Load(); reason != nil {
		return *reason
	}
	return nil
}

func (s *Share) giveTurn() { s.turn <- struct{}{} }

// takeTurn must be followed by giveTurn if it succeeds.
func (s *Share) takeTurn(ctx context.Context) error {
	if err := s.await(ctx, s.turn, s.halted); err != nil {
		return err
	}
	err := s.haltedBy()
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		s.giveTurn()
		return err
	}
	s.ctx = ctx
	return nil
}

// await receives from a channel. It gives up at the transaction's time-out, and if a callback of the program stands
// still while it holds the connection, because that callback may be waiting for this call.
func (s *Share) await(ctx context.Context, ready, halted <-chan struct{}) error {
	select {
	case <-ready:
		return nil
	default:
	}

	tx := s.loan.branch.tx
	for {
		callback := s.callback.Load()
		select {
		case <-ready:
			return nil
		case <-halted:
			return s.haltedBy()
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(patience, time.Until(tx.deadline))):
		}

		if !time.Now().Before(tx.deadline) {
			return s.loan.guard.stop(fmt.Errorf("txcoord: %w: the transaction's connection is still busy",
				context.DeadlineExceeded))
		}
		if callback%2 == 1 && callback == s.callback.Load() {
			return s.refuse("the source of a CopyFrom or a Scan method stands still, and holds the transaction's " +
				"only connection: run other statements before or after it")
		}
	}
}

// freeConnection reads open rows into memory.
func (s *Share) freeConnection(halted <-chan struct{}) error {
	r := s.rows
	if r == nil {
		return nil
	}
	if r.mu.TryLock() {
		r.readAhead(s.loan)
		r.mu.Unlock()
	} else {
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.readAhead(s.loan)
		}()
		if err := s.await(s.ctx, done, halted); err != nil {
			return err
		}
	}

	s.rows = nil
	if r.failure != nil {
		s.noteError(s.rowsOf, r.failure)
	}
	return nil
}

// settle brings the state up to date with what has happened since the last turn.
func (s *Share) settle() error {
	if err := s.freeConnection(s.halted); err != nil {
		return err
	}
	s.noteDirectUse()
	if s.failure != nil && s.failure.owner == nil {
		return s.loan.guard.stop(doomedError{s.failure.err})
	}

	// database/sql rolls such a transaction back on a goroutine of its own, which a later statement must not overtake.
	for i := len(s.stack.owners) - 1; i >= 0; i-- {
		if h := s.stack.owners[i]; h.local != nil && h.local.ctx.Err() != nil && !s.isOccupiedFor(h) {
			if err := h.rollBackLocal(); err != nil {
				return err
			}
			h.isCancelled = true
			s.floor.leave(h)
			return s.settle()
		}
	}
	return s.haltedBy()
}

// isOccupiedFor returns true if the server would not take a statement of h, because of another handle.
func (s *Share) isOccupiedFor(h *Handle) bool {
	if s.copyingBy != nil {
		return s.copyingBy != h
	}
	return s.failure != nil && s.failure.owner != h && (s.failure.owner != &s.stack.global || h.local != nil)
}

// noteError takes the error of a statement of h, and returns the error for the program.
func (s *Share) noteError(h *Handle, err error) error {
	s.loan.guard.lastError.Store(new(s.note(err))) // The Guard does not see an error among the rows of PostgreSQL.
	server := replyOf(err)
	switch {
	case server.Number == wrongStateOfXA:
		return s.refuseAfter(err, "the statement would end the transaction: give it txcoord.Alone(ctx)")
	case server.Number != 0 || s.failure != nil:
		return err
	case server.SQLState == "40001": // Another try behind a savepoint would have the same snapshot.
		return s.loan.guard.stop(err)
	case server.SQLState == "" && s.copyingBy != nil:
		return err
	case server.SQLState == "":
		_, probe := s.loan.conn.ExecContext(shared(context.Background()), "SELECT 1")
		if probe == nil {
			return err // The driver has sent nothing.
		}
		if replyOf(probe).SQLState == "" && (tellsOfLoss(probe) || !s.isPostgreSQL()) { // as after a cancellation
			s.failure = &failure{err: err}
			return err
		}
	}

	s.failure, s.copyingBy = &failure{err: err}, nil
	if h.savepoints > 0 {
		s.failure.owner = h
	} else if s.stack.global.savepoints > 0 {
		s.failure.owner = &s.stack.global
	}
	return err
}

// endCopy ends a COPY that the program has left unfinished.
func (s *Share) endCopy() {
	if h := s.copyingBy; h != nil {
		s.copyingBy = nil
		if err := s.copy.Close(); err != nil {
			s.noteError(h, err)
		}
	}
}

// note remembers an error, because the handler of a request does not return it. See servedCall.end.
func (s *Share) note(err error) error {
	if err != nil {
		s.loan.branch.tx.lastError.Store(new(err))
	}
	return err
}

// exec runs a statement of ours. After its failure, the transaction can only roll back.
func (s *Share) exec(text string) error {
	s.results.statusBy = nil
	_, err := s.loan.conn.ExecContext(shared(s.ctx), text)
	return s.doom(err)
}

// query runs a query of ours, and returns all its rows.
func (s *Share) query(text string) ([][]string, error) {
	s.results.statusBy = nil
	return allRows(s.loan.conn.QueryContext(shared(s.ctx), text))
}

func (s *Share) doom(err error) error {
	if err == nil {
		return nil
	}
	s.loan.guard.stop(doomedError{err})
	return *s.loan.guard.stopped.Load() // A deadlock, for example, has come first.
}

// close fails if the branch has work that the program has not finished. If isFree is false, a goroutine of the program
// still holds the connection.
func (s *Share) close() (isFree bool, err error) {
	wasBusy := s.users.Load() > 0
	if err = s.await(context.Background(), s.turn, nil); err != nil {
		s.isClosed.Store(true)
		return false, err
	}
	defer s.giveTurn()
	defer s.halt()
	defer s.isClosed.Store(true)

	s.ctx = context.Background()
	if s.callback.Load()%2 == 1 {
		if err = s.freeConnection(nil); err != nil {
			return false, err
		}
	}
	if wasBusy {
		return true, fmt.Errorf("%w: a goroutine was still running a statement: wait for it, or give it "+
			"txcoord.Alone(ctx)", ErrRefused)
	}
	return true, s.finish()
}

func (s *Share) finish() error {
	s.noteDirectUse()
	switch {
	case s.haltedBy() != nil:
		return nil // The transaction knows the reason.
	case len(s.stack.owners) > 0 || s.settings.hasChanged:
		if err := s.settle(); err != nil {
			return err
		}
	}

	switch {
	case slices.ContainsFunc(s.stack.owners, func(h *Handle) bool { return h.local != nil }):
		return fmt.Errorf("%w: a transaction of the program is still open: call its Commit or Rollback", ErrRefused)
	case s.failure == nil:
		return s.leaveSettings()
	case s.loan.branch.tx.joined != "":
		return nil // The status of the response tells txgate whether the failure counts.
	}
	return doomedError{s.failure.err}
}

// mustClose returns true if the connection must not go back to its pool. After a rollback, the program's reset of a
// setting, or its other cleanup, may have been refused or undone.
func (s *Share) mustClose(hasSucceeded bool) bool {
	needsCleanup := s.settings.hasChanged || s.hasState.Load()
	return s.isDiscarded.Load() || s.settings.holders > 0 || needsCleanup && (!hasSucceeded || s.failure != nil)
}

type sharedKey struct{}

// shared marks a statement that has come through the Share.
func shared(ctx context.Context) context.Context { return context.WithValue(ctx, sharedKey{}, true) }
