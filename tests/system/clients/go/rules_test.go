// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lib/pq"

	"txcoord"
)

func TestACommitKeepsTheConnections(t *testing.T) {
	each(t, func(b *bank) {
		before := b.sessionIDs()
		b.Isolation = "serializable"
		b.must(b.book(background, func(tx *txcoord.Tx, pg, my *txcoord.Conn) error {
			if again, err := tx.Conn(background, "bank_pg", b.pg); again != pg {
				b.Errorf("a second Conn: %v", err)
			}
			var level string
			err := pg.QueryRowContext(background, "SHOW transaction_isolation").Scan(&level)
			if level != b.Isolation {
				b.Errorf("the level is %q: %v", level, err)
			}
			err = my.QueryRowContext(background, "SELECT 1 FROM acct WHERE id < 0").Scan(&level)
			if err != sql.ErrNoRows {
				b.Errorf("no row: %v", err)
			}
			insert := fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order)
			for _, query := range []string{"SAVEPOINT s", insert, "ROLLBACK TO s"} {
				pg.ExecContext(background, query)
				my.ExecContext(background, query)
			}
			return nil
		}))
		if b.calls == 1 && b.sessionIDs() != before {
			b.Error("a commit has replaced a connection")
		}
		b.expect(1)
	})
}

func TestASecondPoolForOneDatabaseIsRefused(t *testing.T) {
	b := newBank(t, "postgres")
	b.expectError(b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
		_, err := tx.Conn(background, "bank_pg", pgAdmin)
		return err
	}), txcoord.ErrRefused)
	b.expect(0)
}

// Run repeats a request until its context ends, unless it knows that the request can never succeed.
func TestAWrongSettingFailsAtOnce(t *testing.T) {
	b := newBank(t, "postgres")
	wrong := []txcoord.Client{{URL: b.URL, Key: "a\nb"}, {URL: b.URL, Key: "unknown"}, {Key: b.Key},
		{URL: "localhost:7480", Key: b.Key}, {URL: "127.0.0.1:7480", Key: b.Key}, {URL: b.URL + "/v1", Key: b.Key}}
	for _, client := range wrong {
		client.Timeout = 10 * time.Second
		err := client.Run(background, onlyBegin)
		if err == nil || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%q, %q: %v", client.URL, client.Key, err)
		}
	}
	b.Key += "\n" // A line of a file often has its end.
	b.must(b.book(background, nil))
	b.expect(1)
}

func TestAMissingGrantSaysWhatToDo(t *testing.T) {
	b := newBank(t, "postgres")
	b.exec(myAdmin, "CREATE USER IF NOT EXISTS plain@localhost")
	b.exec(myAdmin, "GRANT SELECT, INSERT ON bank.booked TO plain@localhost")
	b.my, _ = sql.Open("mysql", strings.Replace(os.Getenv("MYSQL_DSN"), "app@", "plain@", 1))
	defer b.my.Close()
	const remedy = "GRANT txcoord_bank TO 'plain'@'localhost'"
	if err := b.book(background, nil); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Error(err)
	}
}

func TestNoConnectionReturnsToItsPoolInsideABranch(t *testing.T) {
	each(t, func(b *bank) {
		b.expectError(b.book(background, failWith(errProgram)), errProgram)
		b.expect(0)

		ctx, cancel := context.WithCancel(background)
		defer cancel()
		err := b.book(ctx, func(*txcoord.Tx, *txcoord.Conn, *txcoord.Conn) error { cancel(); return nil })
		b.expectError(err, context.Canceled)
		b.expect(0)

		func() {
			defer func() { b.expectError(recover().(error), errProgram) }()
			b.book(background, func(*txcoord.Tx, *txcoord.Conn, *txcoord.Conn) error { panic(errProgram) })
		}()
		b.expect(0)
	})
}

func TestATransactionThatWasLeftOpenIsNotCommitted(t *testing.T) {
	each(t, func(b *bank) {
		for pool, admin := range map[*sql.DB]*sql.DB{b.my: myAdmin, b.pg: pgAdmin} {
			foreign := lastOrder.Add(1)
			conn, err := pool.Conn(background)
			b.must(err)
			for _, statement := range []string{"BEGIN", fmt.Sprintf("INSERT INTO booked VALUES (%d)", foreign)} {
				_, err = conn.ExecContext(background, statement)
				b.must(err)
			}
			conn.Close()

			err = b.book(background, nil)
			if b.number(admin, fmt.Sprint("SELECT count(*) FROM booked WHERE n = ", foreign)) != 0 {
				b.Fatalf("Run has committed the work of other code, and returned %v", err)
			}
			if pool == b.pg && strings.HasSuffix(b.T.Name(), "/pgx") { // This driver ends such a session itself.
				b.must(err)
				b.expect(1)
				continue
			}
			if err == nil || b.calls != 1 {
				b.Fatalf("%v after %d calls", err, b.calls)
			}
			b.expect(0)
		}
	})
}

func TestARollbackAfterThePrepareLeavesThePoolsClean(t *testing.T) {
	b := newBank(t, "postgres")
	other, id := b.Client, ""
	b.onStep(prepares, func() error {
		if committed, err := other.Resolve(background, id); committed || err != nil {
			t.Errorf("Resolve before the last vote: %v, %v", committed, err)
		}
		return nil
	}, forward)
	err := b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
		id = tx.ID()
		if b.calls > 1 {
			t.Error("Run tries again, although Resolve has said that the order is not booked")
			return errProgram
		}
		return nil
	})
	var refusal *txcoord.Error
	if !errors.As(err, &refusal) || refusal.State != "rolled_back" {
		t.Fatal(err)
	}
	b.expect(0)
}

func TestTheHandleRefusesToEndItsBranch(t *testing.T) {
	b := newBank(t, "postgres")
	for _, end := range []func(*txcoord.Conn) error{(*txcoord.Conn).Commit, (*txcoord.Conn).Rollback} {
		err := b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
			b.expectError(end(pg), txcoord.ErrRefused)
			return nil
		})
		b.expectError(err, txcoord.ErrRefused)
		b.expect(0)
	}
}

// A driver reports a busy connection as a bad one. A sql.Conn would then wait until the rows are closed.
func TestAStatementBesideOpenRowsDoesNotHang(t *testing.T) {
	const query = "SELECT a.id FROM acct a, acct b"
	each(t, func(b *bank) {
		for _, rm := range []string{"bank_my", "bank_pg"} {
			for _, leaveOpen := range []func(context.Context, *txcoord.Conn){
				func(ctx context.Context, c *txcoord.Conn) { c.QueryContext(ctx, query) },
				func(ctx context.Context, c *txcoord.Conn) { c.QueryRowContext(ctx, query) },
			} {
				ctx, cancel := context.WithTimeout(background, 30*time.Second)
				defer cancel()
				err := b.book(ctx, func(_ *txcoord.Tx, pg, my *txcoord.Conn) error {
					if b.calls > 1 { // The driver has given up its connection.
						return errProgram
					}
					c := map[string]*txcoord.Conn{"bank_pg": pg, "bank_my": my}[rm]
					leaveOpen(ctx, c)
					_, err := c.ExecContext(ctx, "UPDATE acct SET bal = bal WHERE id = 3")
					return err
				})
				if ctx.Err() != nil {
					b.Fatalf("%s: %v after %d calls", rm, err, b.calls)
				}
				b.expect(map[bool]int{true: 1}[err == nil]) // lib/pq allows it.
			}
		}
	})
}

func TestOpenRowsDoNotBlockTheEnd(t *testing.T) {
	each(t, func(b *bank) {
		b.must(b.book(background, func(_ *txcoord.Tx, pg, my *txcoord.Conn) error {
			pg.QueryContext(background, "SELECT id FROM acct")
			my.QueryContext(background, "SELECT id FROM acct")
			return nil
		}))
		b.expect(1)
		b.expectError(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
			pg.QueryRowContext(background, "SELECT 1")
			return errProgram
		}), errProgram)
		b.expect(0)
	})
}

func TestAStatementAfterThePrepareIsRefused(t *testing.T) {
	b := newBank(t, "postgres")
	var kept *txcoord.Conn
	b.onStep(commits, func() error {
		if _, err := kept.ExecContext(background, "INSERT INTO booked VALUES ($1)", b.order); err != sql.ErrTxDone {
			t.Error("the statement would commit by itself: ", err)
		}
		return nil
	}, forward)
	b.must(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error { kept = pg; return nil }))
	b.expect(1)
}

const conflict = "DO $$BEGIN RAISE serialization_failure; END$$"

func TestTemporaryFailuresAreRetried(t *testing.T) {
	each(t, func(b *bank) {
		b.must(b.book(background, func(_ *txcoord.Tx, pg, my *txcoord.Conn) (err error) {
			switch b.calls {
			case 1:
				_, err = pg.ExecContext(background, conflict)
			case 2:
				_, err = my.ExecContext(background, "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213")
			case 3:
				const kill = "SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)"
				err = pg.QueryRowContext(background, kill).Scan()
			case 4:
				var session int
				b.must(my.QueryRowContext(background, "SELECT connection_id()").Scan(&session))
				b.exec(myAdmin, fmt.Sprint("KILL ", session))
			}
			return err
		}))
		if b.calls < 5 {
			b.Fatalf("committed after %d calls", b.calls)
		}
		b.expect(1)
		b.expectError(b.book(background, failWith(io.EOF)), io.EOF) // The program's own error is no lost connection.
	})
}

// No server sees this deadlock. An agent ends the victim's session, as it does after a time-out.
func TestTheVictimOfADeadlockAcrossDatabasesIsRetried(t *testing.T) {
	const update = "UPDATE acct SET bal = bal WHERE id = 8"
	one, other := newBank(t, "postgres"), newBank(t, "pgx")
	var firstLocks sync.WaitGroup
	firstLocks.Add(2)
	done := make(chan error, 2)
	lockBoth := func(b *bank) {
		var once sync.Once
		defer once.Do(firstLocks.Done)
		done <- b.book(background, func(_ *txcoord.Tx, first, second *txcoord.Conn) error {
			if b == other {
				first, second = second, first
			}
			first.ExecContext(background, update)
			once.Do(firstLocks.Done)
			firstLocks.Wait()
			_, err := second.ExecContext(background, update)
			return err
		})
	}
	go lockBoth(one)
	go lockBoth(other)
	one.must(<-done)
	one.must(<-done)
	if one.calls+other.calls < 3 {
		t.Fatal("there was no victim")
	}
	one.expect(1)
	other.expect(1)
}

func TestTheTenthAttemptIsTheLast(t *testing.T) {
	b := newBank(t, "postgres")
	err := b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
		_, err := pg.ExecContext(background, conflict)
		return err
	})
	var server *pq.Error
	if !errors.As(err, &server) || server.Code != "40001" || b.calls != 10 {
		t.Fatalf("%v after %d calls", err, b.calls)
	}
	b.expect(0)
}

// After a restart of the server, all idle connections of a pool are dead.
func TestDeadConnectionsDoNotUseUpTheAttempts(t *testing.T) {
	each(t, func(b *bank) {
		const size = 12
		b.pg.SetMaxOpenConns(size)
		b.pg.SetMaxIdleConns(size)
		var conns [size]*sql.Conn
		for i := range conns {
			var err error
			conns[i], err = b.pg.Conn(background)
			b.must(err)
		}
		b.exec(pgAdmin, "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'app'")
		for _, conn := range conns {
			conn.Close()
		}
		b.must(b.book(background, nil))
	})
}

func TestAQueryMayHaveAContextOfItsOwn(t *testing.T) {
	each(t, func(b *bank) {
		b.must(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) (err error) {
			for i := 0; i < 200 && err == nil; i++ {
				ctx, cancel := context.WithCancel(background)
				err = pg.QueryRowContext(ctx, "SELECT 1").Scan(new(int))
				cancel()
			}
			return err
		}))
		b.expect(1)
	})
}

func TestACancelledStatementGivesTheErrorOfTheContext(t *testing.T) {
	each(t, func(b *bank) {
		ctx, cancel := context.WithCancel(background)
		defer cancel()
		done := make(chan error)
		go func() {
			done <- b.book(ctx, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
				_, err := pg.ExecContext(ctx, "SELECT pg_sleep(600)")
				return err
			})
		}()
		b.await("the statement runs", func() bool { return b.sessions("wait_event = 'PgSleep'") > 0 })
		cancel()
		b.expectError(<-done, context.Canceled)
		b.expect(0)
		b.await("the statement has ended", func() bool { return b.sessions("wait_event = 'PgSleep'") == 0 })
	})
}

func TestRunWaitsUntilTheAgentHasCommittedInMariaDB(t *testing.T) {
	b := newBank(t, "postgres")
	var session int
	b.onStep(commits, func() error {
		myAdmin.Exec(fmt.Sprint("KILL ", session)) // On a slow machine the agent may have been first.
		return nil
	}, forward)
	b.must(b.book(background, func(_ *txcoord.Tx, _, my *txcoord.Conn) error {
		return my.QueryRowContext(background, "SELECT connection_id()").Scan(&session)
	}))
	if b.number(myAdmin, b.count()) != 1 {
		t.Fatal("Run has returned before MariaDB shows the order")
	}
}

func toOtherTxgate(r *http.Request) (*http.Response, error) {
	r.URL.Host = strings.TrimPrefix(os.Getenv("OTHER_TXGATE"), "http://")
	r.Host = r.URL.Host
	return forward(r)
}

// Another txgate knows only the decision, as one that has restarted. The absent standby holds up COMMIT PREPARED.
func TestRunWaitsForPostgreSQLIfTxgateTellsOnlyTheDecision(t *testing.T) {
	b := newBank(t, "postgres")
	defer b.requireStandby(false)
	done := make(chan error, 1)
	b.await("the decision comes before the agent misses the standby", func() bool {
		isDecided := make(chan bool, 1)
		var route roundTripper
		b.onStep(prepares, keepAnswer, func(r *http.Request) (*http.Response, error) {
			if route != nil {
				return route(r)
			}
			b.requireStandby(true)
			_, text, _ := peek(r)
			route = forward
			if strings.Contains(text, commits) {
				route = toOtherTxgate
			}
			isDecided <- strings.Contains(text, commits)
			return nil, errLost
		})
		go func() { done <- b.book(background, nil) }()
		if <-isDecided {
			return true
		}

		// The agent has noticed the setting first, and so the coordinator waits for the standby before it decides.
		b.requireStandby(false)
		b.must(<-done)
		b.expect(1)
		return false
	})
	b.await("Run asks PostgreSQL", func() bool {
		if len(done) > 0 {
			t.Fatalf("Run has returned %v, and PostgreSQL shows %d orders", <-done, b.number(pgAdmin, b.count()))
		}
		return b.sessions("query ~ 'pg_prepared_xacts'") > 0
	})
	b.requireStandby(false)
	b.must(<-done)
	b.expect(1)
}

// The driver cancels the prepare at the time-out. PostgreSQL then succeeds, with a warning that Go cannot see.
func TestACancelledWaitForTheStandbyIsNoVote(t *testing.T) {
	each(t, func(b *bank) {
		defer b.requireStandby(false)
		b.Timeout, b.Recorded = 3*time.Second, true
		isRequired := false
		b.onStep(prepares, func() error { b.requireStandby(true); isRequired = true; return nil }, forward)
		var err error
		b.await("the prepare begins in time", func() bool { err = b.book(background, nil); return isRequired })
		b.requireStandby(false)
		committed, unknown := err == nil, new(txcoord.UnknownError)
		if errors.As(err, &unknown) {
			b.Timeout = time.Minute
			committed, err = b.Resolve(background, unknown.ID)
			b.must(err)
		}
		if committed {
			b.Fatal("it is committed, although the standby lacks the branch")
		}
		b.expect(0)
	})
}

func TestEachAnswerMayBeLost(t *testing.T) {
	each(t, func(b *bank) {
		var seen sync.Map
		b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			body, _ := r.GetBody()
			text, _ := io.ReadAll(body)
			if _, isRepeated := seen.LoadOrStore(r.URL.Path+string(text), true); isRepeated {
				return forward(r)
			}
			return lose(r)
		})}
		before := b.sessionIDs()
		b.expectError(b.book(background, failWith(errProgram)), errProgram)
		b.expect(0)
		b.expectError(b.book(background, nil), nil)
		b.expect(1)
		if b.sessionIDs() != before {
			b.Error("a connection was replaced")
		}
	})
}

func TestACancellationDuringTheCommitDoesNotHideTheOutcome(t *testing.T) {
	b := newBank(t, "postgres")
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	b.onStep(commits, func() error { cancel(); return errLost }, forward)
	b.must(b.book(ctx, nil))
	b.expect(1)
}

func (b *bank) expectUnknownThenCommitted(err error) {
	b.Helper()
	var unknown *txcoord.UnknownError
	if !errors.As(err, &unknown) || errors.Is(err, context.DeadlineExceeded) {
		b.Fatalf("after %d calls: %v", b.calls, err)
	}
	if b.calls != 1 {
		b.Fatalf("an unknown outcome was retried: %d calls", b.calls)
	}
	b.HTTP, b.Timeout = nil, time.Minute
	if committed, err := b.Resolve(background, unknown.ID); !committed {
		b.Fatal("not committed: ", err)
	}
	b.await("the agents have committed", func() bool {
		return b.number(myAdmin, b.count()) > 0 && b.number(pgAdmin, b.count()) > 0
	})
	b.expect(1)
}

func TestARefusalAfterALostCommitIsUnknown(t *testing.T) {
	b := newBank(t, "postgres")
	b.onStep(commits, loseAnswer, func(r *http.Request) (*http.Response, error) {
		r.Header.Set("Authorization", "Bearer revoked")
		return forward(r)
	})
	b.expectUnknownThenCommitted(b.book(background, nil))
}

func TestResolveDoesNotGuess(t *testing.T) {
	b := newBank(t, "postgres")
	var unknown *txcoord.UnknownError
	if _, err := b.Resolve(background, "txc-0123456789abcdef.1.1p"); !errors.As(err, &unknown) {
		t.Fatal("the transaction of another cluster: ", err)
	}
}

// The remaining tests wait for time-outs, so they run at the same time.

func TestACommitWithoutAnAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	b := newBank(t, "postgres")
	b.Timeout = 12 * time.Second
	b.onStep(commits, loseAnswer, lose)
	b.expectUnknownThenCommitted(b.book(background, nil))
}

func TestALongStatementKeepsItsTransaction(t *testing.T) {
	t.Parallel()
	b := newBank(t, "postgres")
	b.must(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
		if b.calls > 1 {
			return errors.New("the first attempt was rolled back")
		}
		_, err := pg.ExecContext(background, "SELECT pg_sleep(13)") // txgate notices silence within 12 s.
		return err
	}))
	b.expect(1)
}

// The time-out ends the session, so the driver reports a lost connection, which is otherwise retried.
func TestWorkThatExceedsTheTimeOutRunsOnce(t *testing.T) {
	t.Parallel()
	each(t, func(b *bank) {
		b.Timeout = time.Second
		var err error
		runs := 0
		b.await("the work begins within its time-out", func() bool {
			err = b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
				runs++
				_, err := pg.ExecContext(background, "SELECT pg_sleep(600)")
				return err
			})
			return runs > 0
		})
		if err == nil || runs != 1 {
			b.Fatalf("%v after %d runs", err, runs)
		}
		b.expect(0)
	})
}

func TestTheTimeOutEndsAWaitForALock(t *testing.T) {
	t.Parallel()
	b := newBank(t, "postgres")
	const update = "UPDATE acct SET bal = bal WHERE id = 7"
	holder, err := pgAdmin.Begin()
	b.must(err)
	defer holder.Rollback()
	_, err = holder.Exec(update)
	b.must(err)
	b.Timeout = 10 * time.Second
	work := func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
		_, err := pg.ExecContext(background, update)
		holder.Rollback()
		return err
	}
	if err = b.book(background, work); !errors.Is(err, context.DeadlineExceeded) || b.calls != 1 {
		t.Fatalf("%v after %d calls", err, b.calls)
	}
	b.expect(0)
	b.must(b.book(background, work))
	b.expect(1)
}
