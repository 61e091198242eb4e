// SPDX-License-Identifier: Apache-2.0

// Transfers between the two banks with the Go package. Calls and answers go into a history (bank_history.h).
//
// usage: bank_go HISTORY THREADS ACCOUNTS SEED
//
// The environment has TXGATE, TXGATE_KEY, PG_URL, MYSQL_HOST and BANK_PAUSE_MS. The program runs until a signal ends it.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"txcoord"
)

const committed, rolledBack, mixed, unknown = 0, 1, 2, 4

var (
	client   = txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY"), Timeout: 20 * time.Second}
	pools    = map[string]*sql.DB{}
	history  *os.File
	accounts int
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// now reads CLOCK_MONOTONIC, which the package time does not show.
func now() int64 {
	var spec syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, 1, uintptr(unsafe.Pointer(&spec)), 0)
	return spec.Nano()
}

func codeOf(err error) int {
	var open *txcoord.UnknownError
	switch {
	case err == nil:
		return committed
	case errors.As(err, &open):
		return unknown
	case errors.Is(err, txcoord.ErrMixed):
		return mixed
	}
	return rolledBack
}

type worker struct {
	number int
	random *rand.Rand
}

func (w worker) note(words ...any) {
	must(fmt.Fprintln(history, append([]any{w.number, now()}, words...)...))
}

func (w worker) work(ctx context.Context, tx *txcoord.Tx) error {
	from, to, amount := w.random.Intn(accounts), w.random.Intn(accounts), 1+w.random.Intn(9)
	w.note("begin", tx.ID(), "t", from, to, amount)
	entry := fmt.Sprintf("INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('%s', %d, %d, %d)", tx.ID(), from, to, amount)
	statements := [][2]string{
		{"bank_pg", fmt.Sprintf("UPDATE acct SET bal = bal - %d WHERE id = %d", amount, from)}, {"bank_pg", entry},
		{"bank_my", fmt.Sprintf("UPDATE acct SET bal = bal + %d WHERE id = %d", amount, to)}, {"bank_my", entry}}
	if w.random.Intn(20) == 0 {
		statements = append(statements, [2]string{"bank_my", "UPDATE acct SET bal = -1 WHERE id = 0"})
	}
	for _, statement := range statements {
		conn, err := tx.Conn(ctx, statement[0], pools[statement[0]])
		if err != nil {
			return err
		}
		if _, err = conn.ExecContext(ctx, statement[1]); err != nil {
			return err
		}
	}
	return nil
}

func (w worker) transfer() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var id, operation string
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		if id != "" { // Run tries again, and so claims that the last attempt is rolled back.
			w.note("ret", operation, id, rolledBack)
		}
		if id, operation = tx.ID(), "commit"; id == "" {
			return errors.New("the transaction has not begun") // The history has no name for it.
		}
		err := w.work(ctx, tx)
		detail := "completed"
		if err != nil {
			operation, detail = "rollback", "presumed"
		}
		w.note("call", operation, id, detail)
		return err
	})
	if id == "" {
		return
	}
	w.note("ret", operation, id, codeOf(err))
	if codeOf(err) == unknown {
		w.resolve(id)
	}
}

func (w worker) resolve(id string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	w.note("call", "query", id, "-")
	isCommitted, err := client.Resolve(ctx, id)
	code := unknown
	switch {
	case errors.Is(err, txcoord.ErrMixed):
		code = mixed
	case err == nil && isCommitted:
		code = committed
	case err == nil:
		code = rolledBack
	}
	w.note("ret", "query", id, code)
}

func main() {
	client.Recorded = true // Resolve must also know the rollbacks.
	history = must(os.OpenFile(os.Args[1], os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644))
	threads, seed := must(strconv.Atoi(os.Args[2])), must(strconv.Atoi(os.Args[4]))
	accounts = must(strconv.Atoi(os.Args[3]))
	pause := must(strconv.Atoi(os.Getenv("BANK_PAUSE_MS")))
	pools["bank_pg"] = must(sql.Open("pgx", os.Getenv("PG_URL")))
	pools["bank_my"] = must(sql.Open("mysql", "app@tcp("+os.Getenv("MYSQL_HOST")+")/bank?timeout=2s&readTimeout=20s"))
	for number := 1; number <= threads; number++ {
		go func(w worker) {
			for {
				w.transfer()
				time.Sleep(time.Duration(w.random.Intn(2*pause)) * time.Millisecond)
			}
		}(worker{number, rand.New(rand.NewSource(int64(seed*1000 + number)))})
	}
	select {}
}
