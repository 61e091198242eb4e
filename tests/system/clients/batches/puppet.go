// SPDX-License-Identifier: Apache-2.0

// This program runs scripted functions with Client.Batch. batch_puppets.py describes its input and output. Its argument
// says how the statements reach their databases: joining, conn, pgx or gorm.
package main

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"txcoord"
	"txcoord/txpgx"
)

var (
	way         = os.Args[1]
	base        = txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	pools       = map[string]*sql.DB{"pg": open("pgx", "bank_pg", "PG_DSN"), "my": open("mysql", "bank_my", "MYSQL_DSN")}
	pgxPool     = txpgx.New("bank_pg", must(pgxpool.New(context.Background(), os.Getenv("PG_DSN")+" pool_max_conns=20")))
	orm         = must(gorm.Open(postgres.New(postgres.Config{Conn: pools["pg"]}), &gorm.Config{Logger: logger.Discard}))
	service     = httptest.NewServer(base.Join(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	errRejected = errors.New("rejected")
	calls       sync.Map // has a *call for each id
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func open(driver, rm, variable string) *sql.DB {
	db := must(sql.Open(driver, os.Getenv(variable)))
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	return txcoord.Joining(rm, db)
}

type call struct {
	id, script string
	runs       int
	client     txcoord.Client
	cancel     context.CancelFunc
	gate, done chan struct{}

	// These are of its first run.
	ctx context.Context
	tx  *txcoord.Tx
}

func callOf(id string) *call {
	found, _ := calls.Load(id)
	return found.(*call)
}

type querier interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

func query(ctx context.Context, tx *txcoord.Tx, database, text string) (value string, err error) {
	var on querier = pools[database]
	switch {
	case way == "conn":
		if on, err = tx.Conn(ctx, "bank_"+database, pools[database]); err != nil {
			return "", err
		}
	case way == "pgx" && database == "pg":
		var found any
		err = pgxPool.QueryRow(ctx, text).Scan(&found)
		return fmt.Sprint(found), err
	case way == "gorm" && database == "pg":
		err = orm.WithContext(ctx).Transaction(func(inner *gorm.DB) error { return inner.Raw(text).Scan(&value).Error })
		return value, err
	}
	err = on.QueryRowContext(ctx, text).Scan(&value)
	return value, err
}

func (c *call) statement(ctx context.Context, tx *txcoord.Tx, database, text string) error {
	value, err := query(ctx, tx, database, text)
	if err == nil && value != "" {
		fmt.Println(c.id, "value", value)
	}
	if err != nil && strings.HasSuffix(err.Error(), "no rows in result set") {
		return nil
	}
	return err
}

func (c *call) callService(ctx context.Context) error {
	client := http.Client{Transport: &txcoord.Transport{Services: []string{service.URL}}}
	response, err := client.Do(must(http.NewRequestWithContext(ctx, http.MethodPost, service.URL, nil)))
	if err == nil {
		fmt.Println(c.id, "value called")
		response.Body.Close()
	}
	return err
}

func (c *call) step(ctx context.Context, tx *txcoord.Tx, step string) error {
	switch verb, rest, _ := strings.Cut(step, " "); verb {
	case "once":
		if c.runs == 1 {
			return c.step(ctx, tx, rest)
		}
	case "ignore":
		c.step(ctx, tx, rest)
	case "pg", "my":
		return c.statement(ctx, tx, verb, rest)
	case "reject":
		return errRejected
	case "panic":
		panic(errRejected)
	case "gate":
		<-c.gate
	case "after":
		<-callOf(rest).done
	case "id":
		fmt.Println(c.id, "value", "id="+tx.ID())
	case "nested":
		return c.client.Run(txcoord.Alone(ctx), func(inner *txcoord.Tx) error {
			return c.statement(inner.Context(ctx), inner, "pg", rest)
		})
	case "alone":
		_, err := pools["pg"].ExecContext(txcoord.Alone(ctx), rest)
		return err
	case "service":
		return c.callService(ctx)
	case "as":
		id, inner, _ := strings.Cut(rest, " ")
		fmt.Println(c.id, "value", errors.Is(c.step(callOf(id).ctx, callOf(id).tx, inner), txcoord.ErrRefused))
	default:
		panic(step)
	}
	return nil
}

func (c *call) work(ctx context.Context, tx *txcoord.Tx) error {
	if c.runs++; c.runs == 1 {
		c.ctx, c.tx = ctx, tx
	}
	fmt.Println(c.id, "run", c.runs)
	defer fmt.Println(c.id, "returned -")
	txcoord.AfterCommit(ctx, func(context.Context) { fmt.Println(c.id, "hook commit") })
	txcoord.AfterRollback(ctx, func(context.Context) { fmt.Println(c.id, "hook rollback") })
	for step := range strings.SplitSeq(c.script, "|") {
		if err := c.step(ctx, tx, step); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) answer(err error) {
	answer, id := "failed", ""
	if unknown, ok := errors.AsType[*txcoord.UnknownError](err); ok {
		answer, id = "unknown", unknown.ID
	}
	for word, reason := range map[string]error{"committed": nil, "rejected": errRejected, "mixed": txcoord.ErrMixed,
		"cancelled": context.Canceled, "timed_out": context.DeadlineExceeded} {
		if errors.Is(err, reason) {
			answer = word
		}
	}
	fmt.Printf("%s answer %s %s %q\n", c.id, answer, cmp.Or(id, "-"), fmt.Sprint(err))
	close(c.done)
}

func (c *call) run(ctx context.Context) {
	defer func() {
		if failure := recover(); failure != nil {
			c.answer(failure.(error))
		}
	}()
	c.answer(c.client.Run(ctx, func(tx *txcoord.Tx) error { return c.work(tx.Context(ctx), tx) }))
}

func main() {
	levels := []string{"", "read committed", "repeatable read", "serializable"}
	var running sync.WaitGroup
	defer running.Wait()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch words := strings.SplitN(input.Text(), " ", 6); words[0] {
		case "call":
			ctx, cancel := context.WithCancel(context.Background())
			c := &call{id: words[1], script: words[5], client: base, cancel: cancel, gate: make(chan struct{}),
				done: make(chan struct{})}
			c.client.Batch, c.client.Name, c.client.Isolation = true, words[2], levels[must(strconv.Atoi(words[4]))]
			c.client.Timeout = must(time.ParseDuration(words[3] + "ms"))
			calls.Store(c.id, c)
			running.Go(func() { c.run(ctx) })
		case "open":
			close(callOf(words[1]).gate)
		case "cancel":
			callOf(words[1]).cancel()
		default:
			counts := txcoord.CountBatches()
			fmt.Println("0 counts", counts.Batches, counts.Calls, counts.Largest, counts.Repeated)
		}
	}
}
