// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file asks txgate how the work of served calls has ended, for those that have hooks.

import (
	"context"
	"log"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	firstQuestion = 10 * time.Millisecond // The pause doubles after each answer "pending".
	lastQuestion  = time.Second
	maxReceipts   = 100 // in one request
)

// An inquiry is a call whose hooks wait for its outcome.
type inquiry struct {
	client  Client
	receipt string
	hooks   []hook
	pause   time.Duration
}

// An inquirer puts the questions that are due at the same time into one request.
type inquirer struct {
	mu       sync.Mutex
	due      []*inquiry
	isAsking bool
}

func (q *inquirer) askLater(call *inquiry) {
	call.pause = min(max(2*call.pause, firstQuestion), lastQuestion)
	time.AfterFunc(call.pause, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.due = append(q.due, call); !q.isAsking {
			q.isAsking = true
			go q.askAll()
		}
	})
}

func (q *inquirer) askAll() {
	for {
		q.mu.Lock()
		due := q.due
		q.due, q.isAsking = nil, len(due) > 0
		q.mu.Unlock()
		if len(due) == 0 {
			return
		}
		for some := range slices.Chunk(due, maxReceipts) {
			q.ask(some)
		}
	}
}

func (q *inquirer) ask(calls []*inquiry) {
	receipts := make([]string, len(calls))
	for i, call := range calls {
		receipts[i] = call.receipt
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	got, err := calls[0].client.askAny(ctx, http.MethodPost, "/v1/receipts/outcomes",
		map[string]any{"receipts": receipts})
	if refusal(err).Retry == "no" {
		log.Printf("txcoord: the hooks of %d calls will not run: %v", len(calls), err)
		return
	}

	for i, call := range calls {
		if len(got.States) != len(calls) || got.States[i] == "pending" {
			q.askLater(call)
		} else {
			go runHooks(call.hooks, got.States[i])
		}
	}
}

// awaitOutcome lets the hooks of a served call run in the background. result is the error with which its part has ended.
func (tx *Tx) awaitOutcome(result error) {
	switch hooks := tx.hooks.take(); {
	case len(hooks) == 0:
	case result == nil:
		tx.client.fleet.inquirer.askLater(&inquiry{client: tx.client, receipt: tx.ending.Receipt, hooks: hooks})
	default:
		go runHooks(hooks, outcomeOf(result))
	}
}
