// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file leads a Run with Client.Batch from its arrival in a queue to its answer.
//
// A call arrives when its function first needs a connection. The Tx of a batch's first call is an ordinary one, and
// carries the whole batch. Each later call has a Tx of its own that never begins, and borrows the carrier's connections
// (turn.go). So the failures, handles and hooks of a function end with it.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

var (
	errRunsAlone = errors.New("txcoord: the function runs again without a batch")
	errWithdrawn = fmt.Errorf("%w: the function needs a transaction of its own, so Run will call it again without a "+
		"batch", ErrRefused)
)

type batchedState uint8

const (
	batchedNew      batchedState = iota // It has not asked for a connection yet.
	batchedWaiting                      // for its turn
	batchedInTurn                       // Its function runs.
	batchedReturned                     // Its function has returned in its turn.
	batchedOrdinary                     // Its Tx is in no batch.
)

// A batchedCall is the first try of a Run with Client.Batch. All methods take nil for another try.
type batchedCall struct {
	member
	tx     *Tx
	queue  *timedQueue
	orders chan order
	state  batchedState // guarded by the batcher
	turn   turn
}

func newBatchedCall(tx *Tx) *batchedCall {
	c := &batchedCall{tx: tx, orders: make(chan order, 1)}
	c.obey = c.take
	return c
}

// take runs under the lock of the batcher.
func (c *batchedCall) take(o order) {
	switch {
	case o == orderDenied:
		return
	case o == orderGranted:
		c.state = batchedOrdinary
		return
	case o == orderBegin:
		c.batch.shared.carrier = c.tx
		fallthrough
	case o <= orderRunGuarded:
		c.state, c.turn.shared, c.turn.isGuarded = batchedInTurn, &c.batch.shared, o == orderRunGuarded
		c.batch.shared.members = append(c.batch.shared.members, c.tx)
	case o == orderBreak:
		c.batch.shared.isBroken = true
	case c.state == batchedWaiting:
		c.state = batchedOrdinary
	}
	c.orders <- o
}

// awaitTurn precedes each request for a connection, and needs tx.mu.
func (c *batchedCall) awaitTurn(ctx context.Context) (err error) {
	if c == nil || !c.arrive() {
		return nil
	}
	select {
	case <-c.orders:
		return nil
	default:
	}

	timeOut := time.NewTimer(time.Until(c.tx.deadline))
	defer timeOut.Stop()
	select {
	case <-c.orders:
		return nil
	case <-ctx.Done():
		err = connectError{ctx.Err()}
	case <-c.tx.ctx.Done():
		err = connectError{c.tx.ctx.Err()}
	case <-timeOut.C:
		err = connectError{context.DeadlineExceeded}
	case <-c.tx.workEnded:
		err = errEnded
	}

	batcher.Lock()
	defer batcher.Unlock()
	if !c.leave() {
		<-c.orders
	}
	return err
}

func (c *batchedCall) arrive() bool {
	batcher.Lock()
	defer batcher.Unlock()
	if c.state != batchedNew {
		return false
	}
	c.state, c.queue = batchedWaiting, queueOf(c.tx.client.kind())
	c.queue.report(callArrives, &c.member)
	return true
}

// leave needs the lock of the batcher. It returns false if the call has an order already.
func (c *batchedCall) leave() bool {
	if c.state != batchedWaiting {
		return false
	}
	c.state = batchedOrdinary
	c.queue.report(callLeaves, &c.member)
	return true
}

// claim precedes work that a shared transaction cannot do. After an error, the function runs again alone.
func (c *batchedCall) claim() error {
	if c == nil {
		return nil
	}
	batcher.Lock()
	defer batcher.Unlock()
	switch {
	case c.state == batchedNew:
		c.state = batchedOrdinary
	case c.leave(): // Another goroutine of the function waits for the turn.
		c.orders <- orderAlone
	case c.state == batchedInTurn:
		if c.queue.report(callClaims, &c.member); c.state == batchedInTurn {
			return c.tx.fail(errWithdrawn)
		}
	}
	return nil
}

// borrows returns true if the call has had its turn in the transaction of another one. It needs tx.mu.
func (c *batchedCall) borrows() bool {
	return c != nil && c.turn.shared != nil && c.turn.shared.carrier != c.tx
}

// noteReturn follows the end of the function. It returns true if the call is in a batch.
func (c *batchedCall) noteReturn() bool {
	if c == nil {
		return false
	}
	batcher.Lock()
	defer batcher.Unlock()
	if c.state == batchedInTurn {
		c.state = batchedReturned
	}
	return c.state == batchedReturned
}

func (c *batchedCall) report(e event) order {
	batcher.Lock()
	c.queue.report(e, &c.member)
	batcher.Unlock()
	return <-c.orders
}

// finish ends the turn of a function that has returned this error, and waits for the end of the batch. Its results are
// those of Tx.run, or errRunsAlone.
func (c *batchedCall) finish(ctx context.Context, failure error) (retry bool, err error) {
	tx, shared := c.tx, c.turn.shared
	if failure == nil && !time.Now().Before(tx.deadline) {
		failure = context.DeadlineExceeded
	}
	if failure == nil {
		failure = c.turn.check(tx)
	}
	answer := c.report(c.turn.end(tx, failure))

	if answer == orderCommit || answer == orderRollBack {
		for _, member := range shared.members {
			leaveQuotas(member)
		}
		if tx == shared.carrier {
			retry, shared.result = tx.conclude(ctx, failure)
		} else {
			shared.result = shared.end(answer == orderCommit, failure)
		}
		answer = c.report(outcomeEvent(shared.result))
	}

	switch answer {
	case orderOutcome:
		tx.sharedID = shared.carrier.id
		if unknown, ok := errors.AsType[*UnknownError](shared.result); ok {
			return false, new(*unknown)
		}
		return retry, shared.result
	case orderOwnError:
		return false, cmp.Or(tx.explainLimit(ctx, failure, false), failure)
	case orderBreak:
		shared.sever()
	}
	return false, errRunsAlone
}

func outcomeEvent(result error) event {
	switch outcomeOf(result) {
	case "committed":
		return batchCommitted
	case "rolled_back":
		return batchRolledBack
	}
	return batchInDoubt
}
