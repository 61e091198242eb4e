// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A Quota keeps the last connection of a joining pool from transactions. A transaction holds its connection until its
// work returns, and that work may wait for a statement outside of the transaction. It is for packages that bring the
// pool of another library. Several goroutines may use it.
type Quota struct {
	Size func() int // returns the most connections that the pool opens; 0 means no limit

	mu      sync.Mutex // guards the rest
	holders []*Tx
	waiting []*claim // in the order of their arrival
}

type claim struct {
	tx      *Tx
	granted chan struct{}
}

// Admit waits until tx may take a connection for its branch in the resource manager rm. After an error the transaction
// can only roll back.
func (q *Quota) Admit(ctx context.Context, tx *Tx, rm string) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	// The last connection also serves a transaction for which another one waits.
	if tx.ended || tx.failed() != nil || tx.branches[rm] != nil || tx.client.Parent != nil && q.has(tx.client.Parent) ||
		slices.Contains(tx.quotas, q) {
		return nil
	}
	c := &claim{tx, make(chan struct{})}
	tx.quotas = append(tx.quotas, q)
	q.change(func() { q.waiting = append(q.waiting, c) })

	ctx, cancel := context.WithDeadline(ctx, tx.deadline)
	defer cancel()
	select {
	case <-c.granted:
		return nil
	case <-ctx.Done():
		q.leave(tx)
		return tx.fail(fmt.Errorf("%s: %w", rm, connectError{ctx.Err()}))
	}
}

func (q *Quota) has(tx *Tx) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Contains(q.holders, tx)
}

func (q *Quota) leave(tx *Tx) {
	q.change(func() {
		q.holders = slices.DeleteFunc(q.holders, func(holder *Tx) bool { return holder == tx })
		q.waiting = slices.DeleteFunc(q.waiting, func(c *claim) bool { return c.tx == tx })
	})
}

// change calls edit, and then admits the transactions for which there is room.
func (q *Quota) change(edit func()) {
	size := q.Size()
	q.mu.Lock()
	defer q.mu.Unlock()
	edit()
	for len(q.waiting) > 0 && (size == 0 || len(q.holders) < max(1, size-1)) {
		close(q.waiting[0].granted)
		q.holders, q.waiting = append(q.holders, q.waiting[0].tx), q.waiting[1:]
	}
}

// AwaitSpare must precede a statement outside of a transaction. A pool with one connection has none to spare, and the
// transaction that holds it may be waiting for this statement. So the wait fails at that transaction's time-out.
func (q *Quota) AwaitSpare(ctx context.Context) error {
	var holder *Tx
	if q.Size() == 1 {
		q.mu.Lock()
		if len(q.holders) > 0 {
			holder = q.holders[0]
		}
		q.mu.Unlock()
	}
	if holder == nil {
		return nil
	}
	select {
	case <-holder.workEnded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(holder.deadline)):
		return fmt.Errorf("txcoord: %w: a transaction holds the pool's only connection: allow a second connection, "+
			"or give the statement the context of that transaction", context.DeadlineExceeded)
	}
}
