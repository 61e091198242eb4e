// SPDX-License-Identifier: Apache-2.0

// Package txcoord commits work on several database/sql pools atomically: in all databases, or in none.
//
// The package talks to txgate over HTTP, and keeps no log. If the program dies, txcoord's agents finish its
// transactions. The guide is doc/guide/go.md of txcoord.
package txcoord

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	maxAttempts       = 10
	defaultTimeout    = 60 * time.Second
	keepAliveInterval = 3 * time.Second  // txgate rolls back after 10 s without a request.
	requestTimeout    = 15 * time.Second // A request that waits for longer may be lost, and is repeated.
	rollbackTimeout   = 5 * time.Second  // txgate also rolls back without being asked.
)

// A Client runs transactions through a txgate. Several goroutines may use it.
//
// The client sends its key over http:// only to a loopback address, unless $TXCOORD_PLAIN_TEXT is 1.
type Client struct {
	URL       string        // of txgate, such as "http://127.0.0.1:7480"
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

	try int // of Run, from 1
}

// Run calls work in a global transaction, and commits it if work returns nil. After a temporary failure, such as a
// deadlock or a lost connection, Run rolls back and calls work again, at most ten times in all.
//
// If Run returns nil, the transaction is committed, and all its databases show the change. After an *UnknownError it
// may be committed, and after ErrMixed a part may be. After any other error nothing is committed.
//
// The end of ctx rolls the transaction back, unless the commit has been requested: then Run waits for the outcome.
//
// If ctx is that of a request which has joined its caller's transaction (see Join), work runs once, in that
// transaction. nil then means that the work commits if the caller does, and an error fails the whole request.
func (c Client) Run(ctx context.Context, work func(*Tx) error) error {
	if call := scopeOf(ctx).served; call != nil {
		return call.run(c, work)
	}
	if outer := scopeOf(ctx).tx; outer != nil {
		return outer.fail(fmt.Errorf("%w: ctx already has a transaction: use that, or give txcoord.Alone(ctx) to a Run "+
			"that shall commit by itself", ErrRefused))
	}
	if ownRuns := scopeOf(ctx).ownRuns; ownRuns != nil { // A write without Tx.Context must not commit by itself.
		ownRuns.Add(1)
		defer ownRuns.Add(-1)
	}
	if c.Parent == nil {
		c.Parent = scopeOf(ctx).parent
	}
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}
	deadline := time.Now().Add(c.Timeout)
	for attempt := 1; ; attempt++ {
		c.try = attempt
		tx, err := c.begin(ctx, deadline, "")
		if err != nil {
			return err
		}
		tx.trace.set("txcoord.attempt", attempt)
		retry, err := tx.run(ctx, work)
		if rejection := tx.rejection.Load(); retry && rejection != nil {
			if refusal(err).Retry != "" { // txgate has taken the rejected step for a lost connection.
				return *rejection
			}
			return err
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
	address := c.URL + "/v1/transactions/" + url.PathEscape(id)
	_, err = c.request(ctx, http.MethodDelete, address, nil)
	if err == nil {
		return false, nil
	}
	if refusal(err).Status == http.StatusConflict { // The commit was requested, and a repeated one tells its outcome.
		_, err = c.request(ctx, http.MethodPost, address+"/commit", map[string]any{"wait": false})
	}
	if err == nil || refusal(err).State == "rolled_back" {
		return err == nil, nil
	}
	return false, commitError(id, err)
}

// An answer has the fields of all successful answers of txgate.
type answer struct {
	ID, URL         string
	Gtrid           string // of the caller's transaction, if ID is that of a part
	Isolation       string // of a part that is serializable
	Ticket, Receipt string
	Round, Phase    string
	Steps           map[string][]string // the statements for each resource manager
	Last            bool
	Retry           string
	Pause           *int `json:"pause_ms"`
	ResponseStatus  int  `json:"response_status"` // with which a called service must answer
	Pending         []string
	Timings         *timings
	Reusable        []string // nil if this txgate has not handed out the steps
}

// request repeats a request until txgate accepts or refuses it, or ctx ends. Every request is safe to repeat.
func (c Client) request(ctx context.Context, method, url string, body any) (answer, error) {
	if err := c.check(); err != nil {
		return answer{}, err
	}
	for n := 1; ; n++ {
		var got answer
		err := c.send(ctx, method, url, body, &got)
		if method == http.MethodPut && refusal(err).State == "unknown" {
			// txgate has lost the transaction. Only this program knows that it has not asked for the commit.
			refusal(err).State, refusal(err).Retry = "rolled_back", "transaction"
		}
		_, isLinkRefused := errors.AsType[linkError](err)
		if err == nil || isLinkRefused || refusal(err).Retry == "transaction" || refusal(err).Retry == "no" {
			return got, err
		}
		if !pause(ctx, n) {
			return got, interrupted(ctx, err)
		}
	}
}

// check finds the settings with which no request can be sent, so that a repetition would be useless.
func (c Client) check() error {
	if !strings.HasPrefix(c.URL, "http://") && !strings.HasPrefix(c.URL, "https://") {
		return fmt.Errorf("txcoord: Client.URL is %q, but must begin with http:// or https://", c.URL)
	}
	if strings.ContainsAny(strings.TrimSpace(c.Key), "\r\n") {
		return errors.New("txcoord: Client.Key has several lines, but must be only the last line of the key file")
	}
	return nil
}

func (c Client) send(ctx context.Context, method, url string, body any, got *answer) error {
	limit := requestTimeout
	if options, ok := body.(beginOptions); ok { // A repeated begin would lose its turn in txgate's queue.
		limit += time.Until(options.deadline) / 2
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // This cannot fail, because the bodies have only plain values.
	}
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(c.Key))
	request.Header.Set("Content-Type", "application/json")
	if c.try > 0 {
		request.Header.Set("Txcoord-Try", strconv.Itoa(c.try))
	}
	client, err := c.httpFor(request.URL)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return explainLink(err)
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	switch {
	case err != nil || response.StatusCode == http.StatusNoContent:
		return err
	case response.StatusCode >= http.StatusOK && response.StatusCode <= http.StatusAccepted:
		return json.Unmarshal(text, got)
	}
	if problem := new(Error); json.Unmarshal(text, problem) == nil && problem.Retry != "" {
		json.Unmarshal(text, got) // A refusal also lists the reusable connections.
		return problem
	}
	return fmt.Errorf("%s answers %s, and not as txgate does", url, response.Status)
}

// pauseAfter waits before another try of the transaction, for the time that txgate has told. If txgate has not
// answered, it waits as for a repeated request.
func (tx *Tx) pauseAfter(ctx context.Context) bool {
	if tx.pause == nil {
		return pause(ctx, tx.client.try)
	}
	return sleep(ctx, time.Duration(*tx.pause)*time.Millisecond)
}

// pause waits after request n, for a random time of at most a second.
func pause(ctx context.Context, n int) bool {
	least := min(5*time.Millisecond<<min(n, 7), 500*time.Millisecond)
	return sleep(ctx, least+rand.N(least))
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
	return ctx.Err() == nil
}
