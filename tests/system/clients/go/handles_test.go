// SPDX-License-Identifier: Apache-2.0

// What only Go's libraries can do to a shared connection. ../pools has the cases of all languages.
package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/lib/pq"
	"gorm.io/gorm"

	"txcoord"
	"txcoord/txgorm"
)

// gormWays has the ways to get a session of GORM in a transaction.
func (j *joined) gormWays() []func(context.Context) *gorm.DB {
	plain, preparing := j.gorm(false), j.gorm(true)
	return []func(context.Context) *gorm.DB{plain.WithContext, preparing.WithContext,
		func(ctx context.Context) *gorm.DB {
			db, err := txgorm.DB(ctx, txcoord.RouteOf(ctx).Tx, j.rm, plain)
			j.must(err)
			return db
		}}
}

func TestANestedRollbackOfGormDoesNotLoseAHelpersRow(t *testing.T) {
	eachJoined(t, func(j *joined) {
		create := func(db *gorm.DB) error { return db.Create(&booking{j.order}).Error }
		for _, open := range j.gormWays() {
			checkout := func(couponError error) func(context.Context) error {
				return func(ctx context.Context) error {
					pool := open(ctx)
					pool.Transaction(func(outer *gorm.DB) error {
						j.must(create(outer)) // the order
						outer.Transaction(func(inner *gorm.DB) error {
							j.must(errors.Join(create(inner), create(pool))) // the coupon, and the payment
							return couponError
						})
						return nil
					})
					return nil
				}
			}
			j.isRefused(j.Atomic(background, checkout(errProgram)), "other code")
			j.leaves(0)
			j.must(j.Atomic(background, checkout(nil)))
			j.leaves(3)
		}
	})
}

func TestARollbackDoesNotLoseAWriteOnTheBranchItself(t *testing.T) {
	eachJoined(t, func(j *joined) {
		for direct, remedy := range map[string]string{"INSERT": "other code", "ROLLBACK": "end that first"} {
			j.isRefused(j.Client.Run(background, func(tx *txcoord.Tx) error {
				conn, err := tx.Conn(background, j.rm, j.db)
				j.must(err)
				local, err := j.db.BeginTx(tx.Context(background), nil)
				j.must(errors.Join(err, execute(conn, "SAVEPOINT a"), execute(local, j.insert())))
				execute(conn, map[string]string{"INSERT": j.insert(), "ROLLBACK": "ROLLBACK TO a"}[direct])
				local.Rollback()
				return nil
			}), remedy)
			j.leaves(0)
		}
	})
}

func TestTheEndOfAContextRollsBackOnlyItsOwnTransaction(t *testing.T) {
	eachJoined(t, func(j *joined) {
		j.writes(1, func(ctx context.Context) error {
			short, cancel := context.WithCancel(ctx)
			local, err := j.db.BeginTx(short, nil)
			j.must(errors.Join(err, execute(local, j.insert())))
			cancel()
			execute(local, j.insert()) // database/sql may not have seen the end yet.
			return j.write(ctx)
		})
	})
}

func TestSavepointsAmongOtherStatements(t *testing.T) {
	j := newJoined(t, "pgx")
	j.writes(2, func(ctx context.Context) error {
		j.db.ExecContext(ctx, j.insert()+"; SAVEPOINT a; "+j.insert()+"; SELECT 1 / 0")
		_, err := j.db.ExecContext(ctx, `ROLLBACK TO"a"; `+j.insert()+"; RELEASE a")
		return err
	})

	pool := j.pgxPool(1)
	j.writes(1, func(ctx context.Context) error {
		batch := new(pgx.Batch)
		for _, text := range []string{j.insert(), "SAVEPOINT a", j.insert()} {
			batch.Queue(text)
		}
		j.must(pool.SendBatch(ctx, batch).Close())
		_, err := pool.Exec(ctx, "ROLLBACK TO a")
		return err
	})
}

func TestTheCommitOfAFailedTransactionGivesTheErrorOfItsDriver(t *testing.T) {
	for name, want := range map[string]error{"pgx": pgx.ErrTxCommitRollback, "postgres": pq.ErrInFailedTransaction} {
		j := newJoined(t, name)
		j.writes(1, func(ctx context.Context) error {
			local, err := j.db.BeginTx(ctx, nil)
			j.must(errors.Join(err, execute(local, j.insert())))
			execute(local, duplicate)
			if err = local.Commit(); !errors.Is(err, want) {
				j.Error(err)
			}
			return j.write(ctx)
		})
	}
}

func TestASwallowedConflictIsRetried(t *testing.T) {
	j := newJoined(t, "pgx")
	for _, inLocal := range []bool{false, true} {
		tries := 0
		j.must(j.Atomic(background, func(ctx context.Context) error {
			if tries++; tries == 1 && inLocal {
				local, _ := j.db.BeginTx(ctx, nil)
				execute(local, conflict)
				local.Rollback()
			} else if tries == 1 {
				j.db.ExecContext(ctx, conflict)
			}
			j.write(ctx)
			return nil
		}))
		j.leaves(1)
	}
}

// The drivers close their connection to cancel a statement. A plain pool has other ones.
func TestWorkAfterACancelledStatementIsRefusedOnce(t *testing.T) {
	for name, sleep := range map[string]string{"pgx": "SELECT pg_sleep(60)", "mysql": "SELECT sleep(60)"} {
		j := newJoined(t, name)
		j.isRefused(j.Atomic(background, func(ctx context.Context) error {
			j.calls++
			j.read(ctx)
			short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			defer cancel()
			if _, err := j.db.ExecContext(short, sleep); err != nil {
				j.write(ctx)
			}
			return nil
		}), "can only roll back")
		if j.calls != 1 {
			t.Error(j.calls, " calls")
		}
	}
}

func TestALevelOfPgxIsCheckedInEachSpelling(t *testing.T) {
	j := newJoined(t, "pgx")
	pool := j.pgxPool(1)
	for level, words := range map[pgx.TxIsoLevel]string{"SERIALIZABLE": "Client.Isolation", "a": "no isolation level"} {
		j.expectWords(j.Atomic(background, func(ctx context.Context) error {
			_, err := pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: level})
			return err
		}), words)
	}
}

func TestALockOfAnotherHandleIsNotIgnored(t *testing.T) {
	eachJoined(t, func(j *joined) {
		j.isRefused(j.Atomic(background, func(ctx context.Context) error {
			local, err := j.db.BeginTx(ctx, nil)
			j.must(errors.Join(err, execute(local, "SELECT bal FROM acct WHERE id = 9 FOR UPDATE"), j.write(ctx)))
			j.db.ExecContext(ctx, "UPDATE acct SET bal = bal WHERE id = 9")
			local.Commit()
			return nil
		}), "has locked rows of acct")
		j.leaves(0)
	})
}

func TestRowsInMemoryKeepTheRowsBeforeTheirError(t *testing.T) {
	const failsLate = "SELECT 1 / (3 - n) FROM generate_series(1, 3) n"
	j := newJoined(t, "pgx")
	pool := j.pgxPool(1)
	count := func(rows interface{ Next() bool }) (n int) {
		for ; rows.Next(); n++ {
		}
		return n
	}
	j.must(j.Atomic(background, func(ctx context.Context) error {
		local, _ := j.db.BeginTx(ctx, nil)
		defer local.Rollback()
		rows, err := local.Query(failsLate)
		j.must(err)
		if execute(local, "SELECT 1"); count(rows) != 2 || rows.Err() == nil {
			j.Error(rows.Err())
		}
		return nil
	}))
	j.must(j.Atomic(background, func(ctx context.Context) error {
		local, _ := pool.Begin(ctx)
		defer local.Rollback(ctx)
		if rows, err := local.Query(ctx, failsLate); err != nil || count(rows) != 2 || rows.Err() == nil {
			j.Error(err, rows.Err())
		}
		return nil
	}))
}

// --- the state of the session

func TestADiscardedConnectionIsClosedOutsideOfTransactionsToo(t *testing.T) {
	j := newJoined(t, "pgx")
	pid := func() (n int) {
		j.must(j.db.QueryRowContext(alone, "SELECT pg_backend_pid()").Scan(&n))
		return n
	}
	before := pid()
	conn, err := j.db.Conn(alone)
	j.must(errors.Join(err, conn.PingContext(alone)))
	if conn.Raw(func(any) error { return driver.ErrBadConn }); pid() == before {
		j.Error("the session is still in the pool")
	}
}

func TestAConnTakesNoSettingIntoATransactionOrOutOfOne(t *testing.T) {
	j := newJoined(t, "pgx")
	j.real.SetMaxOpenConns(3)
	for _, setsInside := range []bool{false, true} {
		conn, err := j.db.Conn(alone)
		j.must(err)
		exec := func(text string) func(context.Context) error {
			return func(ctx context.Context) error { _, err := conn.ExecContext(ctx, text); return err }
		}
		if set := exec("SET TimeZone = 'Etc/GMT-1'"); setsInside {
			j.must(j.Atomic(background, set))
			j.isRefused(exec(j.insert())(alone), "take a new Conn")
		} else {
			j.must(set(alone))
			j.isRefused(j.Atomic(background, exec(j.insert())), "take a new Conn")
		}
		conn.Raw(func(any) error { return driver.ErrBadConn })
		j.leaves(0)
	}
}

func TestATenantOfATransactionEndsWithIt(t *testing.T) {
	j := newJoined(t, "pgx")
	pool := j.pgxPool(1)
	j.must(j.Atomic(background, func(ctx context.Context) error {
		var inside, after string
		const tenant = "SELECT current_setting('app.tenant')"
		j.must(pgx.BeginFunc(ctx, pool, func(local pgx.Tx) error {
			_, err := local.Exec(ctx, "SELECT set_config($1, $2, true)", pgx.QueryExecModeExec, "app.tenant", `o'\`)
			return errors.Join(err, pool.QueryRow(ctx, tenant).Scan(&after), local.QueryRow(ctx, tenant).Scan(&inside))
		}))
		if inside != `o'\` || after != "" || pool.QueryRow(ctx, tenant).Scan(&after) != nil || after != "" {
			j.Errorf("%q, %q", inside, after)
		}
		return nil
	}))
}

func TestHandlesKeepTheirOwnSettingsOfMariaDB(t *testing.T) {
	j := newJoined(t, "mysql")
	const all = "SELECT concat_ws(' ', @@sql_mode, @@foreign_key_checks, @@long_query_time, @@collation_connection, " +
		"@@character_set_results, @@max_join_size)"
	j.must(j.Atomic(background, func(ctx context.Context) error {
		show := func(on interface {
			QueryRowContext(context.Context, string, ...any) *sql.Row
		}) (text string) {
			j.must(on.QueryRowContext(ctx, all).Scan(&text))
			return text
		}
		before := show(j.db)
		conn, _ := j.db.Conn(ctx)
		defer conn.Raw(func(any) error { return driver.ErrBadConn })
		_, err := conn.ExecContext(ctx, "SET sql_mode = 'ANSI', foreign_key_checks = OFF, long_query_time = 1.5, "+
			"NAMES latin1, character_set_results = NULL, max_join_size = 1000000, @own = 1")
		if own := show(conn); own == before || show(j.db) != before || show(conn) != own {
			j.Error(before, own)
		}
		return err
	}))
}

func TestAPoolWithReadOnlySessionsStaysSo(t *testing.T) {
	for _, name := range []string{"pgx", "postgres"} {
		j := newJoined(t, name)
		j.exec(j.real, "SET default_transaction_read_only = on")
		for range 3 {
			j.must(j.Atomic(background, func(ctx context.Context) error { j.read(ctx); return nil }))
			if j.read(background); j.write(alone) == nil || j.Atomic(background, j.write) == nil {
				j.Fatal("the pool has written")
			}
		}
	}
}

func TestACachedStatementFailsNoMoreOftenThanOnThePlainPool(t *testing.T) {
	j := newJoined(t, "pgx")
	pool, plain := j.pgxPool(1), open("pgx", "PG_DSN")
	defer plain.Close()
	j.exec(pgAdmin, "CREATE TABLE altered (a int); GRANT ALL ON altered TO app")
	defer j.exec(pgAdmin, "DROP TABLE altered")
	const query = "SELECT * FROM altered WHERE a = $1"
	ways := []func() error{
		func() error { _, err := plain.Exec(query, 1); return err },
		func() error {
			return j.Atomic(background, func(ctx context.Context) error {
				_, err := j.db.ExecContext(ctx, query, 1)
				return err
			})
		},
		func() error {
			return j.Atomic(background, func(ctx context.Context) error {
				_, err := pool.Exec(ctx, query, 1)
				return err
			})
		},
	}

	for _, way := range ways {
		j.must(way())
	}
	j.exec(pgAdmin, "ALTER TABLE altered ADD COLUMN b int")
	for _, way := range ways {
		way() // Run may try again by itself.
		j.must(way())
	}
}

// --- code of the program that holds the connection

func TestACopyOfLibPqSharesItsConnection(t *testing.T) {
	j := newJoined(t, "postgres")
	during := func(other func(context.Context, *sql.Tx)) func(context.Context) error {
		return func(ctx context.Context) error {
			local, _ := j.db.BeginTx(ctx, nil)
			stmt, _ := local.Prepare("COPY booked FROM STDIN")
			j.read(ctx)
			_, err := stmt.Exec(j.order)
			other(ctx, local)
			local.Rollback()
			return errors.Join(err, j.write(ctx))
		}
	}
	j.writes(1, during(func(context.Context, *sql.Tx) {}))
	j.isRefused(j.Atomic(background, during(func(ctx context.Context, _ *sql.Tx) { j.write(ctx) })), "a COPY holds")
	j.leaves(0)
}

// A source calls a function before each of its rows.
type source struct {
	pgx.CopyFromSource
	before func(row int)
	row    int
}

func (s *source) Next() bool {
	s.before(s.row)
	s.row++
	return s.CopyFromSource.Next()
}

type scannerFunc func() error

func (f scannerFunc) Scan(any) error { return f() }

type valuerFunc func() error

func (f valuerFunc) Value() (driver.Value, error) { return int64(1), f() }

func TestACallbackThatNeedsTheConnectionDoesNotHang(t *testing.T) {
	t.Parallel()
	j := newJoined(t, "pgx")
	pool := j.pgxPool(1)
	copyWith := func(before func(ctx context.Context, row int)) func(context.Context) error {
		return func(ctx context.Context) error {
			rows := &source{CopyFromSource: pgx.CopyFromRows(slices.Repeat([][]any{{j.order}}, 2))}
			rows.before = func(row int) { before(ctx, row) }
			pool.CopyFrom(ctx, pgx.Identifier{"booked"}, []string{"n"}, rows)
			return nil
		}
	}
	writeAt := func(at int) func(context.Context, int) {
		return func(ctx context.Context, row int) {
			if row == at {
				pool.Exec(ctx, j.insert())
			}
		}
	}
	j.writes(3, copyWith(writeAt(0)))
	j.isRefused(j.Atomic(background, copyWith(writeAt(1))), "stands still")
	j.isRefused(j.Atomic(background, func(ctx context.Context) error {
		j.db.QueryRowContext(ctx, "SELECT 1").Scan(scannerFunc(func() error { return j.write(ctx) }))
		return nil
	}), "stands still")

	// The function returns while its goroutine holds the connection.
	isHolding, goOn := make(chan bool), make(chan bool)
	j.isRefused(j.Atomic(background, func(ctx context.Context) error {
		go copyWith(func(_ context.Context, row int) {
			if row == 1 {
				isHolding <- true
				<-goOn
			}
		})(ctx)
		<-isHolding
		return nil
	}), "stands still")
	close(goOn)
	j.must(j.Atomic(background, pool.Ping))

	j.Timeout = 2 * time.Second
	err := j.Atomic(background, func(ctx context.Context) error {
		_, err := j.db.ExecContext(ctx, "SELECT $1::int", valuerFunc(func() error { return j.write(ctx) }))
		return err
	})
	if !errors.Is(err, context.DeadlineExceeded) {
		j.Error(err)
	}
	j.leaves(0)
}

func TestAStatementWithoutAContextCannotLiftItsReadOnlyMode(t *testing.T) {
	j := newJoined(t, "pgx")
	for _, lift := range []string{"SET TRANSACTION READ WRITE", "SET transaction_read_only = off"} {
		_, err := j.db.Exec(fmt.Sprint(lift, "; ", j.insert()))
		j.isRefused(err, "txcoord.Alone")
	}
	j.leaves(0)
}

func TestAStatementThatWouldCommitInMariaDBIsRefused(t *testing.T) {
	j := newJoined(t, "mysql")
	j.isRefused(j.Atomic(background, func(ctx context.Context) error {
		j.write(ctx)
		j.db.ExecContext(ctx, "TRUNCATE booked")
		return nil
	}), "txcoord.Alone")
	j.leaves(0)
}
