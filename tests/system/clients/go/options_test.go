// SPDX-License-Identifier: Apache-2.0

// These tests are about Client.ReadOnly and Client.Recorded.
package tests

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"txcoord"
)

// runIn runs a query in each of these databases, and returns the id of the transaction.
func (b *bank) runIn(query string, rms ...string) (id string, err error) {
	err = b.Client.Run(background, func(tx *txcoord.Tx) error {
		b.calls++
		id = tx.ID()
		for _, rm := range rms {
			conn, err := tx.Conn(background, rm, map[string]*sql.DB{"bank_pg": b.pg, "bank_my": b.my}[rm])
			if err == nil {
				err = execute(conn, query)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return id, err
}

// noteSteps returns a function that gives the text of txgate's answers to commits.
func (b *bank) noteSteps() func() string {
	var mu sync.Mutex
	var all string
	b.onCommit(func(r *http.Request) (*http.Response, error) {
		response, text, err := peek(r)
		mu.Lock()
		defer mu.Unlock()
		all += text
		return response, err
	})
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return all
	}
}

func TestAReadOnlyTransactionWritesNothing(t *testing.T) {
	each(t, func(b *bank) {
		b.must(b.book(background, nil)) // txgate now expects these sessions to write.
		writes := func() (n int) {
			b.must(b.my.QueryRow("SHOW SESSION STATUS LIKE 'Handler_write'").Scan(new(string), &n))
			return n
		}
		sessions, before, steps := b.sessionIDs(), writes(), b.noteSteps()
		b.ReadOnly = true
		for _, rms := range [][]string{{"bank_pg"}, {"bank_my"}, {"bank_pg", "bank_my"}, {"bank_my", "bank_pg"}} {
			_, err := b.runIn(b.count(), rms...)
			b.must(err)
		}
		if after := writes(); after != before || b.sessionIDs() != sessions || strings.Contains(steps(), "PREPARE") {
			b.Fatalf("rows written: %v, and before %v; steps: %s", after, before, steps())
		}
		b.expect(1) // The sessions can write again.
	})
}

func TestAWriteInAReadOnlyTransactionFailsOnce(t *testing.T) {
	b := newBank(t, "postgres")
	b.ReadOnly = true
	for _, rm := range []string{"bank_my", "bank_pg"} {
		if _, err := b.runIn(fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order), rm); err == nil || b.calls != 1 {
			t.Fatalf("%s: %v after %d calls", rm, err, b.calls)
		}
		b.expect(0)
	}
}

func TestOneDatabaseIsPreparedOnlyIfItIsRecorded(t *testing.T) {
	each(t, func(b *bank) {
		for _, b.Recorded = range []bool{false, true} {
			for _, rm := range []string{"bank_pg", "bank_my"} {
				steps := b.noteSteps()
				id, err := b.runIn(fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order), rm)
				if b.must(err); strings.Contains(steps(), `"phase":"one_phase"`) == b.Recorded {
					b.Fatalf("%s, Recorded %v: %s", rm, b.Recorded, steps())
				}
				if committed, err := b.Resolve(background, id); !committed {
					b.Fatalf("%s, Recorded %v: txgate does not know its own commit: %v", rm, b.Recorded, err)
				}
			}
			b.expect(1)
		}
	})
}

func TestResolveAtAnotherTxgate(t *testing.T) {
	t.Parallel()
	b := newBank(t, "postgres")
	other := txcoord.Client{URL: os.Getenv("OTHER_TXGATE"), Key: b.Key}
	ctx, cancel := context.WithTimeout(background, time.Minute)
	defer cancel()
	const insert = "INSERT INTO booked VALUES (0)"
	alone, err := b.runIn(insert, "bank_pg")
	b.must(err)
	both, _ := b.runIn(insert, "bank_pg", "bank_my")
	b.Recorded = true
	recorded, _ := b.runIn(insert, "bank_pg")
	failed, _ := b.runIn(duplicate, "bank_pg")
	for id, wanted := range map[string]bool{alone: true, both: true, recorded: true, failed: false} {
		if committed, err := other.Resolve(ctx, id); committed != wanted || err != nil {
			t.Errorf("%s: %v, %v", id, committed, err)
		}
	}

	// The first attempt gets the answers of a txgate that does not know the transaction. Run must try again.
	var first string
	b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodPut && (first == "" || first == r.URL.Path) {
			first, r = r.URL.Path, r.Clone(r.Context())
			r.URL, _ = r.URL.Parse(other.URL + "/v1/transactions/" + failed + "/connections/bank_pg")
			r.Host = r.URL.Host
		}
		return forward(r)
	})}
	_, err = b.runIn(insert, "bank_pg")
	b.must(err)
}
