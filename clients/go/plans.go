// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	kindLifetime = 30 * time.Second      // txgate then checks the session again.
	maxWishes    = 8                     // An unused plan costs the gateway a little work.
	reportDelay  = 20 * time.Millisecond // So long, a report waits for a begin that takes it along.
)

// A plan has the steps of a branch in advance, for every connection of one kind. With plans, a transaction waits only
// for its begin and for the decision.
type plan struct {
	Begin, Prepare []string
}

// planReplies tell txgate which steps of a plan have run.
type planReplies struct {
	Begin   *reply `json:"begin"`
	Prepare *reply `json:"prepare,omitempty"`
}

// A wish asks for a plan.
type wish struct {
	Kind     string `json:"kind"`
	ReadOnly bool   `json:"read_only,omitempty"`
}

// A wishList has the latest kind of the databases that were used last. Several goroutines may use it.
type wishList struct {
	mu   sync.Mutex
	uses []databaseUse // the latest one first
}

type databaseUse struct {
	rm, kind string
	at       time.Time
}

func (l *wishList) note(rm, kind string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uses = slices.DeleteFunc(l.uses, func(use databaseUse) bool { return use.rm == rm })
	l.uses = slices.Insert(l.uses[:min(len(l.uses), maxWishes-1)], 0, databaseUse{rm, kind, time.Now()})
}

// wishes returns the member "plans" of a begin.
func (l *wishList) wishes(isReadOnly bool) map[string]wish {
	l.mu.Lock()
	defer l.mu.Unlock()
	wishes := make(map[string]wish, len(l.uses))
	for _, use := range l.uses {
		if time.Since(use.at) < kindLifetime {
			wishes[use.rm] = wish{use.kind, isReadOnly}
		}
	}
	return wishes
}

// planning is the state of a transaction's plans.
type planning struct {
	wishes      map[string]wish
	plans       map[string]plan // nil after the first request, which ends them
	prepareFrom int
	ran         map[string]*planReplies // nil if txgate has given no plans
}

// beginAsPlanned returns false if the branch must be asked for, which also continues a beginning that has failed.
func (b *branch) beginAsPlanned(ctx context.Context) bool {
	p := &b.tx.planning
	steps, isPlanned := p.plans[b.rm]
	if !isPlanned || !b.session.hasKind(b.rm, p.wishes[b.rm].Kind) {
		return false
	}
	result := b.run(ctx, step{phase: "begin", statements: steps.Begin})
	p.ran[b.rm] = &planReplies{Begin: &result}
	return result.Error == ""
}

// prepareAsPlanned prepares all branches, or none. The commit then tells txgate how that has ended.
func (tx *Tx) prepareAsPlanned(ctx context.Context) {
	p := &tx.planning
	if p.plans == nil || len(p.ran) < p.prepareFrom {
		return
	}
	steps := make(map[string][]string, len(p.ran))
	for rm := range p.ran {
		if steps[rm] = p.plans[rm].Prepare; len(steps[rm]) == 0 {
			return
		}
	}
	for rm, result := range tx.runSteps(ctx, answer{Phase: "prepare", Steps: steps}) {
		p.ran[rm].Prepare = result
	}
}

// A reportQueue has the replies to the last steps of committed transactions, until a begin takes them to their gateway.
// A report only saves the agents work, so it may be lost. Several goroutines may use the queue.
type reportQueue struct {
	mu       sync.Mutex
	waiting  []*Tx
	since    time.Time // of the first one
	hasTimer bool      // A timer for each report would wake a thread each time, so one timer serves many.
}

func (q *reportQueue) add(tx *Tx) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting = append(q.waiting, tx); len(q.waiting) == 1 {
		q.since = time.Now()
	}
	if !q.hasTimer {
		q.hasTimer = true
		time.AfterFunc(reportDelay, q.sendLate)
	}
}

// take returns the member "reports" of a begin.
func (q *reportQueue) take() map[string]*round {
	q.mu.Lock()
	defer q.mu.Unlock()
	reports := make(map[string]*round, len(q.waiting))
	for _, tx := range q.waiting {
		reports[tx.id] = tx.done
	}
	q.waiting = nil
	return reports
}

func (q *reportQueue) sendLate() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if left := reportDelay - time.Since(q.since); len(q.waiting) > 0 && left > 0 {
		time.AfterFunc(left, q.sendLate)
		return
	}
	for _, tx := range q.waiting {
		body := tx.withReplies(map[string]any{})
		go tx.client.send(context.Background(), tx.home, http.MethodPost, tx.path()+"/commit", body, new(answer))
	}
	q.waiting, q.hasTimer = nil, false
}
