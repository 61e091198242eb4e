// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Begin waits so long for the end of an open savepoint. After that, the same goroutine probably holds the savepoint.
const savepointPatience = time.Second

// A Share lets code that was written for a pool use the one connection of a branch. Its statements take turns, and its
// transactions are savepoints. It is for packages that bring the pool of another library. Several goroutines may use
// it. After the transaction's work has returned, all methods fail.
type Share struct {
	loan  *loan
	turn  chan struct{} // is full while a statement runs
	sole  chan struct{} // is full while a savepoint is open
	users atomic.Int32  // the statements that run, or wait for their turn
	ends  atomic.Int64  // the savepoints that have ended

	// The turn guards the rest.
	isClosed bool
	rows     *rows // of the last query; they may still occupy the connection
	open     []*Savepoint
	begun    int
	unended  int // the savepoints that were neither released nor rolled back
}

// A Savepoint stands in for a transaction of the program. One of Commit and Rollback must end it.
type Savepoint struct {
	share      *Share
	name       string
	isReadOnly bool
	isSole     bool
	isLate     bool // A call has begun between the program's Begin and this savepoint.
	isMixed    bool // Other code has written since it was set.
}

// Share enlists as Conn does, and returns the Share of the branch.
func (tx *Tx) Share(ctx context.Context, rm string, db *sql.DB) (*Share, error) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	l, err := tx.enlist(ctx, rm, db)
	if err != nil {
		return nil, err
	}
	return l.share, nil
}

func newShare(l *loan) *Share {
	return &Share{loan: l, turn: make(chan struct{}, 1), sole: make(chan struct{}, 1)}
}

// close fails if the branch has work that the program has not finished, or has tried in vain to roll back.
func (s *Share) close() error {
	wasBusy := s.users.Load() > 0
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	s.isClosed = true
	switch {
	case s.unended > 0:
		return fmt.Errorf("%w: a transaction of the program is still open, or its Commit or Rollback has failed",
			ErrRefused)
	case wasBusy:
		return fmt.Errorf("%w: a goroutine was still running a statement: wait for it, or give it txcoord.Alone(ctx)",
			ErrRefused)
	}
	return nil
}

// Hold calls run while nothing else uses the connection. run must neither write nor call the Share.
func (s *Share) Hold(ctx context.Context, run func() error) error {
	s.users.Add(1)
	defer s.users.Add(-1)
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.turn }()
	if s.isClosed {
		return errEnded
	}
	s.freeConnection()
	return s.note(run())
}

func (s *Share) freeConnection() {
	if s.rows != nil {
		s.rows.readAhead(s.loan)
		s.rows = nil
	}
}

// note remembers an error, because the handler of a request does not return it. See servedCall.end.
func (s *Share) note(err error) error {
	if err != nil {
		s.loan.branch.tx.lastError.Store(&err)
	}
	return err
}

// Exec is like Hold for a statement that writes. in is the savepoint that it belongs to, or nil. run returns the number
// of changed rows.
func (s *Share) Exec(ctx context.Context, in *Savepoint, run func() (int64, error)) error {
	return s.Hold(ctx, func() error {
		for _, other := range s.open {
			other.isMixed = other.isMixed || other != in
		}
		changed, err := run()
		if err == nil && changed > 0 && in != nil && in.isReadOnly { // A server knows no read-only savepoints.
			return s.loan.branch.tx.fail(fmt.Errorf("%w: a read-only transaction has changed rows", ErrRefused))
		}
		return err
	})
}

// Query is like Exec for a statement that may or may not write. run must read the whole result.
func (s *Share) Query(ctx context.Context, in *Savepoint, run func() error) error {
	return s.Hold(ctx, func() error {
		if !slices.ContainsFunc(s.open, func(other *Savepoint) bool { return other != in && !other.isMixed }) {
			return run()
		}

		before, isKnown := s.countWrites(ctx)
		err := run()
		s.freeConnection()
		after, isStillKnown := s.countWrites(ctx)
		for _, other := range s.open {
			other.isMixed = other.isMixed || other != in && (!isKnown || !isStillKnown || after != before)
		}
		return err
	})
}

// countWrites asks the database how many rows the session has written.
func (s *Share) countWrites(ctx context.Context) (sum int64, isKnown bool) {
	query := "SHOW SESSION STATUS WHERE Variable_name IN ('Handler_write', 'Handler_update', 'Handler_delete')"
	if s.loan.branch.dialect == "postgresql" {
		query = "SELECT '', sum(n_tup_ins + n_tup_upd + n_tup_del)::int8 FROM pg_catalog.pg_stat_xact_all_tables " +
			"WHERE pg_catalog.current_setting('track_counts')::bool"
	}
	counters, err := s.loan.conn.QueryContext(ctx, query)
	if err != nil {
		return 0, false
	}
	defer counters.Close()
	for counters.Next() {
		var n int64
		if counters.Scan(new(string), &n) != nil {
			return 0, false
		}
		sum += n
	}
	return sum, counters.Err() == nil
}

var isolationLevels = map[string]sql.IsolationLevel{
	"":                sql.LevelReadCommitted, // No supported database has a weaker default.
	"read committed":  sql.LevelReadCommitted,
	"repeatable read": sql.LevelRepeatableRead,
	"serializable":    sql.LevelSerializable,
}

// Begin sets a savepoint. It refuses a stronger isolation level than Client.Isolation.
func (s *Share) Begin(ctx context.Context, options sql.TxOptions) (*Savepoint, error) {
	if options.Isolation > isolationLevels[s.loan.branch.tx.client.Isolation] {
		return nil, s.note(fmt.Errorf("%w: the branch has already begun: ask for %v in Client.Isolation", ErrRefused,
			options.Isolation))
	}
	p := &Savepoint{share: s, isReadOnly: options.ReadOnly, isSole: s.awaitOthers(ctx)}
	err := s.Hold(ctx, func() error {
		s.begun++
		p.name = fmt.Sprint("SAVEPOINT txcoord_", s.begun)
		_, err := s.loan.conn.ExecContext(ctx, p.name)
		if err == nil {
			s.open = append(s.open, p)
			s.unended++
		}
		return err
	})
	if err != nil {
		p.leave()
		return nil, err
	}
	return p, nil
}

// awaitOthers lets the transactions of several goroutines follow each other, so that each can roll back by itself. It
// returns false if it has given up.
func (s *Share) awaitOthers(ctx context.Context) bool {
	for ends := int64(-1); ends != s.ends.Load(); {
		ends = s.ends.Load()
		select {
		case s.sole <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(savepointPatience):
		}
	}
	return false
}

func (p *Savepoint) leave() {
	if p.isSole {
		p.isSole = false
		p.share.ends.Add(1)
		<-p.share.sole
	}
}

// end calls run, which is told whether no later savepoint is open.
func (p *Savepoint) end(run func(isLast bool) error) error {
	s := p.share
	defer p.leave()
	return s.Hold(context.Background(), func() error {
		at := slices.Index(s.open, p)
		if at < 0 {
			return sql.ErrTxDone
		}
		s.open = slices.Delete(s.open, at, at+1)
		return run(at == len(s.open))
	})
}

// Commit rolls back if it fails, as the commit of a failed transaction does in PostgreSQL.
func (p *Savepoint) Commit() error {
	return p.end(func(isLast bool) error {
		if !isLast { // A release would also remove the later savepoints.
			p.share.unended--
			return nil
		}
		err := p.release()
		if err != nil {
			p.rollBack(true)
		}
		return err
	})
}

// Rollback is refused if it would undo the writes of other code, or keep those of a call. The global transaction can
// then only roll back.
func (p *Savepoint) Rollback() error { return p.end(p.rollBack) }

func (p *Savepoint) rollBack(isLast bool) error {
	l := p.share.loan
	if p.isMixed || !isLast {
		return l.guard.stop(fmt.Errorf("%w: a Rollback would also undo what other code has done on this pool "+
			"since the Begin: do that work inside of the transaction, or after its end", ErrRefused))
	}
	if p.isLate {
		if err := l.guard.Before("ROLLBACK TO txcoord_older_than_all_calls"); err != nil {
			return err
		}
	}
	if _, err := l.conn.Exec("ROLLBACK TO " + p.name); err != nil {
		return err
	}
	return p.release()
}

func (p *Savepoint) release() error {
	_, err := p.share.loan.conn.Exec("RELEASE " + p.name)
	if err == nil {
		p.share.unended--
	}
	return err
}
