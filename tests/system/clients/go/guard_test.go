// SPDX-License-Identifier: Apache-2.0

// These tests are about statements that end a branch: the program's own ones, and the victims of a deadlock.
package tests

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"txcoord"
)

func (b *bank) insert() string { return fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order) }

func (b *bank) expectWords(err error, words string) {
	b.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		b.Fatalf("got %v, and wanted an error with %q", err, words)
	}
}

func TestAStrayEndIsRefusedAndNothingCommitsAfterIt(t *testing.T) {
	eachAlsoPooled(t, func(b *bank) {
		for _, stray := range [][2]string{
			{"COMMIT", "BEGIN; SELECT 1; COMMIT"},
			{"COMMIT", "close all;commit work;"},
			{"END", "END; BEGIN"},
			{"END", "CREATE PROCEDURE pg_temp.p() LANGUAGE sql BEGIN ATOMIC SELECT 1; END; END TRANSACTION"},
			{"ROLLBACK", "/* /* ; */ */ ROLLBACK -- TO a\n AND CHAIN"},
			{"ABORT", `SELECT 'a\', E'\''; ABORT; INSERT`},
			{"PREPARE TRANSACTION", "SELECT $a$ $$ $a$ AS a$b$; PREPARE TRANSACTION 'own'"},
		} {
			name, text := stray[0], stray[1]
			err := b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
				prepared, err := pg.Prepare(b.insert())
				b.must(err)
				b.expectWords(execute(pg, strings.Replace(text, "INSERT", b.insert(), 1)), name)
				_, err = prepared.Exec()
				b.expectWords(err, name)
				b.expectWords(pg.QueryRow(b.insert()).Err(), name)
				b.expectWords(execute(pg, conflict), name)
				return nil
			})
			b.expectWords(err, "own "+name)
			b.expectError(err, txcoord.ErrRefused)
			b.expect(0)
		}
	})
}

func TestATextThatOnlyLooksLikeAnEndCommits(t *testing.T) {
	each(t, func(b *bank) {
		for _, text := range []string{
			"SELECT '; COMMIT;', 'it''s; END;', E'\\'; END;', $$; END;$$, $a$ $$; END; $a$ AS \"; END;\" -- ; END",
			"SAVEPOINT chain; ROLLBACK TO chain; ROLLBACK WORK TO SAVEPOINT chain /* ; END; /* */ ; END; */",
			"DO $$BEGIN NULL; END$$; SELECT CASE WHEN true THEN 1 END;", "BEGIN", "CLOSE ALL",
			"PREPARE transaction AS SELECT 1; DEALLOCATE transaction",
			"SAVEPOINT a; CREATE FUNCTION pg_temp.f() RETURNS int BEGIN ATOMIC SELECT 1; END; ROLLBACK TO a",
		} {
			b.must(b.Client.Run(background, func(tx *txcoord.Tx) error {
				pg, err := tx.Conn(background, "bank_pg", b.pg)
				b.must(err)
				return execute(pg, text)
			}))
		}
	})
}

// loseGate drops each request from now on.
func (b *bank) loseGate() (lose func()) {
	isLost := make(chan struct{})
	b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		select {
		case <-isLost:
			return nil, errLost
		default:
			return forward(r)
		}
	})}
	return func() { close(isLost) }
}

func (b *bank) endSession(pid int) {
	b.exec(pgAdmin, fmt.Sprintf("SELECT pg_terminate_backend(%d, 60000)", pid))
}

func pidOf(pg *txcoord.Conn) (pid int) {
	pg.QueryRow("SELECT pg_backend_pid()").Scan(&pid)
	return pid
}

func TestALossAfterAStrayCommitIsNotRetried(t *testing.T) {
	eachAlsoPooled(t, func(b *bank) {
		b.expectError(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
			defer b.endSession(pidOf(pg))
			return execute(pg, "COMMIT")
		}), txcoord.ErrRefused)
		b.expect(0)
	})
}

// Only an adapter gets the driver's connection, where no Guard sees the text.
func TestAnEndBehindTheGuardIsNeverCalledARollback(t *testing.T) {
	t.Parallel()
	for _, loss := range []string{"nothing", "session", "txgate"} {
		for _, name := range []string{"postgres", "pgx"} {
			t.Run(name+" loses "+loss, func(t *testing.T) {
				t.Parallel()
				b := newBank(t, name)
				loseGate := b.loseGate()
				err := b.book(background, func(tx *txcoord.Tx, pg, _ *txcoord.Conn) error {
					pid := pidOf(pg)
					tx.Adapt(background, "bank_pg", b.pg, "test", func(_ *txcoord.Conn, raw any) (io.Closer, error) {
						_, err := raw.(driver.ExecerContext).ExecContext(background, "CLOSE ALL; COMMIT", nil)
						return io.NopCloser(nil), err
					})
					b.expectWords(execute(pg, b.insert()), "may be committed")
					if loss == "session" {
						b.endSession(pid)
					} else if loss == "txgate" {
						loseGate()
					}
					return nil
				})
				b.expectError(err, txcoord.ErrMixed)
				if n := b.number(pgAdmin, b.count()); n != 1 {
					t.Errorf("PostgreSQL has %d rows", n)
				}
			})
		}
	}
}

func TestALateSetTransactionNamesTheRemedy(t *testing.T) {
	each(t, func(b *bank) {
		for _, rm := range []string{"bank_pg", "bank_my"} {
			_, err := b.runIn("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", rm)
			b.expectWords(err, "Client.Isolation")
		}
	})
}

// loseDeadlock makes a statement of MariaDB the victim. run gets a query that locks the rows 4 to 6 one after another.
func (b *bank) loseDeadlock(my *txcoord.Conn, run func(query string) error) error {
	other, err := myAdmin.Begin()
	b.must(err)
	defer other.Rollback()
	b.must(execute(other, "INSERT INTO booked VALUES (0)"+strings.Repeat(", (0)", 100))) // The smaller one loses.
	b.must(execute(other, "UPDATE acct SET bal = bal WHERE id = 6"))
	b.must(execute(my, "UPDATE acct SET bal = bal WHERE id = 4"))
	waited := make(chan error)
	go func() { _, err := other.Exec("UPDATE acct SET bal = bal WHERE id = 4"); waited <- err }()
	defer func() { b.must(<-waited) }()
	return run("SELECT repeat('x', 100000) FROM acct WHERE id BETWEEN 4 AND 6 FOR UPDATE")
}

func (b *bank) expectDeadlock(err error) {
	b.Helper()
	if server := new(mysql.MySQLError); !errors.As(err, &server) || server.Number != 1213 {
		b.Errorf("got %v, and wanted the deadlock", err)
	}
}

func TestADeadlockInASavepointIsRetried(t *testing.T) {
	b := newBank(t, "postgres")
	for _, run := range []func(*sql.Tx, string) error{
		execute,
		func(inner *sql.Tx, query string) error { // The error comes behind the first rows of a prepared statement.
			rows, err := inner.Query(strings.Replace(query, "'x'", "?", 1), "x")
			b.must(err)
			for rows.Next() {
			}
			return rows.Err()
		},
	} {
		b.must(b.book(background, func(tx *txcoord.Tx, _, my *txcoord.Conn) error {
			if b.calls > 1 {
				return nil
			}
			db, _ := tx.DB(background, "bank_my", b.my)
			inner, err := db.Begin()
			b.must(err)
			b.expectDeadlock(b.loseDeadlock(my, func(query string) error { return run(inner, query) }))
			err = inner.Rollback()
			b.expectDeadlock(err)
			b.expectDeadlock(execute(my, "ROLLBACK TO txcoord_inner"))
			return err
		}))
		if b.calls != 2 {
			t.Errorf("%d calls", b.calls)
		}
		b.expect(1)
	}
}

func TestADBGivesEachResultOfACall(t *testing.T) {
	b := newBank(t, "postgres")
	b.must(b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
		db, _ := tx.DB(background, "bank_my", b.my)
		rows, err := db.Query("CALL two_results()")
		b.must(err)
		var got [3]int
		for rows.Next() {
			b.must(rows.Scan(&got[0]))
		}
		for rows.NextResultSet() && rows.Next() {
			b.must(rows.Scan(&got[1], &got[2]))
		}
		if got != [3]int{1, 2, 3} {
			t.Error(got)
		}
		return rows.Err()
	}))
}

func TestADBCommitsBesideHalfReadRows(t *testing.T) {
	each(t, func(b *bank) {
		b.withDB(nil, 1, func(db *sql.DB, insert string) error {
			b.exec(db, insert)
			rows, err := db.Query("SELECT repeat('x', 10000) FROM acct a, acct b")
			b.must(err)
			rows.Next()
			return nil
		})
	})
}
