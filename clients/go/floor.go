// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"bytes"
	"container/list"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const floorTick = patience / 20

// A floor lets the transactions and writes of several goroutines follow each other, so that each transaction can roll
// back by itself. A handle holds it for a write, and while it has a savepoint. The floor only avoids refusals: a handle
// that has waited for too long goes ahead, and the stack keeps the data right.
type floor struct {
	share *Share

	mu        sync.Mutex // guards the rest
	holders   []*Handle  // of one goroutine
	goroutine string     // of the holders, or "" if that is not known
	waiting   list.List  // of *floorClaim
	isTicking bool
	idleTicks int // since the holder has got the floor
}

type floorClaim struct {
	handle  *Handle
	granted chan struct{}
}

// helpersNest is set when a handle has waited in vain. The program probably uses the pool inside of its own
// transactions. From then on, a goroutine does not wait for itself. Its name costs some microseconds each time.
var helpersNest atomic.Bool

// goroutineHeader returns the first line of the goroutine's stack trace, with its number and its labels.
func goroutineHeader() []byte {
	trace := make([]byte, 1024)
	header, _, _ := bytes.Cut(trace[:runtime.Stack(trace, false)], []byte("\n"))
	return header
}

func goroutineName() string {
	name, _, _ := bytes.Cut(goroutineHeader(), []byte("["))
	return string(name)
}

func (f *floor) take(ctx context.Context, h *Handle) error {
	f.mu.Lock()
	if slices.Contains(f.holders, h) {
		f.mu.Unlock()
		return nil
	}
	if len(f.holders) == 0 || f.goroutine != "" && f.goroutine == goroutineName() {
		f.holders = append(f.holders, h)
		f.mu.Unlock()
		return nil
	}

	claim := &floorClaim{h, make(chan struct{})}
	place := f.waiting.PushBack(claim)
	if !f.isTicking {
		f.isTicking, f.idleTicks = true, 0
		time.AfterFunc(floorTick, f.tick)
	}
	f.mu.Unlock()

	err := f.share.await(ctx, claim.granted, f.share.halted)
	if err != nil {
		f.mu.Lock()
		f.waiting.Remove(place)
		f.mu.Unlock()
		f.leave(h)
	}
	return err
}

// keep tells that the calling goroutine goes on with the floor, if h has it.
func (f *floor) keep(h *Handle) {
	if !helpersNest.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.goroutine == "" && slices.Contains(f.holders, h) {
		f.goroutine = goroutineName()
	}
}

// leave does nothing if h does not have the floor.
func (f *floor) leave(h *Handle) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at := slices.Index(f.holders, h); at >= 0 {
		if f.holders = slices.Delete(f.holders, at, at+1); len(f.holders) == 0 {
			f.passOn()
		}
	}
}

func (f *floor) passOn() {
	f.holders, f.goroutine, f.idleTicks = f.holders[:0], "", 0
	if first := f.waiting.Front(); first != nil {
		claim := f.waiting.Remove(first).(*floorClaim)
		f.holders = append(f.holders, claim.handle)
		close(claim.granted)
	}
}

// tick counts only the time in which no statement runs, because a holder with a slow statement waits for no handle.
func (f *floor) tick() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isTicking = f.waiting.Len() > 0; !f.isTicking {
		return
	}
	if f.idleTicks += len(f.share.turn); time.Duration(f.idleTicks)*floorTick >= patience {
		helpersNest.Store(true)
		f.passOn()
	}
	time.AfterFunc(floorTick, f.tick)
}
