// SPDX-License-Identifier: Apache-2.0

// A transaction that waits for a connection costs txgate nothing. ../pools has the bursts.
package tests

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"txcoord"
)

// watchRequests passes each request to see, except the one that only waits for the death of the process.
func (b *bank) watchRequests(see func(*http.Request)) {
	b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if strings.HasPrefix(r.URL.Path, "/v1/") && !strings.HasPrefix(r.URL.Path, "/v1/programs/") {
			see(r)
		}
		return forward(r)
	})}
}

// occupy takes the pool's only connection into a transaction, until the end of the test.
func (j *joined) occupy() {
	isHolding, letGo := make(chan bool), make(chan bool)
	var holder sync.WaitGroup
	client := j.Client
	holder.Go(func() {
		client.Atomic(background, func(ctx context.Context) error {
			j.db.PingContext(ctx)
			isHolding <- true
			<-letGo
			return nil
		})
	})
	<-isHolding
	j.Cleanup(func() { close(letGo); holder.Wait() })
}

func TestAWaiterSendsNoRequest(t *testing.T) {
	j := newJoined(t, "pgx")
	j.occupy()
	j.watchRequests(func(r *http.Request) { t.Error(r.Method, r.URL.Path) })
	j.Timeout = 100 * time.Millisecond
	for _, work := range []func(context.Context) error{j.write, func(ctx context.Context) error {
		_, err := txcoord.RouteOf(ctx).Tx.Conn(ctx, j.rm, j.real)
		return err
	}} {
		err := j.Atomic(background, work)
		if j.expectWords(err, "no connection within Client.Timeout"); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	}

	j.Timeout = time.Minute
	j.must(j.Atomic(background, func(context.Context) error { return nil }))
}

func TestOneRequestKeepsAllWaitersAlive(t *testing.T) {
	t.Parallel()
	const waiters = 50
	j := newJoined(t, "pgx")
	j.occupy()
	ctx, cancel := context.WithCancel(background)
	var begins atomic.Int32
	j.watchRequests(func(r *http.Request) {
		var body struct{ Transactions []string }
		switch reader, _ := r.GetBody(); {
		case r.URL.Path == "/v1/transactions":
			begins.Add(1)
		case r.URL.Path == "/v1/keepalive":
			if json.NewDecoder(reader).Decode(&body); len(body.Transactions) == waiters {
				cancel()
			}
		case !strings.HasSuffix(r.URL.Path, "/rollback"):
			t.Error(r.Method, r.URL.Path)
		}
	})

	var group sync.WaitGroup
	for range waiters {
		group.Go(func() {
			err := j.Client.Run(ctx, func(tx *txcoord.Tx) error { tx.ID(); return j.write(tx.Context(ctx)) })
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
	}
	if group.Wait(); begins.Load() != waiters {
		t.Error(begins.Load(), " begins")
	}
}

func TestPoolsInOppositeOrdersDoNotWaitForTheTimeOut(t *testing.T) {
	t.Parallel()
	b := newBank(t, "pgx")
	var haveFirst, group sync.WaitGroup
	haveFirst.Add(2)
	for _, order := range [][]string{{"bank_pg", "bank_my"}, {"bank_my", "bank_pg"}} {
		meet := sync.OnceFunc(func() { haveFirst.Done(); haveFirst.Wait() })
		group.Go(func() {
			err := b.Client.Run(background, func(tx *txcoord.Tx) error {
				for _, rm := range order {
					conn, err := tx.Conn(background, rm, b.poolOf(rm))
					if meet(); err != nil {
						return err
					}
					execute(conn, b.insert())
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	b.expect(2)
}
