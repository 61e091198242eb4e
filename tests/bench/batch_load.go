// SPDX-License-Identifier: Apache-2.0

// The load of batches.py in Go. Its argument is joining or gorm.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	gormmysql "gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"txcoord"
)

const poolSize, slowTime = 32, 300 * time.Millisecond

var errRejected = errors.New("rejected")

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func open(rm, driver, source string) *sql.DB {
	db := must(sql.Open(driver, source))
	db.SetMaxOpenConns(poolSize)
	db.SetMaxIdleConns(poolSize)
	return txcoord.Joining(rm, db)
}

// A change adds an amount to an account.
type change func(ctx context.Context, account, amount int) error

func bySQL(db *sql.DB, text string) change {
	return func(ctx context.Context, account, amount int) error {
		_, err := db.ExecContext(ctx, text, amount, account)
		return err
	}
}

func byGORM(dialector gorm.Dialector) change {
	db := must(gorm.Open(dialector, &gorm.Config{Logger: logger.Discard}))
	return func(ctx context.Context, account, amount int) error {
		return db.WithContext(ctx).Table("acct").Where("id = ?", account).Update("bal", gorm.Expr("bal + ?", amount)).Error
	}
}

type load struct {
	client         txcoord.Client
	debit, credit  change
	rejected, slow int // of 1,000 calls
}

func (l *load) transfer(account int) {
	isRejected, isSlow := rand.IntN(1000) < l.rejected, rand.IntN(1000) < l.slow
	err := l.client.Atomic(context.Background(), func(ctx context.Context) error {
		if err := l.debit(ctx, account, -1); err != nil {
			return err
		}
		if isSlow {
			time.Sleep(slowTime)
		}
		if isRejected {
			return errRejected
		}
		return l.credit(ctx, account, 1)
	})
	if err != nil && !errors.Is(err, errRejected) {
		log.Fatal(err)
	}
}

func (l *load) round(callers int, length time.Duration) {
	var answers atomic.Int64
	var running sync.WaitGroup
	before, began := txcoord.CountBatches(), time.Now()
	for account := range callers {
		running.Go(func() {
			for ; time.Since(began) < length; answers.Add(1) {
				l.transfer(account + 1)
			}
		})
	}
	running.Wait()

	after := txcoord.CountBatches()
	fmt.Println(answers.Load(), time.Since(began).Nanoseconds(), after.Batches-before.Batches, after.Calls-before.Calls,
		after.Repeated-before.Repeated)
}

func main() {
	pg := open("bank_pg", "pgx", "")
	my := open("bank_my", "mysql", "app@unix("+os.Getenv("BENCH_MY")+")/bank?interpolateParams=true")
	l := load{client: txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")},
		debit:  bySQL(pg, "UPDATE acct SET bal = bal + $1 WHERE id = $2"),
		credit: bySQL(my, "UPDATE acct SET bal = bal + ? WHERE id = ?")}
	if os.Args[1] == "gorm" {
		l.debit = byGORM(postgres.New(postgres.Config{Conn: pg}))
		l.credit = byGORM(gormmysql.New(gormmysql.Config{Conn: my}))
	}

	fmt.Println("ready")
	for {
		var callers, milliseconds int
		if _, err := fmt.Scan(&callers, &milliseconds, &l.client.Batch, &l.rejected, &l.slow); err != nil {
			return
		}
		l.round(callers, time.Duration(milliseconds)*time.Millisecond)
	}
}
