// SPDX-License-Identifier: Apache-2.0

// Goroutines that transfer money on joining pools. gateway_site.py describes the arguments and the output.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"txcoord"
)

type side struct {
	pool   *sql.DB
	update string
}

func open(rm, driver, variable string) *sql.DB {
	pool, err := sql.Open(driver, os.Getenv(variable))
	if err != nil {
		log.Fatal(err)
	}
	pool.SetMaxIdleConns(len(os.Args))
	return txcoord.Joining(rm, pool)
}

func transfer(client txcoord.Client, account int, sides ...side) {
	began, tries, text := time.Now(), 0, "ok"
	err := client.Atomic(context.Background(), func(ctx context.Context) error {
		tries++
		for _, s := range sides {
			if _, err := s.pool.ExecContext(ctx, s.update, account); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		text = strconv.Quote(err.Error())
	}
	fmt.Println(tries, time.Since(began).Milliseconds(), text)
}

func main() {
	client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	sides := []side{
		{open("bank_my", "mysql", "MYSQL_DSN"), "UPDATE acct SET bal = bal + 1 WHERE id = ?"},
		{open("bank_pg", "pgx", "PG_URL"), "UPDATE acct SET bal = bal - 1 WHERE id = $1"},
	}
	pauseMs, _ := strconv.Atoi(os.Getenv("PAUSE_MS"))
	var stops atomic.Bool
	var callers sync.WaitGroup
	for _, argument := range os.Args[1:] {
		account, _ := strconv.Atoi(argument)
		callers.Go(func() {
			for !stops.Load() {
				transfer(client, account, sides[account%2], sides[1-account%2])
				time.Sleep(time.Duration(pauseMs) * time.Millisecond)
			}
		})
	}
	io.Copy(io.Discard, os.Stdin)
	stops.Store(true)
	callers.Wait()
}
