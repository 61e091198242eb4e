// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file decides which transactions may take a connection from a limited pool. The others wait here, in order.
//
// A transaction holds its connections until its work returns, and that work may wait for a statement outside of the
// transaction. So the transactions of a joining pool leave its last connection to such statements.
//
// Transactions that need two pools can wait for each other in a circle, also through row locks, and no database sees
// that. So a transaction that holds a place gives up if another pool stands still. For a while after that, the pools
// are linked: each transaction gets its places in both together, and thus never waits with a lock.

import (
	"container/list"
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"
	"weak"
)

const (
	standstill = time.Second
	linkTime   = time.Minute

	// A transaction leaves so many connections of a pool.
	takesSpare, leavesSpare = 0, 1
)

// A quota has the places of one pool.
type quota struct {
	db weak.Pointer[sql.DB]

	// quotaMu guards the rest.
	size, spare    int // as of the latest claim; a size of 0 means no limit
	holders        map[*Tx]struct{}
	departures     int
	urgent, normal list.List            // of *claim; the urgent ones hold a place elsewhere, or are awaited
	links          map[*quota]time.Time // with the end of each link
}

type claim struct {
	tx      *Tx
	quota   *quota
	spare   int
	number  int
	queue   *list.List // nil once the claim is granted
	place   *list.Element
	granted chan struct{}
}

var (
	quotas     sync.Map // has a *quota for each weak pointer to a pool
	quotaMu    sync.Mutex
	claimCount int
)

func quotaOf(db *sql.DB) *quota {
	key := weak.Make(db)
	known, ok := quotas.Load(key)
	if !ok {
		fresh := &quota{db: key, holders: map[*Tx]struct{}{}, links: map[*quota]time.Time{}}
		if known, ok = quotas.LoadOrStore(key, fresh); !ok {
			runtime.AddCleanup(db, func(key weak.Pointer[sql.DB]) { quotas.Delete(key) }, key)
		}
	}
	return known.(*quota)
}

// limitOf also asks the driver, whose connections may come from the pool of another library.
func limitOf(db *sql.DB) int {
	if limited, ok := db.Driver().(interface{ MaxConns() int }); ok {
		return limited.MaxConns()
	}
	return db.Stats().MaxOpenConnections
}

// admit waits until tx may take a connection. isLimited is false if the pool has no limit.
func (q *quota) admit(ctx context.Context, tx *Tx, spare int) (isLimited bool, err error) {
	size := limitOf(q.db.Value())
	quotaMu.Lock()
	q.size, q.spare = size, spare
	if size == 0 || q.isHeldBy(tx) || q.isHeldBy(tx.client.Parent) { // The spare connection serves an awaited one.
		q.serve()
		quotaMu.Unlock()
		return size > 0, nil
	}

	claimCount++
	c := &claim{tx: tx, quota: q, spare: spare, number: claimCount, queue: &q.normal, granted: make(chan struct{})}
	isHolding := len(tx.places) > 0
	if isHolding || tx.isAwaited() {
		c.queue = &q.urgent
	}
	c.place = c.queue.PushBack(c)
	q.serve()
	isGranted, departures := c.queue == nil, q.departures
	quotaMu.Unlock()

	if isGranted {
		return true, nil
	}
	return true, c.wait(ctx, isHolding && tx.mayGiveWay(), departures)
}

// mayGiveWay returns true if the transaction can roll back, and try again.
func (tx *Tx) mayGiveWay() bool { return tx.client.try > 0 && tx.client.try < maxAttempts }

func (c *claim) wait(ctx context.Context, mayGiveWay bool, departures int) (err error) {
	timeOut := time.NewTimer(time.Until(c.tx.deadline))
	defer timeOut.Stop()
	var ticks <-chan time.Time
	if mayGiveWay {
		ticks = time.Tick(standstill)
	}

	for err == nil {
		select {
		case <-c.granted:
			return nil
		case <-ctx.Done():
			err = connectError{ctx.Err()}
		case <-c.tx.ctx.Done():
			err = connectError{c.tx.ctx.Err()}
		case <-timeOut.C:
			err = connectError{context.DeadlineExceeded}
		case <-c.tx.workEnded:
			err = errEnded
		case <-ticks:
			err = c.checkStandstill(&departures)
		}
	}

	quotaMu.Lock()
	defer quotaMu.Unlock()
	if c.queue != nil { // Otherwise the end of the work gives the place back.
		c.queue.Remove(c.place)
		c.quota.serve()
	}
	return err
}

func (c *claim) checkStandstill(departures *int) error {
	quotaMu.Lock()
	defer quotaMu.Unlock()
	if c.queue == nil || *departures != c.quota.departures {
		*departures = c.quota.departures
		return nil
	}

	group := append(slices.Clone(c.tx.places), c.quota)
	for _, one := range group {
		for _, other := range group {
			if one != other {
				one.links[other] = time.Now().Add(linkTime)
			}
		}
	}
	return &Error{Status: http.StatusConflict, Code: "TXC_EOVERLOAD", Retry: "transaction",
		Detail: "the transaction holds a connection, and another pool has none left"}
}

func (q *quota) isHeldBy(tx *Tx) bool {
	_, isHeld := q.holders[tx]
	return isHeld
}

func (q *quota) hasRoom(spare int) bool { return q.size == 0 || len(q.holders) < max(1, q.size-spare) }

// serve grants the claims for which there is room, also at the linked pools. It looks only at the head of each queue.
func (q *quota) serve() {
	group := []*quota{q}
	for other := range q.links {
		group = append(group, other)
	}
	for _, member := range group {
		for member.urgent.Len() > 0 && member.urgent.Front().Value.(*claim).grant() {
		}
	}

	for len(group) > 0 {
		var oldest *claim
		for _, member := range group {
			if first := member.normal.Front(); first != nil && member.urgent.Len() == 0 {
				if c := first.Value.(*claim); oldest == nil || c.number < oldest.number {
					oldest = c
				}
			}
		}
		if oldest == nil {
			break
		}
		if !oldest.grant() {
			group = slices.DeleteFunc(group, func(member *quota) bool { return member == oldest.quota })
		}
	}

	for other, end := range q.links { // After this, the other pool's queue no longer waits for this one.
		if time.Now().After(end) {
			delete(q.links, other)
		}
	}
}

func (c *claim) grant() bool {
	q := c.quota
	isAwaited, spare := c.tx.isAwaited(), c.spare
	if isAwaited && len(q.links) > 0 { // Its callers may hold all other places without using them.
		spare = takesSpare
	}
	if !q.hasRoom(spare) {
		return false
	}
	needed := []*quota{q}
	for other, end := range q.links {
		if len(c.tx.places) > 0 || isAwaited || time.Now().After(end) {
			continue
		}
		if !other.hasRoom(other.spare) {
			return false
		}
		needed = append(needed, other)
	}

	for _, one := range needed {
		one.holders[c.tx] = struct{}{}
	}
	c.tx.places = append(c.tx.places, needed...)
	c.queue.Remove(c.place)
	c.queue = nil
	close(c.granted)
	return true
}

func leaveQuotas(tx *Tx) {
	quotaMu.Lock()
	defer quotaMu.Unlock()
	for _, q := range tx.places {
		delete(q.holders, tx)
		q.departures++
	}
	for _, q := range tx.places {
		q.serve()
	}
	tx.places = nil
}

// AwaitSpare must precede a statement on db outside of a transaction. It is for packages that bring the pool of another
// library. A pool with one connection has none to spare, and the transaction that holds it may be waiting for this
// statement. So the wait fails at that transaction's time-out.
func AwaitSpare(ctx context.Context, db *sql.DB) error {
	if limitOf(db) != 1 {
		return nil
	}
	var holder *Tx
	q := quotaOf(db)
	quotaMu.Lock()
	for holder = range q.holders {
	}
	quotaMu.Unlock()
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
