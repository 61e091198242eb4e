// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	silenceLimit = 500 * time.Millisecond // A request without an answer for so long makes the client probe.
	probeTimeout = time.Second
)

// errGatewayLost ends the requests to a gateway that has failed its probe.
var errGatewayLost = errors.New("the gateway does not answer")

// A fleet has what the process knows of the gateways of one Client.URL, for one key.
type fleet struct {
	listed   []*gateway              // in a random order, which spreads the processes
	current  atomic.Pointer[gateway] // takes new transactions
	byURL    sync.Map                // also has the gateways that a load balancer has led to
	wishes   wishList
	anteroom lane
	inquirer inquirer
}

// A gateway is one txgate, or a load balancer.
type gateway struct {
	url          string
	reports      reportQueue
	watch        watch
	pulse        pulse
	begins, ends lane

	mu       sync.Mutex      // guards the rest
	life     context.Context // ends when the gateway is lost, and is then replaced
	lose     context.CancelFunc
	checked  chan struct{} // is closed at the end of the running check; nil if none runs
	refusing bool          // The running check must find a successor even if the gateway answers.
}

// A contact is a gateway until its next loss. A transaction does not outlive its contact.
type contact struct {
	*gateway
	life context.Context
}

func (at contact) isLost() bool { return at.life.Err() != nil }

func (g *gateway) contact() contact {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.life == nil || g.life.Err() != nil {
		g.life, g.lose = context.WithCancel(context.Background())
	}
	return contact{g, g.life}
}

// fleets has a *fleet for each URL and key.
var fleets sync.Map

// connect sets c.fleet. It finds the settings with which no request can be sent, so that a repetition would be useless.
func (c *Client) connect() error {
	name := [2]string{c.URL, c.Key}
	if known, ok := fleets.Load(name); ok {
		c.fleet = known.(*fleet)
		return nil
	}
	if strings.ContainsAny(strings.TrimSpace(c.Key), "\r\n") {
		return errors.New("txcoord: Client.Key has several lines, but must be only the last line of the key file")
	}

	f := &fleet{anteroom: make(lane, anteroomSize)}
	for address := range strings.SplitSeq(c.URL, ",") {
		address = strings.TrimSuffix(strings.TrimSpace(address), "/")
		if !isGatewayURL(address) {
			return fmt.Errorf("txcoord: Client.URL is %q, but must be addresses that begin with http:// or https://, "+
				"with commas between them", c.URL)
		}
		if g := f.at(address); !slices.Contains(f.listed, g) {
			f.listed = append(f.listed, g)
		}
	}
	rand.Shuffle(len(f.listed), func(i, j int) { f.listed[i], f.listed[j] = f.listed[j], f.listed[i] })
	f.current.Store(f.listed[0])
	known, _ := fleets.LoadOrStore(name, f)
	c.fleet = known.(*fleet)
	return nil
}

func (f *fleet) at(url string) *gateway {
	g, ok := f.byURL.Load(url)
	if !ok {
		g, _ = f.byURL.LoadOrStore(url, &gateway{url: url, begins: make(lane, laneWidth), ends: make(lane, laneWidth)})
	}
	return g.(*gateway)
}

// check looks for a successor of g, in the background. The result is closed when that has ended.
//
// g is lost if it fails its probe while another gateway answers. If all are silent, the fault may be in this process or
// its network, and the transactions have nowhere else to go. A gateway that refuses work keeps its transactions, but
// gets no new ones.
func (c Client) check(g *gateway, isRefusing bool) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refusing = g.refusing || isRefusing
	if g.checked == nil {
		g.checked = make(chan struct{})
		go c.runCheck(g)
	}
	return g.checked
}

func (c Client) runCheck(g *gateway) {
	others := c.fleet.after(g)
	hasFailed := len(others) > 0 && !c.probe(g)

	g.mu.Lock()
	defer g.mu.Unlock()
	if hasFailed || g.refusing {
		g.mu.Unlock()
		successor := c.firstThatAnswers(others)
		g.mu.Lock()
		if successor != nil {
			c.fleet.current.CompareAndSwap(g, successor)
		}
		if successor != nil && hasFailed && g.lose != nil {
			g.lose()
		}
	}
	close(g.checked)
	g.checked, g.refusing = nil, false
}

// after returns the other listed gateways, in the order of a ring. So two gateways that refuse work cannot hand a
// process back and forth while a third one is well.
func (f *fleet) after(g *gateway) []*gateway {
	at := slices.Index(f.listed, g)
	return slices.Concat(f.listed[at+1:], f.listed[:max(at, 0)])
}

// firstThatAnswers probes all these gateways at the same time. It returns nil if all of them fail.
func (c Client) firstThatAnswers(gateways []*gateway) *gateway {
	answers := make([]chan bool, len(gateways))
	for i, g := range gateways {
		answers[i] = make(chan bool, 1)
		go func() { answers[i] <- c.probe(g) }()
	}
	for i, g := range gateways {
		if <-answers[i] {
			return g
		}
	}
	return nil
}

// probe returns true if the gateway accepts a new connection and answers. A proxy may hide /healthz with the status
// 404, and tells of a dead gateway with a status from 500.
func (c Client) probe(g *gateway) bool {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, g.url+"/healthz", nil)
	if err != nil {
		return false
	}
	client, err := c.httpFor(request.URL)
	if err != nil {
		return false
	}
	request.Close = true
	response, err := apart(client).Do(request)
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode < http.StatusInternalServerError
}

// watchSilence checks the gateway again and again, until ctx ends. A request can wait for a long time at a gateway that
// is well, for example for a lock. The result spares a request that is answered soon any further cost.
func (c Client) watchSilence(ctx context.Context, g *gateway) *time.Timer {
	return time.AfterFunc(silenceLimit, func() {
		for ctx.Err() == nil {
			<-c.check(g, false)
			sleep(ctx, silenceLimit)
		}
	})
}
