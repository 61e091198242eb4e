// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	watchPeriod = 25 * time.Second       // txgate answers the waiting request after this time.
	refusalTime = 200 * time.Millisecond // A request that fails sooner has not waited at txgate.
	watchBreak  = 10 * time.Minute       // So long, the client does without a request that is cut short.
)

// process is the name of this process at the gateways.
var process = rand.Text()

// A watch keeps one request waiting at a gateway. If the process dies, the connection closes, and the gateway rolls its
// transactions back at once. The request ends by itself when the process has no more transactions there.
type watch struct {
	mu        sync.Mutex // guards the rest
	open      int        // transactions
	isWanted  bool       // A transaction has begun since the present request was sent.
	isRunning bool
	notBefore time.Time
}

// enter counts a transaction until leave. The waiting request uses the settings of c.
func (w *watch) enter(c Client, g *gateway) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open++
	w.isWanted = true
	if !w.isRunning && time.Now().After(w.notBefore) {
		w.isRunning = true
		go w.run(c, g)
	}
}

func (w *watch) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open--
}

func (w *watch) goesOn() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isRunning = (w.open > 0 || w.isWanted) && time.Now().After(w.notBefore)
	w.isWanted = false
	return w.isRunning
}

func (w *watch) run(c Client, g *gateway) {
	for failures := 0; w.goesOn(); {
		start := time.Now()
		err := c.wait(g)
		if c.isCutShort(g, err, time.Since(start)) { // Each repetition would roll transactions back again.
			w.mu.Lock()
			w.notBefore = time.Now().Add(watchBreak)
			w.mu.Unlock()
		}
		if err == nil && time.Since(start) > time.Second {
			failures = 0
			continue
		}

		// This request is the first to notice the end of an idle gateway.
		failures++
		c.check(g, false)
		pause(context.Background(), failures+2)
	}
}

// wait sends the waiting request once. Its limit is for a gateway that has vanished.
func (c Client) wait(g *gateway) error {
	ctx, cancel := context.WithTimeout(context.Background(), watchPeriod+requestTimeout)
	defer cancel()
	request, client, err := c.newRequest(ctx, http.MethodPut, g.url+"/v1/programs/"+process, struct{}{})
	if err != nil {
		return err
	}
	return exchange(apart(client), request, new(answer))
}

// isCutShort returns true if a proxy or the program's own transport has ended the wait. That looks like the end of the
// gateway, except that the gateway still answers.
func (c Client) isCutShort(g *gateway, err error, waited time.Duration) bool {
	if failure, ok := errors.AsType[*net.OpError](err); ok && failure.Op == "dial" {
		return false
	}
	return err != nil && refusal(err).Status == 0 && waited > refusalTime && waited < watchPeriod && c.probe(g)
}
