// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"
)

// A branch is a connection that a transaction has taken from a pool.
type branch struct {
	tx          *Tx
	rm, dialect string
	db          *sql.DB
	conn        *sql.Conn
	loan        *loan // nil before the branch has begun
	session     *session
	prepare     []string // the SQL of its last step in the phase "prepare"
	hasRun      bool     // It has run a step.
	isAbandoned bool     // A goroutine of the program has not given the connection back.
	mustWarn    bool     // The program has left the branch, and the reply to the next step tells txgate so.

	// These are for a batch.
	earlierShares []*Share
	snapshot      snapshotUse
	isNoted       bool // It is in the list of sessions.
}

// dialects has the dialect of each resource manager that was used, by the URL of txgate and the name.
var dialects sync.Map

// Conn takes a connection from db, and makes it the transaction's branch in the resource manager rm. A second call
// with the same rm must have the same db, and returns the same Conn. After an error the transaction can only roll back.
func (tx *Tx) Conn(ctx context.Context, rm string, db *sql.DB) (*Conn, error) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	l, err := tx.enlist(ctx, rm, db, takesSpare)
	if err != nil {
		return nil, err
	}
	return l.conn, nil
}

// Adapt is for packages that show a branch through the interface of another library. It enlists as Conn does, and
// returns the result of open, which it calls once for each branch and kind. open also gets the driver's connection, and
// must not call the Tx.
//
// Run closes the adapter when the work has returned. After Close, the adapter must not use the driver's connection.
// If Close fails, Run rolls back.
func (tx *Tx) Adapt(ctx context.Context, rm string, db *sql.DB, kind string,
	open func(conn *Conn, driverConn any) (io.Closer, error)) (io.Closer, error) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	l, err := tx.enlist(ctx, rm, db, takesSpare)
	if err != nil {
		return nil, err
	}
	if l.adapters[kind] == nil {
		own, _ := belowWrappers(l.Conn)
		adapter, err := open(l.conn, own)
		if err != nil {
			return nil, tx.fail(fmt.Errorf("%s: %w", rm, err))
		}
		l.adapters[kind] = adapter
	}
	return l.adapters[kind], nil
}

// enlist needs tx.mu.
func (tx *Tx) enlist(ctx context.Context, rm string, db *sql.DB, spare int) (*loan, error) {
	if tx.ended {
		return nil, errEnded
	}
	if err := tx.failed(); err != nil {
		return nil, err
	}
	b, db := tx.branches[rm], realPool(db)
	if b == nil {
		b = &branch{tx: tx, rm: rm, db: db}
		start := time.Now()
		err := b.begin(ctx, spare)
		tx.trace.call("enlist "+rm, start, nil, err)
		if err != nil {
			return nil, tx.fail(fmt.Errorf("%s: %w", rm, err))
		}
	}
	if b.db != db {
		return nil, tx.fail(fmt.Errorf("%w: the transaction already uses %s through another pool", ErrRefused, rm))
	}
	return b.loan, nil
}

func (b *branch) begin(ctx context.Context, spare int) error {
	call := b.tx.batched
	if err := call.awaitTurn(ctx); err != nil {
		return err
	}
	if call.borrows() {
		return call.turn.borrow(ctx, b, spare)
	}

	isAdmitted, err := quotaOf(b.db).admit(ctx, b.tx, spare)
	if err != nil {
		return err
	}
	if err = b.tx.begin(ctx, isAdmitted); err != nil {
		return err
	}
	b.tx.leaveAnteroom()
	if err = b.open(ctx); err == nil {
		b.loan, err = lend(b)
	}
	return err
}

// open takes a connection, and begins the branch on it.
func (b *branch) open(ctx context.Context) (err error) {
	ctx, cancel := context.WithDeadline(ctx, b.tx.deadline)
	defer cancel()
	key := [2]string{b.tx.client.URL, b.rm}
	if dialect, isKnown := dialects.Load(key); isKnown && b.tx.client.try <= 1 {
		b.dialect = dialect.(string)
		b.conn, err = b.db.Conn(ctx)
	} else {
		err = b.connectAndAsk(ctx)
	}
	if err != nil {
		return connectError{err}
	}
	b.tx.branches[b.rm] = b
	b.session = sessionOf(b.conn)
	if !b.beginAsPlanned(ctx) {
		err = b.askToBegin(ctx)
	}
	if err != nil {
		dialects.Delete(key)
		if b.hasRun && refusal(err).Retry == "transaction" && !b.tx.hasLostGateway {
			renew(ctx, b.db) // The idle connections may lead to a former primary, too, and use up all attempts.
		}
		return err
	}
	dialects.Store(key, b.dialect)
	if b.session.kind != "" {
		b.tx.client.fleet.wishes.note(b.rm, b.session.kind)
	}
	return nil
}

// askToBegin gets the steps from txgate, and learns the kind of the connection for later plans.
func (b *branch) askToBegin(ctx context.Context) error {
	s := b.session
	body := map[string]any{"dialect": b.dialect, "session": s.name, "read_only": b.tx.client.ReadOnly, "unjoined": true}
	if s.pid != 0 {
		body["pid"] = s.pid
	}
	got, err := b.tx.operate(ctx, b.tx.ask, http.MethodPut, "/connections/"+url.PathEscape(b.rm), body)
	s.rm, s.kind, s.kindAt = b.rm, got.Kind, time.Now()
	return err
}

// connectAndAsk takes a live connection, and asks its server for the dialect. After a restart of the server, all idle
// connections of a pool are dead, so it tries each of them, and then a new one.
func (b *branch) connectAndAsk(ctx context.Context) (err error) {
	for idle := b.db.Stats().Idle; idle >= 0; idle-- {
		if b.conn, err = b.db.Conn(ctx); err != nil {
			return err
		}
		if b.dialect, err = dialectOf(ctx, b.conn); err == nil {
			return nil
		}
		discard(b.conn)
	}
	return err
}

func dialectOf(ctx context.Context, conn *sql.Conn) (string, error) {
	row, err := runOwn(ctx, conn, "SELECT version()", true)
	if len(row) > 0 && strings.HasPrefix(row[0], "PostgreSQL") {
		return "postgresql", err
	}
	return "mariadb", err
}

// renew ends the idle connections of a pool.
func renew(ctx context.Context, db *sql.DB) {
	for idle := db.Stats().Idle; idle > 0 && db.Stats().Idle > 0; idle-- {
		if conn, err := db.Conn(ctx); err == nil {
			discard(conn)
		}
	}
}

var preparedName = regexp.MustCompile(`(?:XA PREPARE|PREPARE TRANSACTION) ([^;]+)`)

// hasEnded returns true if the database does not have the prepared branch.
func (b *branch) hasEnded(ctx context.Context) bool {
	name := preparedName.FindStringSubmatch(strings.Join(b.prepare, ";"))
	if name == nil {
		return true
	}
	conn, err := b.db.Conn(ctx)
	if err != nil {
		return false
	}
	if b.dialect == "postgresql" {
		defer conn.Close()
		row, err := runOwn(ctx, conn, "SELECT 1 FROM pg_catalog.pg_prepared_xacts WHERE gid = "+name[1], true)
		return err == nil && row == nil
	}
	// XA RECOVER needs a privilege in MySQL. XA START needs none, and fails while a branch has the same name.
	defer discard(conn)
	_, err = conn.ExecContext(ctx, "XA START "+name[1])
	return err == nil
}

// discard ends the session. Close would return it to the pool inside its branch, where the next user's work vanishes.
func discard(conn *sql.Conn) {
	conn.Raw(func(raw any) error {
		// A pgxpool.Pool would keep a session that is in no transaction, also with the role of a prepared branch.
		if wire := pgxWireOf(raw); wire != nil {
			ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
			defer cancel()
			wire.Close(ctx)
		}
		return driver.ErrBadConn
	})
}
