// SPDX-License-Identifier: Apache-2.0

// These tests are about what a transaction costs: its requests, and what it leaves on its connections.
package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"txcoord"
	"txcoord/txgorm"
	"txcoord/txpgx"
)

// warmUp lets the client learn the kinds of its connections, and txgate that their branches write.
func (b *bank) warmUp() {
	for range 2 {
		b.must(b.book(background, nil))
		b.expect(1)
	}
}

// A way runs a statement in PostgreSQL, on the only connection of its pool.
type way struct {
	exec   func(ctx context.Context, tx *txcoord.Tx, text string) error
	number func(query string) int // outside of a transaction
}

func (b *bank) wayOfConn(db *sql.DB) way {
	return way{func(ctx context.Context, tx *txcoord.Tx, text string) error {
		conn, err := tx.Conn(ctx, "bank_pg", db)
		if err != nil {
			return err
		}
		return execute(conn, text)
	}, func(query string) int { return b.number(db, query) }}
}

var ways = map[string]func(b *bank) way{
	"Conn": func(b *bank) way { return b.wayOfConn(b.pg) },
	"lib/pq": func(b *bank) way {
		return b.wayOfConn(newBank(b.T, "postgres").pg)
	},
	"Joining": func(b *bank) way {
		db, w := txcoord.Joining("bank_pg", b.pg), b.wayOfConn(b.pg)
		w.exec = func(ctx context.Context, _ *txcoord.Tx, text string) error {
			_, err := db.ExecContext(ctx, text)
			return err
		}
		return w
	},
	"txgorm": func(b *bank) way {
		db, err := gorm.Open(postgres.New(postgres.Config{Conn: b.pg}))
		b.must(err)
		w := b.wayOfConn(b.pg)
		w.exec = func(ctx context.Context, tx *txcoord.Tx, text string) error {
			branch, err := txgorm.DB(ctx, tx, "bank_pg", db)
			if err != nil {
				return err
			}
			return branch.Exec(text).Error
		}
		return w
	},
	"txpgx": func(b *bank) way {
		real, err := pgxpool.New(background, os.Getenv("PG_DSN")+" pool_max_conns=1")
		b.must(err)
		b.Cleanup(real.Close)
		pool := txpgx.New("bank_pg", real)
		return way{func(ctx context.Context, _ *txcoord.Tx, text string) error {
			_, err := pool.Exec(ctx, text)
			return err
		}, func(query string) (n int) {
			b.must(real.QueryRow(background, query).Scan(&n))
			return n
		}}
	},
}

func eachWay(t *testing.T, test func(b *bank, w way)) {
	for name, open := range ways {
		t.Run(name, func(t *testing.T) {
			b := newBank(t, "pgx")
			test(b, open(b))
		})
	}
}

// transact runs a statement in PostgreSQL, and books the order in MariaDB if it shall use both databases.
func (b *bank) transact(w way, text string, usesBoth bool, result error) error {
	return b.Atomic(background, func(ctx context.Context) error {
		tx := txcoord.RouteOf(ctx).Tx
		if err := w.exec(ctx, tx, text); err != nil {
			return err
		}
		if !usesBoth {
			return result
		}
		my, err := tx.Conn(ctx, "bank_my", b.my)
		if err == nil {
			err = execute(my, b.insertOrder())
		}
		if err == nil {
			err = result
		}
		return err
	})
}

func (b *bank) insertOrder() string { return fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order) }

func TestPlansLetATransactionWaitForTwoRequests(t *testing.T) {
	eachWay(t, func(b *bank, w way) {
		b.URL = b.newGateway().start().url()
		var mu sync.Mutex
		var requests []string
		b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			if strings.Contains(r.URL.Path, "/programs/") {
				return forward(r)
			}
			response, text, err := peek(r)
			mu.Lock()
			defer mu.Unlock()
			if !strings.Contains(text, `"state":"committed"`) { // That answers a report, for which nobody waits.
				requests = append(requests, path.Base(r.URL.Path))
			}
			return response, err
		})}

		for n := range 8 {
			usesBoth := n < 6
			b.must(b.transact(w, b.insertOrder(), usesBoth, nil))
			if b.number(pgAdmin, b.count()) != 1 || usesBoth && b.number(myAdmin, b.count()) != 1 {
				b.Fatal("Run has returned before the databases show the order")
			}
			mu.Lock()
			if n >= 2 && !slices.Equal(requests, []string{"transactions", "commit"}) {
				b.Errorf("transaction %d has sent %v", n, requests)
			}
			requests, b.order = nil, lastOrder.Add(1)
			mu.Unlock()
		}
	})
}

func TestPlansReportTheLastCommitWithoutANextBegin(t *testing.T) {
	b := newBank(t, "pgx")
	b.warmUp()
	steps := b.noteSteps()
	b.must(b.book(background, nil))
	b.await("the report is answered", func() bool { return strings.Contains(steps(), `"state":"committed"`) })
}

func TestPlansThatFailLeaveThePoolsClean(t *testing.T) {
	each(t, func(b *bank) {
		b.warmUp()
		before := b.sessionIDs()
		b.expectError(b.book(background, failWith(errProgram)), errProgram)
		b.expect(0)

		err := b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
			execute(pg, duplicate) // The prepare then fails in PostgreSQL, and succeeds in MariaDB.
			return nil
		})
		if err == nil || b.calls != 1 || b.sessionIDs() != before {
			b.Errorf("%v after %d calls", err, b.calls)
		}
		b.awaitNoBranch()
		b.expect(0)

		b.exec(b.my, "BEGIN") // The planned beginning then fails.
		if err = b.book(background, nil); err == nil || !strings.Contains(err.Error(), "TXC_EPROTO") {
			b.Error(err)
		}
		b.expect(0)
	})
}

// After its prepare, a session has the role of txcoord's group, and is in no transaction.
func TestPlansLeaveNoPoolASessionWithAnotherRole(t *testing.T) {
	eachWay(t, func(b *bank, w way) {
		b.onStep(commits, loseAnswer, toOtherTxgate)
		b.must(b.transact(w, b.insertOrder(), true, nil))
		const isAsNew = "SELECT (current_user = 'app' AND current_setting('transaction_read_only') = 'off')::int"
		if w.number(isAsNew) != 1 {
			b.Error("the pool has kept the session")
		}
	})
}

func TestPlansKeepASessionReadOnlyIfTheProgramWantsThat(t *testing.T) {
	each(t, func(b *bank) {
		b.warmUp()
		b.exec(b.pg, "SET default_transaction_read_only = on")
		b.runIn("SELECT 1", "bank_pg", "bank_my")
		if b.number(b.pg, "SELECT current_setting('default_transaction_read_only')::bool::int") != 1 {
			b.Error("the session can write again")
		}
	})
}

// An opaque wraps pgx, and has no method that reveals it.
type opaque struct{ pgxConn }

type pgxConn interface {
	driver.Conn
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

func (opaque) Open(name string) (driver.Conn, error) {
	conn, err := stdlib.GetDefaultDriver().Open(name)
	if err != nil {
		return nil, err
	}
	return &opaque{conn.(pgxConn)}, nil
}

func init() { sql.Register("opaque", opaque{}) }

// ownStatements runs transactions of each sort, and then counts the connection's prepared statements of txcoord.
func (b *bank) ownStatements(w way) int {
	for _, text := range []string{b.insertOrder(), "SELECT 1", "SELECT 1", b.insertOrder()} {
		for _, usesBoth := range []bool{true, false} {
			b.must(b.transact(w, text, usesBoth, nil))
			b.transact(w, text, usesBoth, errProgram)
		}
	}
	return w.number("SELECT count(*) FROM pg_prepared_statements WHERE statement ~ 'txcoord|txc-|version[(]' " +
		"AND statement !~ 'pg_prepared_statements'")
}

func TestPlansAndStepsLeaveNoPreparedStatement(t *testing.T) {
	eachWay(t, func(b *bank, w way) {
		if count := b.ownStatements(w); count != 0 {
			b.Errorf("%d are left", count)
		}
	})

	// Below this wrapper, pgx keeps the few queries that are the same for all transactions.
	b := newBank(t, "opaque")
	if first, second := b.ownStatements(b.wayOfConn(b.pg)), b.ownStatements(b.wayOfConn(b.pg)); first != second {
		t.Errorf("%d are left, and later %d", first, second)
	}
}
