// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file gives each kind of call its queue, with a lock and a clock.

import (
	"maps"
	"net/http"
	"sync"
	"time"
)

// An empty queue keeps what it has measured for so many milliseconds.
const idleTime = 10_000

// BatchCounts shows whether batches form. Calls divided by Batches is their mean size.
type BatchCounts struct {
	Batches  int64 // the transactions of calls with Client.Batch, also those with one call
	Calls    int64 // the calls that have run in them
	Largest  int64 // the most calls in one batch
	Repeated int64 // the calls that have run in a batch with others, and then had to run again alone
}

// CountBatches returns the counts of all clients since the start of the process. Any goroutine may call it.
func CountBatches() BatchCounts {
	batcher.Lock()
	defer batcher.Unlock()
	return batcher.counts
}

// A kind has the options in which the calls of a batch must agree.
type kind struct {
	fleet                      *fleet
	http                       *http.Client
	timeout                    time.Duration
	isolation, name            string
	readOnly, independentCalls bool
}

func (c Client) kind() kind {
	return kind{c.fleet, c.HTTP, c.Timeout, c.Isolation, c.Name, c.ReadOnly, c.IndependentCalls}
}

// The lock of the batcher guards all queues, and the state of their calls.
var batcher = struct {
	sync.Mutex
	queues  map[kind]*timedQueue
	counts  BatchCounts
	start   time.Time
	sweptAt int64
}{queues: map[kind]*timedQueue{}, start: time.Now()}

func batcherTime() int64 { return time.Since(batcher.start).Milliseconds() }

type timedQueue struct {
	*queue
	timer  *time.Timer
	tickAt int64 // never unless the timer runs
}

// queueOf needs the lock.
func queueOf(k kind) *timedQueue {
	now := batcherTime()
	if now >= batcher.sweptAt+idleTime {
		batcher.sweptAt = now
		maps.DeleteFunc(batcher.queues, func(_ kind, q *timedQueue) bool {
			return q.present == 0 && now >= q.now+idleTime
		})
	}
	if batcher.queues[k] == nil {
		batcher.queues[k] = &timedQueue{queue: newQueue(&batcher.counts, now), tickAt: never}
	}
	return batcher.queues[k]
}

// report needs the lock.
func (q *timedQueue) report(e event, m *member) {
	q.step(e, m, batcherTime())
	wake := q.wakeTime()
	if wake >= q.tickAt {
		return
	}

	q.tickAt = wake
	left := time.Until(batcher.start.Add(time.Duration(wake) * time.Millisecond))
	if q.timer == nil {
		q.timer = time.AfterFunc(left, q.tick)
	} else {
		q.timer.Reset(left)
	}
}

func (q *timedQueue) tick() {
	batcher.Lock()
	defer batcher.Unlock()
	q.tickAt = never
	q.report(tick, nil)
}
