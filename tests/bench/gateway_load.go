// SPDX-License-Identifier: Apache-2.0

// The transfers of transfers.c in Go, through txgate.
//
// usage: gateway_load CLIENTS SECONDS KIND ROWS
//
//	KIND: conn      with Tx.Conn on pools of database/sql
//	      joining   on pools from Joining
//	      txpgx     the same, with a pgxpool.Pool for PostgreSQL
//
// The variables and the output are those of transfers.c. $BENCH_PROFILE names a file for a profile of the processor.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime/pprof"
	"slices"
	"strconv"
	"sync"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"

	"txcoord"
	"txcoord/txpgx"
)

const warmUpTransfers = 20 // of each client, so that its connections are open

// An executor runs a statement in the transaction of ctx.
type executor func(ctx context.Context, text string) error

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func open(kind, rm, driver, address string, clients int) executor {
	if kind == "txpgx" && driver == "pgx" {
		real := must(pgxpool.New(context.Background(), fmt.Sprint(address, " pool_max_conns=", clients+1)))
		pool := txpgx.New(rm, real)
		return func(ctx context.Context, text string) error {
			_, err := pool.Exec(ctx, text)
			return err
		}
	}

	db := must(sql.Open(driver, address))
	db.SetMaxIdleConns(clients)
	if kind == "conn" {
		return func(ctx context.Context, text string) error {
			conn, err := txcoord.RouteOf(ctx).Tx.Conn(ctx, rm, db)
			if err == nil {
				_, err = conn.ExecContext(ctx, text)
			}
			return err
		}
	}
	db = txcoord.Joining(rm, db)
	return func(ctx context.Context, text string) error {
		_, err := db.ExecContext(ctx, text)
		return err
	}
}

type load struct {
	client txcoord.Client
	pg, my executor
	rows   int

	mu                        sync.Mutex // guards the rest
	times                     []time.Duration
	aborts, allCommits, moved int
}

func (l *load) transfer(isMeasured bool) {
	amount, began := 1+rand.N(100), time.Now()
	err := l.client.Atomic(context.Background(), func(ctx context.Context) error {
		if err := l.pg(ctx, fmt.Sprintf("UPDATE acct SET bal=bal-%d WHERE id=%d", amount, rand.N(l.rows))); err != nil {
			return err
		}
		return l.my(ctx, fmt.Sprintf("UPDATE acct SET bal=bal+%d WHERE id=%d", amount, rand.N(l.rows)))
	})

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		log.Print(err)
		l.aborts++
		return
	}
	l.allCommits, l.moved = l.allCommits+1, l.moved+amount
	if isMeasured {
		l.times = append(l.times, time.Since(began))
	}
}

func together(clients int, work func()) {
	var running sync.WaitGroup
	for range clients {
		running.Go(work)
	}
	running.Wait()
}

// runFor returns the time until the last client has ended.
func (l *load) runFor(clients int, seconds float64, isMeasured bool) float64 {
	began := time.Now()
	together(clients, func() {
		for time.Since(began).Seconds() < seconds {
			l.transfer(isMeasured)
		}
	})
	return time.Since(began).Seconds()
}

func (l *load) percentileMs(share float64) float64 {
	return l.times[int(share*float64(len(l.times)-1))].Seconds() * 1000
}

func main() {
	if len(os.Args) != 5 || !slices.Contains([]string{"conn", "joining", "txpgx"}, os.Args[3]) {
		log.Fatal("usage: gateway_load CLIENTS SECONDS conn|joining|txpgx ROWS")
	}
	clients, seconds, kind := must(strconv.Atoi(os.Args[1])), must(strconv.ParseFloat(os.Args[2], 64)), os.Args[3]
	myAddress := fmt.Sprintf("%s@unix(%s)/bench", os.Getenv("BENCH_MY_USER"), os.Getenv("BENCH_MY"))
	l := &load{client: txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")},
		pg: open(kind, "bank_pg", "pgx", os.Getenv("BENCH_PG"), clients),
		my: open(kind, "bank_my", "mysql", myAddress, clients), rows: must(strconv.Atoi(os.Args[4]))}

	together(clients, func() {
		for range warmUpTransfers {
			l.transfer(false)
		}
	})
	warmUp, _ := strconv.ParseFloat(os.Getenv("BENCH_WARM_UP"), 64)
	l.runFor(clients, warmUp, false)
	if file := os.Getenv("BENCH_PROFILE"); file != "" {
		pprof.StartCPUProfile(must(os.Create(file)))
		defer pprof.StopCPUProfile()
	}
	seconds = l.runFor(clients, seconds, true)

	if len(l.times) == 0 {
		log.Fatal("nothing was committed")
	}
	slices.Sort(l.times)
	fmt.Printf("%s,%d,%.3f,%d,%d,%.1f,%.3f,%.3f,%.3f,%d,%d\n", kind, clients, seconds, len(l.times), l.aborts,
		float64(len(l.times))/seconds, l.percentileMs(0.5), l.percentileMs(0.99), l.percentileMs(1),
		l.allCommits, l.moved)
}
