// SPDX-License-Identifier: Apache-2.0

package txcoord

// A Run whose context has lost its call would commit by itself, even if the caller rolls back. The context cannot show
// that loss, but the goroutine can: it inherits the profiler's labels of the handler, and its stack trace has them.

import (
	"context"
	"fmt"
	"regexp"
	"runtime/pprof"
	"strconv"
	"sync"
	"sync/atomic"
)

const callLabel = "txcoord_call"

var (
	openCalls     sync.Map // has a *servedCall for each value of the label
	openCallCount atomic.Int64
	lastCallLabel atomic.Int64

	callInHeader = regexp.MustCompile(callLabel + `: (\d+)`)
)

// label marks the goroutine of the handler, and all goroutines that it starts.
func (call *servedCall) label(ctx context.Context, handler func(context.Context)) {
	name := strconv.FormatInt(lastCallLabel.Add(1), 10)
	openCalls.Store(name, call)
	openCallCount.Add(1)
	defer openCalls.Delete(name)
	defer openCallCount.Add(-1)
	pprof.Do(ctx, pprof.Labels(callLabel, name), handler)
}

// checkLostContext fails the call, too, because its handler may ignore the error.
func checkLostContext(ctx context.Context) error {
	if openCallCount.Load() == 0 || scopeOf(ctx) != (scope{}) {
		return nil
	}
	name := callInHeader.FindSubmatch(goroutineHeader())
	if name == nil {
		return nil
	}
	call, isOpen := openCalls.Load(string(name[1]))
	if !isOpen {
		return nil
	}
	return call.(*servedCall).part.fail(fmt.Errorf("%w: a Run in a called service has lost its request: %s", ErrRefused,
		noContextText))
}
