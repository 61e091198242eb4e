// SPDX-License-Identifier: Apache-2.0

// These tests need the cluster that test_go.py starts. This file has what they share.
package tests

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"txcoord"
)

var (
	background = context.Background()
	errLost    = errors.New("the test has dropped the answer")
	errProgram = errors.New("the program gives up")
	pgAdmin    = open("postgres", "PG_ADMIN_DSN")
	myAdmin    = open("mysql", "MYSQL_ADMIN_DSN")
	lastOrder  atomic.Int64
)

func open(driver, variable string) *sql.DB {
	db, err := sql.Open(driver, os.Getenv(variable))
	if err != nil {
		panic(err)
	}
	return db
}

// A bank is a program's client and pools. Each pool has one connection, so a check of the pool cannot miss any.
type bank struct {
	*testing.T
	txcoord.Client
	pg, my *sql.DB
	order  int64
	calls  int // of the function that Run has got
}

func newBank(t *testing.T, pgDriver string) *bank {
	b := &bank{T: t, pg: open(pgDriver, "PG_DSN"), my: open("mysql", "MYSQL_DSN"), order: lastOrder.Add(1)}
	b.Client = txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY"), Timeout: 2 * time.Minute}
	for _, db := range []*sql.DB{b.pg, b.my} {
		db.SetMaxOpenConns(1)
		t.Cleanup(func() { db.Close() })
	}
	return b
}

// each runs a test with both drivers for PostgreSQL.
func each(t *testing.T, test func(b *bank)) {
	for _, driver := range []string{"postgres", "pgx"} {
		t.Run(driver, func(t *testing.T) { test(newBank(t, driver)) })
	}
}

type step func(tx *txcoord.Tx, pg, my *txcoord.Conn) error

func failWith(err error) step {
	return func(*txcoord.Tx, *txcoord.Conn, *txcoord.Conn) error { return err }
}

// book inserts the order into both databases, and then runs more. No key is unique, so a second booking would show.
func (b *bank) book(ctx context.Context, more step) error {
	return b.Client.Run(ctx, func(tx *txcoord.Tx) error {
		b.calls++
		pg, err := tx.Conn(ctx, "bank_pg", b.pg)
		if err != nil {
			return err
		}
		my, err := tx.Conn(ctx, "bank_my", b.my)
		if err != nil {
			return err
		}
		if _, err = pg.ExecContext(ctx, "INSERT INTO booked VALUES ($1)", b.order); err != nil {
			return err
		}
		if _, err = my.ExecContext(ctx, "INSERT INTO booked VALUES (?)", b.order); err != nil || more == nil {
			return err
		}
		return more(tx, pg, my)
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

var forward = (&http.Transport{MaxIdleConnsPerHost: 16}).RoundTrip

// onCommit passes the requests for a commit to hook, and all other requests to txgate.
func (b *bank) onCommit(hook roundTripper) {
	b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if !strings.HasSuffix(r.URL.Path, "/commit") {
			return forward(r)
		}
		return hook(r.Clone(r.Context()))
	})}
}

// onStep calls hook once, when txgate hands out a step of a commit that contains this SQL. If hook returns an error,
// that answer is lost. The later requests for a commit go to then.
func (b *bank) onStep(sql string, hook func() error, then roundTripper) {
	var isReached atomic.Bool
	b.onCommit(func(r *http.Request) (*http.Response, error) {
		if isReached.Load() {
			return then(r)
		}
		response, text, err := peek(r)
		if strings.Contains(text, sql) {
			isReached.Store(true)
			if err = hook(); err != nil {
				return nil, err
			}
		}
		return response, err
	})
}

// These statements show the last step of the prepare, and the decision.
const prepares, commits = "PREPARE TRANSACTION", "XA COMMIT"

func keepAnswer() error { return nil }
func loseAnswer() error { return errLost }

// peek forwards a request, and also returns the text of the answer.
func peek(r *http.Request) (*http.Response, string, error) {
	response, err := forward(r)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(strings.NewReader(string(text)))
	return response, string(text), err
}

// state asks the coordinator, through the txgate that has not begun the transaction.
func (b *bank) state(id string) string {
	request, _ := http.NewRequest(http.MethodGet, os.Getenv("OTHER_TXGATE")+"/v1/transactions/"+id, nil)
	request.Header.Set("Authorization", "Bearer "+b.Key)
	_, text, err := peek(request)
	b.must(err)
	var answer struct{ State string }
	b.must(json.Unmarshal([]byte(text), &answer))
	return answer.State
}

// lose lets txgate serve a request, and drops the answer.
func lose(r *http.Request) (*http.Response, error) {
	if response, err := forward(r); err == nil {
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
	return nil, errLost
}

func (b *bank) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *bank) exec(db *sql.DB, query string) {
	b.Helper()
	_, err := db.Exec(query)
	b.must(err)
}

const duplicate = "INSERT INTO acct VALUES (1, 1)"

func execute(conn *txcoord.Conn, query string) error {
	_, err := conn.ExecContext(background, query)
	return err
}

func (b *bank) sessionIDs() [2]int {
	return [2]int{b.number(b.pg, "SELECT pg_backend_pid()"), b.number(b.my, "SELECT connection_id()")}
}

func (b *bank) number(db *sql.DB, query string) (n int) {
	b.Helper()
	b.must(db.QueryRow(query).Scan(&n))
	return n
}

// sessions counts the program's sessions in PostgreSQL that meet a condition.
func (b *bank) sessions(condition string) int {
	return b.number(pgAdmin, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND "+condition)
}

func (b *bank) await(what string, condition func() bool) {
	b.Helper()
	for start := time.Now(); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			b.Fatalf("waited in vain until %s", what)
		}
	}
}

func (b *bank) count() string { return fmt.Sprint("SELECT count(*) FROM booked WHERE n = ", b.order) }

// inBranch fails if the pools' connections are not as new. found is false if the question itself has failed.
func (b *bank) inBranch() (found bool, err error) {
	var branch string
	var isReset bool
	err = b.pg.QueryRow("SELECT coalesce(current_setting('txcoord.branch', true), '')").Scan(&branch)
	if err == nil {
		_, err = b.my.Exec("COMMIT") // The server refuses this in any state of an XA branch.
	}
	if err == nil {
		err = b.my.QueryRow("SELECT @@wait_timeout = @@global.wait_timeout").Scan(&isReset)
	}
	if err == nil && (branch != "" || !isReset) {
		return true, fmt.Errorf("PostgreSQL is in the branch %q; wait_timeout is reset: %v", branch, isReset)
	}
	var pgError interface{ SQLState() string }
	var myError *mysql.MySQLError
	isAborted := errors.As(err, &pgError) && pgError.SQLState() == "25P02"
	isInXA := errors.As(err, &myError) && myError.Number == 1399
	return isAborted || isInXA, err
}

// expect checks how often other sessions see the order, and that the pools are fit for unrelated work.
func (b *bank) expect(times int) {
	b.Helper()
	if my, pg := b.number(myAdmin, b.count()), b.number(pgAdmin, b.count()); pg != times || my != times {
		b.Fatalf("the order is booked %d times in PostgreSQL and %d times in MariaDB, not %d times", pg, my, times)
	}
	b.order = lastOrder.Add(1)
	for pool, admin := range map[*sql.DB]*sql.DB{b.pg: pgAdmin, b.my: myAdmin} {
		if pool.Stats().InUse != 0 {
			b.Fatal("a connection was not given back")
		}
		b.exec(pool, fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order))
		if b.number(admin, b.count()) != 1 {
			b.Fatal("an unrelated INSERT was acknowledged, and has vanished")
		}
	}
	_, err := b.inBranch()
	b.must(err)
	b.order, b.calls = lastOrder.Add(1), 0
}

func (b *bank) expectError(err, wanted error) {
	b.Helper()
	if !errors.Is(err, wanted) || b.calls != 1 {
		b.Fatalf("got %v after %d calls, and wanted %v after one", err, b.calls, wanted)
	}
}

func (b *bank) setInPostgreSQL(name, value string) {
	value = pq.QuoteLiteral(value)
	b.exec(pgAdmin, "ALTER SYSTEM SET "+name+" = "+value)
	b.exec(pgAdmin, "SELECT pg_reload_conf()")
	b.await("the setting is read", func() bool {
		return b.number(pgAdmin, "SELECT (current_setting('"+name+"') = "+value+")::int") == 1
	})
}

// requireStandby makes commits in PostgreSQL wait for a standby that does not exist, or ends that.
func (b *bank) requireStandby(required bool) {
	b.setInPostgreSQL("synchronous_standby_names", map[bool]string{true: "absent"}[required])

	// The checkpointer publishes the setting. The server signals it after the sessions, but before it accepts another
	// connection. The first checkpoint can begin just before the checkpointer looks at the signal.
	fresh := open("postgres", "PG_ADMIN_DSN")
	defer fresh.Close()
	b.exec(fresh, "CHECKPOINT; CHECKPOINT")
}

// onlyBegin is the least work that reaches txgate.
func onlyBegin(tx *txcoord.Tx) error {
	tx.ID()
	return nil
}

func (b *bank) poolOf(rm string) *sql.DB {
	return map[string]*sql.DB{"bank_pg": b.pg, "bank_my": b.my}[rm]
}
