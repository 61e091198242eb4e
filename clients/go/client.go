// SPDX-License-Identifier: Apache-2.0

// Package txcoord commits work on several database/sql pools atomically: in all databases, or in none.
//
// The package talks to txgate over HTTP, and keeps no log. If the program dies, txcoord's agents finish its
// transactions. The guide is doc/guide/go.md of txcoord.
package txcoord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

const (
	maxAttempts     = 10
	defaultTimeout  = 60 * time.Second
	requestTimeout  = 15 * time.Second // A request that waits for longer may be lost, and is repeated.
	rollbackTimeout = 5 * time.Second  // txgate also rolls back without being asked.
)

// A Client runs transactions through txgate. Several goroutines may use it.
//
// With several gateways in URL, the process stays with one of them until that fails, and then goes on with another.
//
// The client sends its key over http:// only to a loopback address, unless $TXCOORD_PLAIN_TEXT is 1.
type Client struct {
	URL       string        // of txgate, such as "http://127.0.0.1:7480"; several have commas between them
	Key       string        // the last line of the client's key file
	Timeout   time.Duration // for the waits and the work of all attempts, and again for a commit; 0 means 60 s
	Isolation string        // "read committed", "repeatable read" or "serializable"; "" means each database's default
	Name      string        // says what the transactions are for, in logs and traces; at most 32 characters of ASCII
	ReadOnly  bool          // The transactions only read. They then write no marker, and cost no fsync.
	Recorded  bool          // Resolve can always tell the outcome. A single database then commits in two phases, too.
	HTTP      *http.Client  // nil means a shared client, which trusts the authority in $TXCOORD_CA, or the system's
	Parent    *Tx           // an open transaction whose work runs this client's transactions, and waits for them

	// IndependentCalls promises that no called service needs to see the work of another one, or of the caller. They can
	// then use the same database.
	IndependentCalls bool

	// Batch lets the functions of goroutines whose clients have equal options share one transaction and one commit. Each
	// gets its own true answer, but a function can run twice, and no lock separates it from the others of its batch.
	Batch bool

	try   int    // of Run, from 1
	fleet *fleet // is set by connect
}

// Run calls work in a global transaction, and commits it if work returns nil. After a temporary failure, such as a
// deadlock, a lost connection or a lost gateway, Run rolls back and calls work again, at most ten times in all.
//
// The transaction begins at txgate only when it needs to: at its first connection, its first call of a service, or
// Tx.ID. Until then, it waits in this process, and costs txgate nothing.
//
// If Run returns nil, the transaction is committed, and all its databases show the change. After an *UnknownError it
// may be committed, and after ErrMixed a part may be. After any other error nothing is committed.
//
// The end of ctx rolls the transaction back, unless the commit has been requested: then Run waits for the outcome.
//
// If ctx is that of a request which has joined its caller's transaction (see Join), work runs once, in that
// transaction. nil then means that the work commits if the caller does, and an error fails the whole request.
//
// Run refuses the context of an open transaction: pass that context to the statements, or give the inner Run
// Alone(ctx). A transaction that holds a connection tries again if another pool stands still for a second, which ends a
// deadlock between two pools. Run ends the session of a connection that it cannot return in a clean state, and after a
// switchover those of all idle connections. If other code has left a transaction open on a pooled connection, Run ends
// that session, too, and fails with TXC_EPROTO.
//
// If the gateway is lost during the commit, Run asks another one for the outcome. The databases of called services may
// then show the commit up to a second later. While it has transactions, a process keeps one request to txgate waiting,
// which ignores the time-outs of Client.HTTP. If a proxy cuts that request short, the open transactions are tried
// again, and the process does without it for ten minutes.
func (c Client) Run(ctx context.Context, work func(*Tx) error) error {
	if call := scopeOf(ctx).served; call != nil {
		return call.run(c, work)
	}
	if outer := scopeOf(ctx).tx; outer != nil {
		return outer.fail(fmt.Errorf("%w: ctx already has a transaction: use that, or give txcoord.Alone(ctx) to a "+
			"Run that shall commit by itself", ErrRefused))
	}
	if err := checkLostContext(ctx); err != nil {
		return err
	}
	if err := cmp.Or(c.connect(), ctx.Err()); err != nil {
		return err
	}
	if ownRuns := scopeOf(ctx).ownRuns; ownRuns != nil { // A write without Tx.Context must not commit by itself.
		ownRuns.Add(1)
		defer ownRuns.Add(-1)
	}
	if c.Parent == nil {
		c.Parent = scopeOf(ctx).parent
	}
	if err := c.Parent.claim(); err != nil {
		return err
	}
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}

	var last *Tx
	result := errPanic
	defer func() {
		if last != nil {
			runHooks(last.hooks.take(), outcomeOf(result))
		}
	}()
	result = c.runTries(ctx, func(tx *Tx) error {
		last = tx
		return work(tx)
	})
	return result
}

func (c Client) runTries(ctx context.Context, work func(*Tx) error) error {
	deadline := time.Now().Add(c.Timeout)
	mayShare := c.Batch && !c.Recorded && (c.Parent == nil || c.Parent.hasEnded())
	for attempt := 1; ; attempt++ {
		c.try = attempt
		tx := c.newTx(ctx, deadline)
		tx.trace.set("txcoord.attempt", attempt)
		if mayShare {
			tx.batched, mayShare = newBatchedCall(tx), false
		}
		retry, err := tx.run(ctx, work)
		if err == errRunsAlone {
			if err = tx.explainLimit(ctx, ctx.Err(), !time.Now().Before(deadline)); cmp.Or(err, ctx.Err()) != nil {
				return cmp.Or(err, ctx.Err())
			}
			attempt--
			continue
		}
		if tx.lacksReceipt.Load() && err != nil && !errors.Is(err, ErrMixed) {
			return fmt.Errorf("%w: %s: a called service has reported success without a receipt, and may have "+
				"committed by itself; the rest is rolled back", ErrMixed, tx.id)
		}
		if rejection := tx.rejection.Load(); retry && rejection != nil {
			if refusal(err).Retry != "" { // txgate has taken the rejected step for a lost connection.
				return *rejection
			}
			return err
		}
		if retry && tx.lacksResponse.Load() && tx.ending.Reusable == nil { // The advice is not that of its own gateway.
			return fmt.Errorf("%w: %w", &Error{Status: http.StatusConflict, Code: "TXC_ECALL", Retry: "no",
				State: "rolled_back", Detail: "a call has brought no receipt, so the work is not repeated"}, err)
		}
		if !retry || attempt == maxAttempts {
			return err
		}
		if !tx.pauseAfter(ctx) {
			return interrupted(ctx, err)
		}
		if !time.Now().Before(deadline) {
			return err
		}
	}
}

// Atomic is like Run, but gives work a context that belongs to the transaction. With that context, statements on
// joining pools and requests through a Transport are a part of it.
func (c Client) Atomic(ctx context.Context, work func(ctx context.Context) error) error {
	return c.Run(ctx, func(tx *Tx) error { return work(tx.Context(ctx)) })
}

// Resolve tells whether the transaction with this id is committed. It rolls the transaction back if txgate has not
// got its commit, so the answer is final. If ctx or Client.Timeout ends first, Resolve returns an *UnknownError.
// Without Client.Recorded, that also happens if txgate has forgotten the transaction, and the log has no record of it.
func (c Client) Resolve(ctx context.Context, id string) (committed bool, err error) {
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if err = c.connect(); err != nil {
		return false, commitError(id, err)
	}
	address := transactionsPath + "/" + url.PathEscape(id)
	_, err = c.askAny(ctx, http.MethodDelete, address, nil)
	if err == nil {
		return false, nil
	}
	if refusal(err).Status == http.StatusConflict { // The commit was requested, and a repeated one tells its outcome.
		_, err = c.askAny(ctx, http.MethodPost, address+"/commit", map[string]any{"wait": false})
	}
	if err == nil || refusal(err).State == "rolled_back" {
		return err == nil, nil
	}
	return false, commitError(id, err)
}

// pauseAfter waits before another try of the transaction, for the time that txgate has told. If txgate has not
// answered, it waits as for a repeated request.
func (tx *Tx) pauseAfter(ctx context.Context) bool {
	if tx.pause == nil {
		return pause(ctx, tx.client.try)
	}
	return sleep(ctx, time.Duration(*tx.pause)*time.Millisecond)
}
