// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file decides which calls share a batch, and what each of them does next. It has the events and orders of
// txc_batcher.h, and the rules of src/core/client/batching/function_queue.c of txcoord, which explains them. It has no
// clock and no lock. All times are in milliseconds.

import (
	"container/list"
	"math"
	"slices"
)

const (
	batchCalls    = 32
	lingerTime    = 2
	batchPatience = 50
	batchRunTime  = 100
	batchHoldTime = 200
	fewTurns      = 4
	guardedCalls  = 256
	wastedBatches = 4
	pauseTime     = 1000
	slowTurns     = 32
	drainBackoff  = 4
	longestDrain  = 1000
	never         = math.MaxInt64
)

type event uint8

const (
	tick event = iota
	callArrives
	callLeaves
	callClaims
	callSucceeded
	callUndone
	callWithdrawn
	callSpoiled
	batchCommitted
	batchRolledBack
	batchInDoubt
)

type order uint8

const (
	orderBegin order = iota + 1
	orderRun
	orderRunGuarded
	orderGranted
	orderDenied
	orderCommit
	orderRollBack
	orderOutcome
	orderOwnError
	orderAlone
	orderBreak
)

// A member is a call as its queue knows it.
type member struct {
	obey       func(order)   // is called within a step
	place      *list.Element // while it waits in the queue
	batch      *batch        // nil while it waits in the queue
	turnEnd    event         // 0 until its turn has ended
	wasDelayed bool
}

type batchPhase uint8

const (
	phaseRunning batchPhase = iota
	phaseBroken
	phaseEnding
)

type batch struct {
	phase            batchPhase
	hasLane          bool
	began, since     int64
	turns            int
	first, current   *member
	finished, seated []*member

	shared sharedTx // The queue does not look at this.
}

func (b *batch) holdsCalls() bool { return b.phase == phaseRunning && len(b.finished) > 0 }

type queue struct {
	counts            *BatchCounts
	now               int64
	waiting           list.List // of *member
	batches           []*batch
	present, expected int
	expectedUntil     int64
	guarded, wasted   int
	pauseEnd          int64
	slow, drainAt     int64
	drainEnd          int64
	tuner             tuner
}

func newQueue(counts *BatchCounts, now int64) *queue {
	return &queue{counts: counts, now: now, guarded: guardedCalls, drainAt: slowTurns, tuner: newTuner()}
}

// step takes an event. m is nil for a tick.
func (q *queue) step(e event, m *member, now int64) {
	now = max(now, q.now)
	q.tuner.noteTime(q.present, now-q.now)
	if q.now = now; now >= q.expectedUntil {
		q.expected = 0
	}

	switch e {
	case callArrives:
		m.place = q.waiting.PushBack(m)
		q.present++
		q.expected = max(0, q.expected-1)
	case callLeaves:
		if m.batch != nil {
			m.batch.seated = slices.DeleteFunc(m.batch.seated, func(other *member) bool { return other == m })
		}
		q.letGo(m)
	case callClaims:
		q.claim(m)
	case callSucceeded, callUndone, callWithdrawn, callSpoiled:
		q.endTurn(m, e)
	case batchCommitted, batchRolledBack, batchInDoubt:
		q.endBatch(m.batch, e)
	}
	q.expire()
	q.startBatches()
}

func (q *queue) letGo(m *member) {
	if m.batch == nil {
		q.waiting.Remove(m.place)
	}
	q.present--
}

func (q *queue) orderFinally(o order, m *member) {
	if m.turnEnd != 0 && (o == orderAlone || o == orderBreak) {
		q.counts.Repeated++
	}
	q.letGo(m)
	m.obey(o)
}

func (q *queue) giveTurn(b *batch, o order) {
	b.current, b.seated, b.since = b.seated[0], b.seated[1:], q.now
	b.turns++
	b.current.obey(o)
}

func (q *queue) unseat(b *batch, isSlow bool) {
	head := q.waiting.Front()
	for _, m := range b.seated {
		if isSlow && m.wasDelayed {
			q.orderFinally(orderAlone, m)
			continue
		}
		if m.wasDelayed, m.batch = m.wasDelayed || isSlow, nil; head == nil {
			m.place = q.waiting.PushBack(m)
		} else {
			m.place = q.waiting.InsertBefore(m, head)
		}
	}
	b.seated = nil
}

func (q *queue) beginEnding(b *batch, o order) {
	b.phase, b.since = phaseEnding, q.now
	b.current.obey(o)
}

func (q *queue) isDraining() bool { return q.now < q.drainEnd }

func (q *queue) lanes() int {
	if q.isDraining() {
		return 1
	}
	return q.tuner.lanes
}

func (q *queue) notePace(turnTime int64) {
	if turnTime < batchPatience {
		if q.isDraining() && turnTime < batchRunTime/fewTurns {
			q.tuner = newTuner()
		}
		if q.slow = max(0, q.slow-1); q.slow == 0 {
			q.drainAt = slowTurns
		}
	} else if q.slow++; q.slow >= q.drainAt {
		q.drainAt *= drainBackoff
		q.drainEnd = q.now + min(2*turnTime, longestDrain)
	}
}

func (q *queue) endTurn(m *member, e event) {
	b := m.batch
	q.notePace(q.now - b.since)
	if q.guarded = max(0, q.guarded-1); e != callSucceeded {
		q.guarded = guardedCalls
	}
	if e == callSpoiled || e != callSucceeded && b.turns == 1 || b.phase == phaseBroken {
		m.turnEnd = callSpoiled
		q.unseat(b, false)
		q.beginEnding(b, orderRollBack)
		return
	}

	if m.turnEnd = e; q.now >= b.began+batchRunTime {
		q.unseat(b, b.turns <= fewTurns && !q.isDraining())
	}
	if len(b.seated) == 0 {
		q.beginEnding(b, orderCommit)
		return
	}
	if b.finished = append(b.finished, m); q.guarded > 0 {
		q.giveTurn(b, orderRunGuarded)
	} else {
		q.giveTurn(b, orderRun)
	}
}

func (q *queue) close(b *batch) {
	q.counts.Batches++
	q.counts.Calls += int64(b.turns)
	q.counts.Largest = max(q.counts.Largest, int64(b.turns))
	q.batches = slices.DeleteFunc(q.batches, func(other *batch) bool { return other == b })
}

func (q *queue) claim(m *member) {
	if m.batch.turns > 1 {
		m.obey(orderDenied)
		return
	}
	q.unseat(m.batch, false)
	q.orderFinally(orderGranted, m)
	q.close(m.batch)
	q.tuner.noteAnswers(1, q.now)
}

func (m *member) answerAfter(outcome event) order {
	switch {
	case m.batch.turns == 1:
		return orderOutcome
	case outcome == batchRolledBack:
		return orderAlone
	case m.turnEnd == callSucceeded || m.turnEnd == callSpoiled:
		return orderOutcome
	case m.turnEnd == callUndone && outcome == batchCommitted:
		return orderOwnError
	}
	return orderAlone
}

func (q *queue) endBatch(b *batch, outcome event) {
	answers := 0
	for _, m := range append(b.finished, b.current) {
		answer := m.answerAfter(outcome)
		if answer != orderAlone {
			answers++
		}
		q.orderFinally(answer, m)
	}
	q.noteWaste(b.turns, answers)
	q.close(b)
	q.tuner.noteAnswers(answers, q.now)

	if q.expected == 0 {
		q.expectedUntil = q.now + lingerTime
	}
	q.expected += answers
}

func (q *queue) noteWaste(turns, answers int) {
	if turns == 1 {
		return
	}
	if q.wasted++; 2*answers >= turns {
		q.wasted = 0
	}
	if q.wasted >= wastedBatches {
		q.pauseEnd = q.now + pauseTime
	}
}

func (q *queue) laneEnd(b *batch) int64 { return max(b.since+batchPatience, q.drainEnd) }

func (q *queue) expire() {
	for _, b := range q.batches {
		if q.now >= q.laneEnd(b) {
			b.hasLane = false
			q.unseat(b, true)
		}
		if !b.holdsCalls() || q.now < b.began+batchHoldTime {
			continue
		}
		q.orderFinally(orderBreak, b.finished[0])
		for _, m := range b.finished[1:] {
			q.orderFinally(orderAlone, m)
		}
		b.phase, b.finished = phaseBroken, nil
	}
}

func (q *queue) hasFreeLane() bool {
	taken := 0
	for _, b := range q.batches {
		if b.hasLane {
			taken++
		}
	}
	return taken < q.lanes()
}

// wakeTime returns when the next tick is due, or never.
func (q *queue) wakeTime() (wake int64) {
	if wake = never; q.waiting.Len() > 0 && q.hasFreeLane() {
		wake = q.expectedUntil
	}
	for _, b := range q.batches {
		if b.hasLane && q.waiting.Len()+len(b.seated) > 0 {
			wake = min(wake, q.laneEnd(b))
		}
		if b.holdsCalls() {
			wake = min(wake, b.began+batchHoldTime)
		}
	}
	return wake
}

func (q *queue) startBatches() {
	for q.waiting.Len() > 0 && q.now < q.pauseEnd {
		q.orderFinally(orderAlone, q.waiting.Front().Value.(*member))
	}

	share := min((q.present+q.expected+q.lanes()-1)/q.lanes(), batchCalls)
	for q.waiting.Len() > 0 && (q.waiting.Len() >= share || q.expected == 0) && q.hasFreeLane() {
		b := &batch{hasLane: true, began: q.now, seated: make([]*member, min(share, q.waiting.Len()))}
		for i := range b.seated {
			b.seated[i] = q.waiting.Remove(q.waiting.Front()).(*member)
			b.seated[i].batch = b
		}
		b.first = b.seated[0]
		q.batches = append(q.batches, b)
		q.giveTurn(b, orderBegin)
	}
}
