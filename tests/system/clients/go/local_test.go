// SPDX-License-Identifier: Apache-2.0

// A branch behaves like a local transaction, and its connection comes back as it was.
package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"txcoord"
)

func TestPreparedStatementsWorkAndEndWithTheBranch(t *testing.T) {
	each(t, func(b *bank) {
		var kept []*sql.Stmt
		b.must(b.book(background, func(_ *txcoord.Tx, pg, my *txcoord.Conn) error {
			for conn, parameter := range map[*txcoord.Conn]string{pg: "$1", my: "?"} {
				insert, err := conn.PrepareContext(background, "INSERT INTO booked VALUES ("+parameter+")")
				for i := 0; i < 2 && err == nil; i++ {
					_, err = insert.Exec(b.order)
				}
				if kept = append(kept, insert); err != nil {
					return err
				}
			}
			return nil
		}))
		for _, insert := range kept {
			if _, err := insert.Exec(b.order); err == nil {
				b.Error("a statement has outlived its branch")
			}
		}
		b.expect(3)
	})
}

func TestASavepointUndoesAnError(t *testing.T) {
	each(t, func(b *bank) {
		b.must(b.book(background, func(_ *txcoord.Tx, pg, my *txcoord.Conn) error {
			insert := fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order)
			for _, query := range []string{"SAVEPOINT s", insert, duplicate, "ROLLBACK TO s", insert} {
				pg.ExecContext(background, query)
				my.ExecContext(background, query)
			}
			return nil
		}))
		b.expect(2)
	})
}

func TestAnIgnoredErrorFollowsTheRuleOfItsDatabase(t *testing.T) {
	const late = "SELECT (SELECT 1 FROM acct WHERE id <= a.id) FROM acct a ORDER BY id" // The second row fails.
	each(t, func(b *bank) {
		for i, ignore := range []func(*txcoord.Conn){
			func(c *txcoord.Conn) { c.ExecContext(background, duplicate) },
			func(c *txcoord.Conn) { c.QueryRowContext(background, "SELECT nothing").Scan() },
			func(c *txcoord.Conn) {
				for rows, err := c.QueryContext(background, late); err == nil && rows.Next(); {
				}
			},
		} {
			b.must(b.book(background, func(_ *txcoord.Tx, _, my *txcoord.Conn) error { ignore(my); return nil }))
			b.expect(1)
			err := b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error { ignore(pg); return nil })
			if err == nil || b.calls != 1 {
				b.Fatalf("case %d: %v after %d calls", i, err, b.calls)
			}
			b.expect(0)
		}
	})
}

func TestSessionSettingsStay(t *testing.T) {
	each(t, func(b *bank) {
		b.exec(b.pg, "SET application_name = 'shop'; SET idle_in_transaction_session_timeout = '1h'")
		b.exec(b.my, "SET wait_timeout = 4321, autocommit = 0")
		settings := func() (text [2]string) {
			const all = "SELECT string_agg(name || '=' || setting, ' ') FROM pg_settings WHERE source = 'session' " +
				"AND name <> 'transaction_read_only'" // Each transaction sets that one anew.
			b.must(b.pg.QueryRow(all).Scan(&text[0]))
			b.must(b.my.QueryRow("SELECT concat(@@wait_timeout, ' ', @@autocommit)").Scan(&text[1]))
			return text
		}
		before := settings()
		b.Isolation = "serializable"
		for _, wanted := range []error{nil, errProgram} {
			if err := b.book(background, failWith(wanted)); err != wanted || settings() != before {
				b.Fatalf("after %v: %q, and before: %q", err, settings(), before)
			}
		}
	})
}

func TestSessionsSurviveARollback(t *testing.T) {
	each(t, func(b *bank) {
		before := b.sessionIDs()
		for i, fail := range []step{
			failWith(errProgram),
			func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error { return execute(pg, duplicate) },
			func(_ *txcoord.Tx, _, my *txcoord.Conn) error { return execute(my, duplicate) },
			func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error { return execute(pg, "NOTIFY cannot_be_prepared") },
			func(_ *txcoord.Tx, _, my *txcoord.Conn) error { return my.Rollback() },
		} {
			if err := b.book(background, fail); err == nil || b.sessionIDs() != before {
				b.Fatalf("case %d has replaced a connection, or has committed: %v", i, err)
			}
			b.expect(0)
		}
	})
}

// In PostgreSQL the program commits, so the agent must not try that, too.
func TestACommitLogsNoError(t *testing.T) {
	each(t, func(b *bank) {
		b.setInPostgreSQL("log_line_prefix", "<%u> ")
		b.setInPostgreSQL("log_statement", "all")
		defer b.setInPostgreSQL("log_statement", "none")
		readLog := func() string {
			text, err := os.ReadFile(os.Getenv("PG_LOG"))
			b.must(err)
			return string(text)
		}
		var found []string
		for try := 0; try < 5; try++ {
			start, id := len(readLog()), ""
			b.must(b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error { id = tx.ID(); return nil }))
			b.await("the coordinator knows the end", func() bool { return b.state(id) == "committed" })
			log := readLog()[start:]
			found = regexp.MustCompile(`.*(ERROR: |<txagent.*COMMIT PREPARED).*`).FindAllString(log, -1)
			if found == nil && strings.Contains(log, "COMMIT PREPARED '"+id) {
				return
			}
		}
		b.Fatalf("the log has %q, or lacks the program's commit", found)
	})
}

func TestAPoolThatIsDownIsRetriedAndAWrongAccountIsNot(t *testing.T) {
	for _, driver := range []string{"postgres", "pgx"} {
		for setting, calls := range map[string]int{" host=/absent": 2, " user=nobody": 1} {
			b := newBank(t, driver)
			broken, _ := sql.Open(driver, os.Getenv("PG_DSN")+setting)
			defer broken.Close()
			err := b.Client.Run(background, func(tx *txcoord.Tx) error {
				if b.calls++; b.calls == 1 {
					tx.Conn(background, "bank_pg", broken) // Even an ignored error stops the commit.
				}
				return nil
			})
			if b.calls != calls || (err == nil) != (calls == 2) {
				t.Errorf("%s,%s: %v after %d calls", driver, setting, err, b.calls)
			}
		}
	}
}

func TestACancelledEnlistKeepsTheEarlierConnection(t *testing.T) {
	b := newBank(t, "postgres")
	before := b.sessionIDs()
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if !strings.HasSuffix(r.URL.Path, "/bank_my") {
			return forward(r)
		}
		defer cancel()
		return lose(r)
	})}
	if err := b.book(ctx, nil); !errors.Is(err, context.Canceled) || b.sessionIDs()[0] != before[0] {
		t.Fatal(err, b.sessionIDs(), before)
	}
	b.expect(0)
}
