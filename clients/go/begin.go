// SPDX-License-Identifier: Apache-2.0

package txcoord

// A transaction begins at txgate as late as it can. So one that waits for a connection costs txgate nothing.

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"
)

const (
	laneWidth    = 16   // So many requests of transactions without a connection are on their way to a gateway.
	anteroomSize = 5000 // So many transactions have begun before they have asked a pool, or got its answer.
)

// A lane lets a limited number of goroutines pass, in the order of their arrival.
type lane chan struct{}

func (l lane) enter(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l lane) leave() { <-l }

// beginOptions is the body of a begin.
type beginOptions struct {
	Timeout          int               `json:"timeout"`
	Isolation        string            `json:"isolation,omitempty"`
	Name             string            `json:"name,omitempty"`
	Traceparent      string            `json:"traceparent,omitempty"`
	Recorded         bool              `json:"recorded"`
	Parent           string            `json:"parent,omitempty"`
	Ticket           string            `json:"ticket,omitempty"`
	IndependentCalls bool              `json:"independent_calls,omitempty"`
	Program          string            `json:"program"`
	Plans            map[string]wish   `json:"plans,omitempty"`
	Reports          map[string]*round `json:"reports,omitempty"`
}

func (c Client) newTx(ctx context.Context, deadline time.Time) *Tx {
	return &Tx{client: c, ctx: ctx, deadline: deadline, trace: beginTrace(ctx, c.Name), branches: map[string]*branch{},
		workEnded: make(chan struct{})}
}

// ID returns the id of the transaction (its gtrid). Each attempt has a new one.
//
// ID begins the transaction at txgate if nothing else has. If that fails, the result is "", and Run returns the error.
func (tx *Tx) ID() string {
	if tx.claim() != nil || tx.begin(context.Background(), false) != nil {
		return ""
	}
	return cmp.Or(tx.joined, tx.id)
}

// isAwaited returns true if another transaction, which may hold locks, waits for this one.
func (tx *Tx) isAwaited() bool {
	return tx.client.Parent != nil && tx.client.Parent.hasBegun.Load() || tx.hasBegun.Load() && tx.joined != ""
}

// begin does nothing if the transaction has begun. isAdmitted tells that a limited pool has a connection for it. After
// an error, the transaction can only roll back.
func (tx *Tx) begin(ctx context.Context, isAdmitted bool) error {
	if tx.hasBegun.Load() {
		return nil
	}
	tx.beginning.Lock()
	defer tx.beginning.Unlock()
	switch {
	case tx.hasBegun.Load() || tx.beginError != nil:
		return tx.beginError
	case tx.hasEnded():
		return errEnded
	}

	limited, cancel := context.WithDeadline(tx.ctx, tx.deadline)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	isUrgent := isAdmitted || tx.isAwaited()
	var err error
	if !isUrgent {
		err = tx.client.fleet.anteroom.enter(limited)
		tx.isInAnteroom = err == nil
	}
	if err == nil {
		err = tx.sendBegin(limited, tx.ownOptions(), isUrgent)
	}

	if err != nil && ctx.Err() != nil {
		err = interrupted(ctx, err)
	}
	if err != nil {
		tx.beginError = tx.fail(err)
	}
	return err
}

// leaveAnteroom also waits for a begin on another goroutine.
func (tx *Tx) leaveAnteroom() {
	tx.beginning.Lock()
	defer tx.beginning.Unlock()
	if tx.isInAnteroom {
		tx.isInAnteroom = false
		tx.client.fleet.anteroom.leave()
	}
}

// ownOptions has what only the first caller can say.
func (tx *Tx) ownOptions() beginOptions {
	c := tx.client
	return beginOptions{Name: c.Name, Traceparent: tx.trace.traceparent(), IndependentCalls: c.IndependentCalls,
		Plans: c.fleet.wishes.wishes(c.ReadOnly)}
}

// join begins a part of another service's transaction.
func (tx *Tx) join(ticket string) error {
	if err := tx.client.connect(); err != nil {
		return err
	}
	ctx, cancel := context.WithDeadline(tx.ctx, tx.deadline)
	defer cancel()
	err := tx.sendBegin(ctx, beginOptions{Ticket: ticket}, true)
	tx.client.Isolation = cmp.Or(tx.ending.Isolation, tx.client.Isolation)
	return err
}

func (tx *Tx) sendBegin(ctx context.Context, options beginOptions, isUrgent bool) error {
	c := tx.client
	options.Isolation, options.Recorded, options.Program = c.Isolation, c.Recorded, process
	var preferred *contact
	if c.Parent != nil && c.Parent.hasBegun.Load() { // Otherwise it holds nothing that this one could wait for.
		options.Parent = c.Parent.id
		if c.Parent.client.fleet == c.fleet { // Only the parent's gateway knows that the parent waits.
			preferred = &c.Parent.home
		}
	}

	earliest, _ := ctx.Deadline()
	got, err := c.repeat(ctx, preferred, func(at contact, got *answer) error {
		if !isUrgent {
			if err := at.begins.enter(ctx); err != nil {
				return err
			}
			defer at.begins.leave()
		}
		options.Timeout = max(1, int((time.Until(earliest)+time.Second-1)/time.Second))
		options.Reports = at.reports.take()
		return c.send(ctx, at, http.MethodPost, transactionsPath, options, got)
	})
	if tx.ending = got; err != nil {
		return err
	}

	tx.id, tx.joined = got.ID, got.Gtrid
	tx.home = c.fleet.at(strings.TrimSuffix(got.URL, tx.path())).contact()
	if len(got.Plans) > 0 {
		tx.planning = planning{options.Plans, got.Plans, got.PrepareFrom, map[string]*planReplies{}}
	}
	tx.home.watch.enter(c, tx.home.gateway)
	tx.home.pulse.add(tx)
	tx.hasBegun.Store(true)
	return nil
}

// leaveGateway follows the end of the transaction.
func (tx *Tx) leaveGateway() {
	if tx.hasBegun.Load() {
		tx.home.pulse.remove(tx)
		tx.home.watch.leave()
	}
}

// end asks for a commit or a rollback. Thousands of transactions without a connection can time out together.
func (tx *Tx) end(ctx context.Context, ask asker, path string, body map[string]any) (answer, error) {
	if len(tx.branches) == 0 && !tx.mayCommit && !tx.isAwaited() {
		if err := tx.home.ends.enter(ctx); err != nil {
			return answer{}, err
		}
		defer tx.home.ends.leave()
	}
	return tx.operate(ctx, ask, http.MethodPost, path, body)
}
