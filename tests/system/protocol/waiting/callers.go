// SPDX-License-Identifier: Apache-2.0

// Goroutines that transfer money with Run and its defaults. day.py describes the arguments and the output.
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
	_ "github.com/lib/pq"

	"txcoord"
)

type side struct {
	rm     string
	pool   *sql.DB
	amount int
}

func open(driver, variable string) *sql.DB {
	pool, err := sql.Open(driver, os.Getenv(variable))
	if err != nil {
		log.Fatal(err)
	}
	pool.SetMaxOpenConns(len(os.Args) - 1)
	pool.SetMaxIdleConns(len(os.Args) - 1)
	return pool
}

func transfer(account int, level string, sides ...side) {
	ctx, began, tries, text := context.Background(), time.Now(), 0, "ok"
	client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY"), Isolation: level}
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		tries++
		for _, s := range sides {
			conn, err := tx.Conn(ctx, s.rm, s.pool)
			if err != nil {
				return err
			}
			update := fmt.Sprintf("UPDATE acct SET bal = bal + %d WHERE id = %d", s.amount, account)
			if _, err = conn.ExecContext(ctx, update); err != nil {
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
	sides := []side{{"bank_my", open("mysql", "MYSQL_DSN"), 1}, {"bank_pg", open("postgres", "PG_DSN"), -1}}
	pauseMs, _ := strconv.Atoi(os.Getenv("PAUSE_MS"))
	levels := []string{""}
	if os.Getenv("EACH_ISOLATION") != "" {
		levels = append(levels, "read committed", "repeatable read", "serializable")
	}
	var stops atomic.Bool
	var callers sync.WaitGroup
	for _, argument := range os.Args[1:] {
		account, _ := strconv.Atoi(argument)
		callers.Add(1)
		go func() {
			defer callers.Done()
			for n := 0; !stops.Load(); n++ {
				transfer(account, levels[n%len(levels)], sides[account%2], sides[1-account%2])
				time.Sleep(time.Duration(pauseMs) * time.Millisecond)
			}
		}()
	}
	io.Copy(io.Discard, os.Stdin)
	stops.Store(true)
	callers.Wait()
}
