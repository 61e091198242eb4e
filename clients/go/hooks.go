// SPDX-License-Identifier: Apache-2.0

package txcoord

// This file keeps the functions that shall run after the end of a transaction.

import (
	"context"
	"fmt"
	"log"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// AfterCommit lets hook run once after the transaction of ctx has committed, when all its databases show the rows.
// Any goroutine may call it until the transaction's function returns.
//
// Hooks run in the order of their registration, before Run returns. In a called service, they run in the background
// when the work of that call has committed. No hook runs for a try that is repeated, or if the outcome is unknown or
// mixed. Nor does this one run if it was registered inside of a sql.Tx or a savepoint that has rolled back. A crash of
// the program can skip a hook, so use an outbox for work that must not be lost.
//
// hook gets a copy of ctx that is not cancelled, and whose statements commit by themselves. Its panic is logged, and
// changes no outcome.
//
// With a context whose statements commit by themselves, hook runs at once. With any other context that has no open
// transaction, the result is ErrRefused.
func AfterCommit(ctx context.Context, hook func(context.Context)) error {
	return addHook(ctx, hook, true)
}

// AfterRollback is like AfterCommit for work that has rolled back: the whole transaction, or the sql.Tx or savepoint in
// which hook was registered. With a context whose statements commit by themselves, hook never runs.
func AfterRollback(ctx context.Context, hook func(context.Context)) error {
	return addHook(ctx, hook, false)
}

type hook struct {
	ctx           context.Context
	run           func(context.Context)
	isAfterCommit bool
	from          origin
	isUndone      bool // A rollback to a savepoint has undone its work.
}

// An origin tells when and by whom a hook was registered, or a savepoint set.
type origin struct {
	at        time.Time
	goroutine string // "" if that is not known
}

// usesHooks is set by the first hook. The name of a goroutine costs some microseconds for each savepoint.
var usesHooks atomic.Bool

func originNow() origin {
	if !usesHooks.Load() {
		return origin{at: time.Now()}
	}
	return origin{time.Now(), goroutineName()}
}

type hookList struct {
	mu    sync.Mutex
	hooks []hook
}

func addHook(ctx context.Context, run func(context.Context), isAfterCommit bool) error {
	tx, h := scopeOf(ctx).tx, hook{ctx: ctx, run: run, isAfterCommit: isAfterCommit}
	if tx == nil {
		route := RouteOf(ctx)
		if route.NoWrites == nil && isAfterCommit {
			h.call()
		}
		return route.NoWrites
	}

	usesHooks.Store(true)
	h.from = originNow()
	tx.hooks.mu.Lock()
	defer tx.hooks.mu.Unlock()
	if tx.hasEnded() {
		return errEnded
	}
	tx.hooks.hooks = append(tx.hooks.hooks, h)
	return nil
}

// undoSince marks the hooks that a rollback to a savepoint takes back. It fails if another goroutine has registered
// one, which may belong to the savepoint's work or to other work.
func (l *hookList) undoSince(savepoint origin) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.hooks) - 1; i >= 0 && l.hooks[i].from.at.After(savepoint.at); i-- {
		h := &l.hooks[i]
		if !h.isUndone && savepoint.goroutine != "" && h.from.goroutine != savepoint.goroutine {
			return fmt.Errorf("%w: another goroutine has registered a hook since the Begin or the savepoint that "+
				"rolls back: register it on the goroutine of that transaction, or after its end", ErrRefused)
		}
		h.isUndone = true
	}
	return nil
}

// take empties the list, after the work has ended.
func (l *hookList) take() []hook {
	l.mu.Lock()
	defer l.mu.Unlock()
	hooks := l.hooks
	l.hooks = nil
	return hooks
}

// runHooks takes a result of outcomeOf.
func runHooks(hooks []hook, outcome string) {
	if outcome != "committed" && outcome != "rolled_back" {
		return
	}
	for _, h := range hooks {
		if h.isAfterCommit == (outcome == "committed" && !h.isUndone) {
			h.call()
		}
	}
}

func (h hook) call() {
	defer func() {
		if failure := recover(); failure != nil {
			log.Printf("txcoord: a hook has panicked: %v\n%s", failure, debug.Stack())
		}
	}()
	h.run(context.WithValue(context.WithoutCancel(h.ctx), scopeKey{}, scope{isAlone: true}))
}
