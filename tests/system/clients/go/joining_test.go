// SPDX-License-Identifier: Apache-2.0

// Pools that join by the context, through database/sql.
package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lib/pq"

	"txcoord"
)

var alone = txcoord.Alone(background)

// A joined is a joining pool with one real connection, so that a second one would show as a wait.
type joined struct {
	*bank
	rm          string
	db, admin   *sql.DB
	real        *sql.DB
	placeholder string
}

func newJoined(t *testing.T, driver string) *joined {
	b := newBank(t, strings.Replace(driver, "mysql", "pgx", 1))
	j := &joined{bank: b, rm: "bank_pg", real: b.pg, admin: pgAdmin, placeholder: "$1"}
	if driver == "mysql" {
		j.rm, j.real, j.admin, j.placeholder = "bank_my", b.my, myAdmin, "?"
	}
	j.db = txcoord.Joining(j.rm, j.real)
	t.Cleanup(func() { j.db.Close() })
	return j
}

func eachJoined(t *testing.T, test func(j *joined)) {
	for _, driver := range []string{"postgres", "pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) { test(newJoined(t, driver)) })
	}
}

func (j *joined) insert() string { return fmt.Sprintf("INSERT INTO booked VALUES (%d)", j.order) }

func (j *joined) write(ctx context.Context) error {
	_, err := j.db.ExecContext(ctx, "INSERT INTO booked VALUES ("+j.placeholder+")", j.order)
	return err
}

func (j *joined) read(ctx context.Context) (n int) {
	j.Helper()
	j.must(j.db.QueryRowContext(ctx, j.count()).Scan(&n))
	return n
}

// leaves checks the number of rows, and that the real connection is back and can write.
func (j *joined) leaves(rows int) {
	j.Helper()
	if n := j.number(j.admin, j.count()); n != rows {
		j.Fatalf("%d rows are left, and not %d", n, rows)
	}
	j.order = lastOrder.Add(1)
	j.expect(0)
}

// writes runs work twice. It must leave nothing after a rollback, and so many rows after a commit.
func (j *joined) writes(rows int, work func(ctx context.Context) error) {
	j.Helper()
	givesUp := func(ctx context.Context) error { j.must(work(ctx)); return errProgram }
	if err := j.Atomic(background, givesUp); err != errProgram {
		j.Fatal(err)
	}
	j.leaves(0)
	j.must(j.Atomic(background, work))
	j.leaves(rows)
}

func (j *joined) isRefused(err error, remedy string) {
	j.Helper()
	if !errors.Is(err, txcoord.ErrRefused) || !strings.Contains(err.Error(), remedy) {
		j.Fatalf("expected a refusal with %q, but got %v", remedy, err)
	}
}

// ways has the ways in which a program can write one row.
func (j *joined) ways() map[string]func(ctx context.Context) error {
	prepared, err := j.db.Prepare("INSERT INTO booked VALUES (" + j.placeholder + ")")
	j.must(err)
	inTx := func(begin func(context.Context) (*sql.Tx, error),
		work func(context.Context, *sql.Tx) (sql.Result, error)) func(context.Context) error {
		return func(ctx context.Context) error {
			tx, err := begin(ctx)
			j.must(err)
			defer tx.Rollback()
			if _, err = work(ctx, tx); err != nil {
				return err
			}
			return tx.Commit()
		}
	}
	beginTx := func(ctx context.Context) (*sql.Tx, error) { return j.db.BeginTx(ctx, nil) }
	return map[string]func(context.Context) error{
		"exec": j.write,
		"query": func(ctx context.Context) error {
			return j.db.QueryRowContext(ctx, "/* first */ "+j.insert()+" RETURNING n").Scan(new(int))
		},
		"prepared": func(ctx context.Context) error { _, err := prepared.ExecContext(ctx, j.order); return err },
		"BeginTx": inTx(beginTx, func(_ context.Context, tx *sql.Tx) (sql.Result, error) {
			return tx.Exec(j.insert())
		}),
		"Tx.Stmt": inTx(beginTx, func(_ context.Context, tx *sql.Tx) (sql.Result, error) {
			return tx.Stmt(prepared).Exec(j.order)
		}),
		"Begin": inTx(func(context.Context) (*sql.Tx, error) { return j.db.Begin() },
			func(ctx context.Context, tx *sql.Tx) (sql.Result, error) { return tx.ExecContext(ctx, j.insert()) }),
		"a Conn that was taken alone": func(ctx context.Context) error {
			conn, err := j.db.Conn(alone)
			j.must(err)
			defer conn.Close()
			_, err = conn.ExecContext(ctx, j.insert())
			return err
		},
	}
}

func TestAJoiningPoolFollowsTheContext(t *testing.T) {
	eachJoined(t, func(j *joined) {
		var ended context.Context
		j.must(j.Atomic(background, func(ctx context.Context) error { ended = context.WithoutCancel(ctx); return nil }))
		for name, write := range j.ways() {
			j.Log(name)
			j.writes(1, write)
			j.must(write(alone))
			j.leaves(1)
			j.isRefused(write(background), "txcoord.Alone")
			j.isRefused(write(ended), "has ended")
			if j.read(background) != 0 || j.read(ended) != 0 {
				j.Fatal("a refused write is visible")
			}
			j.leaves(0)
		}
	})
}

func TestTheDatabaseTellsWhatAWriteIs(t *testing.T) {
	eachJoined(t, func(j *joined) {
		writes := []string{"WITH w AS (" + j.insert() + " RETURNING n) SELECT * FROM w", "COMMIT; " + j.insert(),
			"DO $$BEGIN " + j.insert() + "; END$$"}
		if j.rm == "bank_my" {
			writes = []string{"BEGIN NOT ATOMIC COMMIT; " + j.insert() + "; END", "CREATE TABLE stray (n int)"}
			j.db = txcoord.Joining(j.rm, open("mysql", "MYSQL_ADMIN_DSN"))
		}
		for _, text := range writes {
			_, err := j.db.Exec(text)
			j.isRefused(err, "txcoord.Alone")
		}
		j.leaves(0)
	})
}

func TestAReadOnlyStatementLeavesNothingInPgBouncer(t *testing.T) {
	eachPooled(t, func(b *bank) {
		b.pg.SetMaxOpenConns(1)
		j := &joined{bank: b, db: txcoord.Joining("bank_pg", b.pg), admin: pgAdmin, placeholder: "$1"}
		j.isRefused(j.write(background), "txcoord.Alone")
		j.writes(1, j.write)
	})
}

func TestAPoolThatOnlyReadsStaysSo(t *testing.T) {
	j := newJoined(t, "mysql")
	real, _ := sql.Open("mysql", os.Getenv("MYSQL_DSN")+"?tx_read_only=1")
	j.db = txcoord.Joining(j.rm, real)
	if j.read(background); j.write(alone) == nil {
		j.Fatal("the pool has written")
	}
}

func TestARequestWithoutATicketCommitsByItself(t *testing.T) {
	j := newJoined(t, "pgx")
	j.MayJoin(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		j.must(j.write(r.Context()))
		j.must(j.Atomic(r.Context(), j.write))
		j.isRefused(j.Client.Run(r.Context(), func(*txcoord.Tx) error { return j.write(r.Context()) }), "Tx.Context")
		db, _ := txcoord.DB(r.Context(), j.rm, j.db)
		j.exec(db, j.insert())
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	j.leaves(3)
}

func TestGoroutinesShareABranch(t *testing.T) {
	eachJoined(t, func(j *joined) {
		j.db.SetMaxOpenConns(1)
		for _, work := range []func(context.Context) error{j.write, func(ctx context.Context) error {
			undone, err := j.db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			undone.Exec(j.insert())
			return errors.Join(undone.Rollback(), j.ways()["BeginTx"](ctx))
		}} {
			j.writes(8, func(ctx context.Context) error {
				var group sync.WaitGroup
				failures := make([]error, 8)
				for i := range failures {
					group.Go(func() {
						failures[i] = errors.Join(work(ctx), j.db.QueryRowContext(ctx, j.count()).Scan(new(int)))
					})
				}
				group.Wait()
				return errors.Join(failures...)
			})
		}
	})
}

func TestAStatementCanRunWhileRowsAreOpen(t *testing.T) {
	eachJoined(t, func(j *joined) {
		j.writes(3, func(ctx context.Context) error {
			rows, err := j.db.QueryContext(ctx, "SELECT id, NULL FROM acct WHERE id IN (1, 2, 3) ORDER BY id")
			j.must(err)
			defer rows.Close()
			for want := 1; rows.Next(); want++ {
				var id sql.RawBytes
				var nothing *string
				j.must(errors.Join(rows.Scan(&id, &nothing), j.write(ctx)))
				if string(id) != fmt.Sprint(want) || nothing != nil {
					j.Fatalf("row %d has %q", want, id)
				}
			}
			return rows.Err()
		})
	})
}

func TestRowsKeepTheirFurtherResults(t *testing.T) {
	j := newJoined(t, "mysql")
	j.writes(1, func(ctx context.Context) error {
		rows, err := j.db.QueryContext(ctx, "CALL two_results()")
		j.must(errors.Join(err, j.write(ctx)))
		defer rows.Close()
		var a, b, c int
		if !rows.Next() || rows.Scan(&a) != nil || rows.Next() || !rows.NextResultSet() || !rows.Next() ||
			rows.Scan(&b, &c) != nil || a != 1 || b != 2 || c != 3 {
			j.Fatal(a, b, c, rows.Err())
		}
		return nil
	})
}

func TestPgxStillScansIntoSlicesAndStructs(t *testing.T) {
	j := newJoined(t, "pgx")
	j.writes(2, func(ctx context.Context) error {
		rows, err := j.db.QueryContext(ctx, `SELECT ARRAY[1, 2], '{"A": 3}'::jsonb FROM generate_series(1, 2)`)
		j.must(err)
		for rows.Next() {
			var list []int
			var object struct{ A int }
			j.must(errors.Join(rows.Scan(&list, &object), j.write(ctx)))
			if !slices.Equal(list, []int{1, 2}) || object.A != 3 {
				j.Fatal(list, object)
			}
		}
		return rows.Err()
	})
}

func TestAStatementIsPreparedForALoop(t *testing.T) {
	eachJoined(t, func(j *joined) {
		text, isCopy := "INSERT INTO booked VALUES ("+j.placeholder+")", false
		if _, isCopy = j.db.Driver().(*pq.Driver); isCopy {
			text = "COPY booked FROM STDIN"
		}
		load := func(ctx context.Context) error {
			tx, err := j.db.BeginTx(ctx, nil)
			j.must(err)
			stmt, err := tx.Prepare(text)
			for i := 0; i < 3 && err == nil; i++ {
				_, err = stmt.Exec(j.order)
			}
			if isCopy && err == nil {
				_, err = stmt.Exec()
			}
			return errors.Join(err, stmt.Close(), tx.Commit())
		}
		j.writes(3, load)
		j.must(load(alone))
		j.leaves(3)
	})
}

func TestARollbackNeverUndoesTheWriteOfOtherCode(t *testing.T) {
	eachJoined(t, func(j *joined) {
		beside := func(other func(context.Context) error, end func(*sql.Tx) error) func(context.Context) error {
			return func(ctx context.Context) error {
				tx, err := j.db.BeginTx(ctx, nil)
				j.must(err)
				tx.Exec(j.insert())
				j.must(other(ctx))
				end(tx)
				return nil
			}
		}
		j.writes(0, beside(func(ctx context.Context) error { j.read(ctx); return nil }, (*sql.Tx).Rollback))
		j.writes(2, beside(j.write, (*sql.Tx).Commit))
		for _, way := range []string{"exec", "query", "BeginTx"} {
			j.isRefused(j.Atomic(background, beside(j.ways()[way], (*sql.Tx).Rollback)), "other code")
			j.leaves(0)
		}
	})
}

func TestAStatementThatStillRunsStopsTheCommit(t *testing.T) {
	j := newJoined(t, "pgx")
	lock, err := pgAdmin.Begin()
	j.must(err)
	defer lock.Rollback()
	_, err = lock.Exec("SELECT pg_advisory_xact_lock($1)", j.order)
	j.must(err)

	j.isRefused(j.Atomic(background, func(ctx context.Context) error {
		go j.db.ExecContext(ctx, fmt.Sprintf("SET lock_timeout = '1s'; SELECT pg_advisory_xact_lock(%d)", j.order))
		j.await("the statement waits", func() bool { return j.sessions("wait_event = 'advisory'") > 0 })
		return nil
	}), "wait for it")
}

func TestAJoiningPoolAlsoServesConnAndDB(t *testing.T) {
	eachJoined(t, func(j *joined) {
		j.must(j.Client.Run(background, func(tx *txcoord.Tx) error {
			conn, err := tx.Conn(background, j.rm, j.db)
			j.must(err)
			db, err := tx.DB(background, j.rm, j.db)
			j.must(err)
			j.exec(db, j.insert())
			return errors.Join(execute(conn, j.insert()), j.write(tx.Context(background)))
		}))
		j.leaves(3)
	})
}

func TestAJoiningPoolSurvivesTheLossOfItsIdleConnections(t *testing.T) {
	j := newJoined(t, "postgres")
	real, _ := sql.Open("postgres", os.Getenv("PG_DSN")+" application_name=idle_joined")
	real.SetMaxIdleConns(6)
	j.db = txcoord.Joining(j.rm, real)
	var conns []*sql.Conn
	for range 6 {
		conn, err := real.Conn(background)
		j.must(err)
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		conn.Close()
	}
	j.exec(pgAdmin, "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity "+
		"WHERE application_name = 'idle_joined'")
	j.read(background)
}

// sharesThePool runs more transactions than the pool has connections. Each also needs a connection outside of itself.
func (j *joined) sharesThePool(connections int, write, read func(context.Context) error) {
	j.Helper()
	outside := func(ctx context.Context, work func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second) // only for a failing test
		defer cancel()
		return work(ctx)
	}
	work := func(ctx context.Context) error {
		if err := errors.Join(write(ctx), outside(background, read)); err != nil {
			return err
		}
		return outside(txcoord.Alone(ctx), write)
	}
	if connections == 1 {
		j.Timeout = time.Second
		err := j.Atomic(background, work)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "a second connection") {
			j.Fatal(err)
		}
		return
	}

	failures := make([]error, 4*connections)
	var group sync.WaitGroup
	for i := range failures {
		group.Go(func() { failures[i] = j.Atomic(background, work) })
	}
	group.Wait()
	j.must(errors.Join(failures...))
	j.must(j.Atomic(background, func(ctx context.Context) error {
		return errors.Join(write(ctx), j.Atomic(txcoord.Alone(ctx), write))
	}))
	if n := j.number(j.admin, j.count()); n != 2*len(failures)+2 {
		j.Fatalf("%d rows are left", n)
	}
}

func TestTransactionsLeaveAConnectionForOtherStatements(t *testing.T) {
	eachJoined(t, func(j *joined) {
		for _, connections := range []int{2, 1} {
			j.real.SetMaxOpenConns(connections)
			j.sharesThePool(connections, j.write, func(ctx context.Context) error {
				return j.db.QueryRowContext(ctx, "SELECT 1").Scan(new(int))
			})
		}
	})
}

// keepsLocalApart takes a function that begins a transaction, and returns its functions to write and to commit.
func (j *joined) keepsLocalApart(begin func(context.Context) (write, commit func(context.Context) error)) {
	j.Helper()
	write, commit := begin(alone)
	j.isRefused(j.Atomic(background, func(ctx context.Context) error { write(ctx); return nil }), "begin it inside")
	j.must(commit(alone))
	j.leaves(0)

	err := j.Atomic(background, func(ctx context.Context) error {
		write, commit := begin(txcoord.Alone(ctx))
		j.must(errors.Join(write(ctx), commit(ctx)))
		return errProgram
	})
	if err != errProgram {
		j.Fatal(err)
	}
	j.leaves(1)
}

func TestAnOlderLocalTransactionTakesNoStatementOfAGlobalOne(t *testing.T) {
	eachJoined(t, func(j *joined) {
		j.keepsLocalApart(func(ctx context.Context) (write, commit func(context.Context) error) {
			tx, err := j.db.BeginTx(ctx, nil)
			j.must(err)
			return func(ctx context.Context) error { _, err := tx.ExecContext(ctx, j.insert()); return err },
				func(context.Context) error { return tx.Commit() }
		})
	})
}
