// SPDX-License-Identifier: Apache-2.0

// Hooks after the commit and after the rollback.
package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lib/pq"

	"txcoord"
)

// A diary has the hooks that have run.
type diary struct {
	mu    sync.Mutex
	notes []string
}

func (d *diary) note(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.notes = append(d.notes, text)
}

func (d *diary) read() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.notes)
}

func (d *diary) watch(ctx context.Context, name any) error {
	return errors.Join(txcoord.AfterCommit(ctx, func(context.Context) { d.note(fmt.Sprint(name, " committed")) }),
		txcoord.AfterRollback(ctx, func(context.Context) { d.note(fmt.Sprint(name, " rolled back")) }))
}

func (d *diary) expect(t *testing.T, notes ...string) {
	t.Helper()
	if !slices.Equal(d.read(), notes) {
		t.Errorf("the hooks have noted %q, not %q", d.read(), notes)
	}
}

func (d *diary) await(count int) {
	for end := time.Now().Add(time.Minute); len(d.read()) < count && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

func countOf(db *sql.DB, order int64) (count int) {
	db.QueryRow(fmt.Sprint("SELECT count(*) FROM booked WHERE n = ", order)).Scan(&count)
	return count
}

func TestHooksRunOnceForTheTryThatCounts(t *testing.T) {
	for _, last := range []error{nil, errProgram} {
		b, d := newBank(t, "pgx"), new(diary)
		err := b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
			d.watch(tx.Context(background), b.calls)
			if b.calls == 1 {
				return &pq.Error{Code: "40P01"}
			}
			return last
		})
		if !errors.Is(err, last) {
			t.Fatal(err)
		}
		d.expect(t, map[error]string{nil: "2 committed", errProgram: "2 rolled back"}[last])
	}
}

func TestAHookSeesTheRowsAndCannotChangeTheOutcome(t *testing.T) {
	b, d := newBank(t, "pgx"), new(diary)
	pool := txcoord.Joining("bank_pg", b.pg)
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	err := b.book(ctx, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
		txcoord.AfterCommit(tx.Context(ctx), func(context.Context) { cancel(); panic("on purpose") })
		return txcoord.AfterCommit(tx.Context(ctx), func(ctx context.Context) {
			d.note(fmt.Sprint(countOf(pgAdmin, b.order), countOf(myAdmin, b.order)))
			_, err := pool.ExecContext(ctx, "INSERT INTO booked VALUES ($1)", b.order) // on the pool's only connection
			d.note(fmt.Sprint(err, countOf(pgAdmin, b.order)))
		})
	})
	if d.expect(t, "1 1", "<nil> 2"); err != nil {
		t.Error(err)
	}
}

func TestNoHookRunsAfterAnUnknownOutcome(t *testing.T) {
	b, d := newBank(t, "pgx"), new(diary)
	b.onStep(commits, loseAnswer, func(r *http.Request) (*http.Response, error) {
		r.Header.Set("Authorization", "Bearer revoked")
		return forward(r)
	})
	b.expectUnknownThenCommitted(b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
		return d.watch(tx.Context(background), "work")
	}))
	d.expect(t)
}

func TestAPanicRunsTheHooksOfTheRollback(t *testing.T) {
	b, d := newBank(t, "pgx"), new(diary)
	defer func() {
		recover()
		d.expect(t, "work rolled back")
	}()
	b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
		d.watch(tx.Context(background), "work")
		panic("on purpose")
	})
}

func TestHooksFollowTheSavepoints(t *testing.T) {
	b, d := newBank(t, "pgx"), new(diary)
	pool := txcoord.Joining("bank_pg", b.pg)
	err := b.book(background, func(tx *txcoord.Tx, _, my *txcoord.Conn) error {
		ctx := tx.Context(background)
		d.watch(ctx, "before")
		for name, end := range []func(*sql.Tx) error{(*sql.Tx).Commit, (*sql.Tx).Rollback} {
			local, _ := pool.Begin()
			d.watch(ctx, name)
			local.ExecContext(ctx, "SELECT 1")
			end(local)
		}
		my.Exec("SAVEPOINT own")
		d.watch(ctx, "own")
		my.Exec("ROLLBACK TO own")
		return d.watch(ctx, "after")
	})
	d.expect(t, "before committed", "0 committed", "1 rolled back", "own rolled back", "after committed")
	if err != nil {
		t.Error(err)
	}
}

func TestARollbackCannotTakeBackTheHookOfAnotherGoroutine(t *testing.T) {
	b, d := newBank(t, "pgx"), new(diary)
	pool := txcoord.Joining("bank_pg", b.pg)
	err := b.Atomic(background, func(ctx context.Context) error {
		d.watch(ctx, "first")
		local, _ := pool.BeginTx(ctx, nil)
		var other sync.WaitGroup
		other.Go(func() { d.watch(ctx, "other") })
		other.Wait()
		local.Rollback()
		return nil
	})
	if d.expect(t, "first rolled back", "other rolled back"); !errors.Is(err, txcoord.ErrRefused) {
		t.Error(err)
	}
}

func TestAHookNeedsItsTransaction(t *testing.T) {
	b, d := newBank(t, "pgx"), new(diary)
	var ended context.Context
	b.Atomic(background, func(ctx context.Context) error {
		ended = ctx
		return nil
	})
	for _, ctx := range []context.Context{background, ended} {
		if err := d.watch(ctx, "lost"); !errors.Is(err, txcoord.ErrRefused) {
			t.Error(err)
		}
	}
	d.watch(txcoord.Alone(ended), "alone")
	d.expect(t, "alone committed")
}

func TestEachCallOfABatchRunsItsOwnHooks(t *testing.T) {
	b := newBank(t, "pgx")
	b.pg.SetMaxOpenConns(4)
	b.Batch = true
	pool := txcoord.Joining("bank_pg", b.pg)
	var callers sync.WaitGroup
	for i := range 60 {
		callers.Go(func() {
			d, order := new(diary), lastOrder.Add(1)
			b.Atomic(background, func(ctx context.Context) error {
				d.watch(ctx, i)
				if _, err := pool.ExecContext(ctx, "INSERT INTO booked VALUES ($1)", order); err != nil || i%5 > 0 {
					return err
				}
				return errProgram
			})
			d.expect(t, fmt.Sprint(i, []string{" rolled back", " committed"}[countOf(pgAdmin, order)]))
		})
	}
	callers.Wait()
}

func TestTheHooksOfAServiceFollowItsOwnCall(t *testing.T) {
	for name, ends := range map[string][]string{
		"commit": {"1 committed with 1 rows"}, "rollback": {"1 rolled back"}, "failure": {"1 rolled back"},
		"lost response": {"1 rolled back", "2 committed with 1 rows"}} {
		t.Run(name, func(t *testing.T) { eachPair(t, func(p *pair) { serveWithHooks(p, name, ends) }) })
	}
}

func serveWithHooks(p *pair, course string, ends []string) {
	d, served := new(diary), 0
	p.handle = func(ctx context.Context, w http.ResponseWriter) {
		served++
		call := served
		txcoord.AfterRollback(ctx, func(context.Context) { d.note(fmt.Sprint(call, " rolled back")) })
		txcoord.AfterCommit(ctx, func(context.Context) {
			d.note(fmt.Sprint(call, " committed with ", countOf(p.calleeAdmin, p.order), " rows"))
		})
		if p.write(ctx); course == "failure" {
			w.WriteHeader(http.StatusPaymentRequired)
		}
	}
	p.transport.Base = roundTripper(func(r *http.Request) (*http.Response, error) {
		response, err := forward(r)
		if err == nil && course == "lost response" && served == 1 {
			response.Body.Close()
			return nil, errLost
		}
		return response, err
	})

	p.Atomic(background, func(ctx context.Context) error {
		if p.ask(ctx, http.MethodPost, "/", false) == 0 {
			p.post(ctx)
		}
		if course != "failure" {
			d.expect(p.T)
		}
		if course == "rollback" {
			return errProgram
		}
		return nil
	})
	d.await(len(ends))
	slices.Sort(d.notes)
	d.expect(p.T, ends...)
}
