// SPDX-License-Identifier: Apache-2.0

//go:build ignore

// The burst of burst.py. An argument before the others names the way:
//
//	joining    pools of database/sql that join
//	txpgx      pgx's own pool for PostgreSQL
//	conn       Tx.Conn on pools that do not join
//	id         as joining, but each transfer first reads its id
//	opposite   as joining, but every second transfer begins in MariaDB
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"

	"txcoord"
	"txcoord/txpgx"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A half is the part of a transfer in one database.
type half func(ctx context.Context, tx *txcoord.Tx, account int64) error

func halfOn(way, rm, driver, address, text string) half {
	if way == "txpgx" && driver == "pgx" {
		pool := txpgx.New(rm, must(pgxpool.New(context.Background(), address+"&pool_max_conns=10")))
		return func(ctx context.Context, _ *txcoord.Tx, account int64) error {
			_, err := pool.Exec(ctx, text, account)
			return err
		}
	}

	pool := must(sql.Open(driver, address))
	pool.SetMaxOpenConns(10)
	pool.SetMaxIdleConns(10)
	if way == "conn" {
		return func(ctx context.Context, tx *txcoord.Tx, account int64) error {
			conn, err := tx.Conn(ctx, rm, pool)
			if err == nil {
				_, err = conn.ExecContext(ctx, text, account)
			}
			return err
		}
	}

	pool = txcoord.Joining(rm, pool)
	return func(ctx context.Context, _ *txcoord.Tx, account int64) error {
		_, err := pool.ExecContext(ctx, text, account)
		return err
	}
}

func main() {
	number := func(at int) int64 { return must(strconv.ParseInt(os.Args[at], 10, 64)) }
	way, count, callers := os.Args[1], number(2), number(3)
	client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY"),
		Timeout: time.Duration(number(4)) * time.Second}
	pg := halfOn(way, "bank_pg", "pgx", "postgres://app@127.0.0.1:"+os.Getenv("PG_PORT")+"/bank?sslmode=disable",
		"UPDATE acct SET bal = bal - 1 WHERE id = $1")
	my := halfOn(way, "bank_my", "mysql", "app@tcp(127.0.0.1:"+os.Getenv("MY_PORT")+")/bank",
		"UPDATE acct SET bal = bal + 1 WHERE id = ?")

	transfer := func(n int64) error {
		halves := []half{pg, my}
		if way == "opposite" && n%2 == 1 {
			slices.Reverse(halves)
		}
		return client.Run(context.Background(), func(tx *txcoord.Tx) error {
			if way == "id" {
				tx.ID()
			}
			for _, run := range halves {
				if err := run(tx.Context(context.Background()), tx, n%1000); err != nil {
					return err
				}
			}
			return nil
		})
	}

	var next, committed atomic.Int64
	var mu sync.Mutex
	var group sync.WaitGroup
	failures, start := map[string]int{}, time.Now()
	for range callers {
		group.Go(func() {
			for n := next.Add(1) - 1; n < count; n = next.Add(1) - 1 {
				if err := transfer(n); err == nil {
					committed.Add(1)
				} else {
					mu.Lock()
					failures[err.Error()]++
					mu.Unlock()
				}
			}
		})
	}
	group.Wait()
	report := map[string]any{"committed": committed.Load(), "seconds": time.Since(start).Seconds(), "errors": failures}
	fmt.Printf("%s\n", must(json.Marshal(report)))
}
