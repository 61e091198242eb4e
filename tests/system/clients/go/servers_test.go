// SPDX-License-Identifier: Apache-2.0

// These tests are about the way to the server: a pooler, and a switchover.
package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"os"
	"sync/atomic"
	"testing"

	"txcoord"
)

// eachAlsoPooled runs a test with both drivers, directly and through PgBouncer.
func eachAlsoPooled(t *testing.T, test func(b *bank)) {
	each(t, test)
	eachPooled(t, test)
}

// PgBouncer before 1.21 knows no prepared statements outside of a transaction.
func eachPooled(t *testing.T, test func(b *bank)) {
	options := map[string]string{"postgres": "binary_parameters=yes", "pgx": "default_query_exec_mode=simple_protocol"}
	for name, option := range options {
		t.Run(name+" pooled", func(t *testing.T) {
			b := newBank(t, name)
			b.pg, _ = sql.Open(name, os.Getenv("PG_POOLED_DSN")+" "+option)
			defer b.pg.Close()
			test(b)
		})
	}
}

// KILL makes PgBouncer close its connections, with the SQLSTATE 08P01.
func TestALossBehindPgBouncerIsRetried(t *testing.T) {
	eachPooled(t, func(b *bank) {
		console := open("postgres", "PG_POOLER")
		defer console.Close()
		b.must(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
			if b.calls > 1 {
				return nil
			}
			pid, failed := pidOf(pg), make(chan error)
			defer b.endSession(pid)
			go func() { failed <- execute(pg, "SELECT pg_sleep(600)") }()
			b.await("the statement runs", func() bool { return b.sessions("wait_event = 'PgSleep'") > 0 })
			b.exec(console, "KILL bank")
			b.exec(console, "RESUME bank")
			return <-failed
		}))
		b.expect(1)
	})
}

// A movingAddress leads to a former primary, and later to the present one.
type movingAddress struct {
	driver  driver.Driver
	address atomic.Value
}

func (m *movingAddress) Driver() driver.Driver { return m.driver }

func (m *movingAddress) Connect(context.Context) (driver.Conn, error) {
	return m.driver.Open(m.address.Load().(string))
}

// moved returns a pool with more connections to the former primary than Run has attempts.
func (b *bank) moved(like *sql.DB, prefix string) *sql.DB {
	way := &movingAddress{driver: like.Driver()}
	way.address.Store(os.Getenv(prefix + "_FORMER_DSN"))
	pool := sql.OpenDB(way)
	b.Cleanup(func() { pool.Close() })
	pool.SetMaxIdleConns(12)
	for i := 0; i < 12; i++ {
		conn, err := pool.Conn(background)
		b.must(err)
		defer conn.Close()
	}
	way.address.Store(os.Getenv(prefix + "_DSN"))
	return pool
}

func TestAPoolLeavesAFormerPrimary(t *testing.T) {
	t.Parallel()
	b := newBank(t, "postgres")
	b.pg, b.my = b.moved(b.pg, "PG"), b.moved(b.my, "MYSQL")
	b.must(b.book(background, nil))
	if b.calls != 3 {
		t.Errorf("%d calls", b.calls)
	}
	b.expect(1)
}
