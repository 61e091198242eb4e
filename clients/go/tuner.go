// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file chooses the number of lanes of a queue. It has the rules of src/core/client/batching/tuner.c of txcoord,
// which explains them. All times are in milliseconds.

const (
	mostLanes              = 64
	windowTime             = 100
	windowAnswers          = 64
	windowAnswersPerCaller = 3
	longWindowTime         = 500
	windowAnswersPerLane   = 16
	restWindows            = 6
	longRestWindows        = 24
	longestRest            = 4000
	trialMargin            = 1.1
)

type tuner struct {
	lanes, bestLanes int // They differ during a trial.
	bestPower        float64
	goesUp           bool
	restEnd          int64
	window           window
}

type window struct {
	busyTime, callTime int64
	answers, peak      int
}

func newTuner() tuner { return tuner{lanes: 1, bestLanes: 1, goesUp: true} }

func (t *tuner) noteTime(present int, elapsed int64) {
	if present > 0 {
		t.window.busyTime += elapsed
	}
	t.window.callTime += int64(present) * elapsed
	t.window.peak = max(t.window.peak, present)
}

// beginTrial returns false if there is no further number of lanes in the present direction.
func (t *tuner) beginTrial() bool {
	most := min(t.window.peak, mostLanes)
	used := min(t.bestLanes, most)
	if t.lanes = (used + 1) / 2; t.goesUp {
		t.lanes = min(2*used, most)
	}
	if t.lanes == used {
		t.lanes = t.bestLanes
	}
	return t.lanes != t.bestLanes
}

func (t *tuner) rest(windows, now int64) {
	t.lanes, t.goesUp = t.bestLanes, !t.goesUp
	t.restEnd = now + min(windows*t.window.busyTime, longestRest)
}

func (t *tuner) noteAnswers(answers int, now int64) {
	w := &t.window
	w.answers += answers
	callers := min(w.peak, t.lanes*batchCalls)
	isFull := w.busyTime >= windowTime && w.answers >= max(windowAnswers, windowAnswersPerCaller*callers)
	isLong := w.busyTime >= longWindowTime && w.answers >= windowAnswersPerLane*t.lanes
	if now < t.restEnd || !isFull && !isLong {
		return
	}

	power := float64(w.answers) * float64(w.answers) / (float64(w.busyTime) * float64(w.callTime))
	switch {
	case t.lanes == t.bestLanes:
		if t.bestPower = power; !t.beginTrial() {
			t.goesUp = !t.goesUp
			t.beginTrial()
		}
	case power > t.bestPower*trialMargin:
		if t.bestLanes, t.bestPower = t.lanes, power; !t.beginTrial() {
			t.rest(restWindows, now)
		}
	case power < t.bestPower/2:
		t.rest(longRestWindows, now)
	default:
		t.rest(restWindows, now)
	}
	t.window = window{}
}
