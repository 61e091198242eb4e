// SPDX-License-Identifier: Apache-2.0

// These tests take a gateway away at each request of a transaction, and put unfit gateways and proxies in its way.
package tests

import (
	"bytes"
	"context"
	"crypto/x509"
	"database/sql"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"txcoord"
)

// A shape is a kind of transaction. It says what happens in each database: "write", "read", "call" or nothing.
type shape struct {
	pg, my, isolation    string
	isRecorded, isPooled bool
	isLostByService      bool // The called service loses its gateway, and not the caller.
}

var shapes = map[string]shape{
	"two writers":          {pg: "write", my: "write"},
	"PostgreSQL alone":     {pg: "write"},
	"MariaDB alone":        {my: "write"},
	"recorded":             {pg: "write", isRecorded: true},
	"reader in PostgreSQL": {pg: "read", my: "write"},
	"reader in MariaDB":    {pg: "write", my: "read"},
	"serializable":         {pg: "write", my: "write", isolation: "serializable"},
	"serializable reader":  {pg: "read", my: "write", isolation: "serializable"},
	"call":                 {pg: "write", my: "call"},
	"call and reader":      {pg: "read", my: "call"},
	"service":              {pg: "write", my: "call", isLostByService: true},
	"pooled":               {pg: "write", my: "write", isPooled: true},
	"pooled alone":         {pg: "write", isPooled: true},
}

// runShape books the order in a transaction of this shape.
func (b *bank) runShape(client txcoord.Client, s shape, service string) error {
	caller := http.Client{Transport: &txcoord.Transport{Services: []string{service}}}
	return client.Atomic(background, func(ctx context.Context) (err error) {
		use := func(action, rm string, db *sql.DB) error {
			if action == "call" {
				request, _ := http.NewRequestWithContext(ctx, http.MethodPost, service, nil)
				response, err := caller.Do(request)
				if err == nil {
					response.Body.Close()
				}
				return err
			}
			conn, err := txcoord.RouteOf(ctx).Tx.Conn(ctx, rm, db)
			if err != nil {
				return err
			}
			return execute(conn, map[string]string{"write": b.insertOrder(), "read": b.count()}[action])
		}
		if s.pg != "" {
			err = use(s.pg, "bank_pg", b.pg)
		}
		if s.my != "" && err == nil {
			err = use(s.my, "bank_my", b.my)
		}
		return err
	})
}

// loseAt kills the first gateway before or after a request, and returns false if the transaction has fewer moments.
func loseAt(t *testing.T, s shape, isPlanned bool, moment int32) bool {
	b := newBank(t, "pgx")
	caller, callee := &b.Client, new(b.Client)
	if s.isLostByService {
		caller, callee = callee, caller
	}
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if db, err := txcoord.DB(r.Context(), "bank_my", b.my); err == nil {
			db.ExecContext(r.Context(), b.insertOrder())
		}
	})
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		callee.Join(handler).ServeHTTP(w, r)
	}))
	defer service.Close()
	defer b.my.Close()
	if s.isPooled {
		b.pg.Close()
		b.pg, _ = sql.Open("pgx", os.Getenv("PG_POOLED_DSN")+" default_query_exec_mode=simple_protocol")
	}
	defer b.pg.Close()

	first := b.newGateway().start()
	defer first.kill()
	b.Isolation, b.Recorded, b.Timeout = s.isolation, s.isRecorded, 30*time.Second
	b.useFirst(first.url(), os.Getenv("OTHER_TXGATE"))
	for n := 0; isPlanned && n < 2; n++ {
		b.must(b.runShape(*caller, s, service.URL))
		b.order = lastOrder.Add(1)
	}

	var moments atomic.Int32
	// Each request has three moments: before it, with its answer lost, and after its answer.
	passMoment := func() bool {
		isReached := moments.Add(1) == moment
		if isReached {
			first.kill()
		}
		return isReached
	}
	b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if r.URL.Host != first.address || !strings.HasPrefix(r.URL.Path, "/v1/transactions") {
			return forward(r)
		}
		passMoment()
		response, _, err := peek(r)
		if passMoment() {
			return nil, errLost
		}
		passMoment()
		return response, err
	})}
	err, wanted := b.runShape(*caller, s, service.URL), 1
	if s.isLostByService && strings.Contains(fmt.Sprint(err), "status 503") {
		wanted = 0
	} else if err != nil {
		t.Fatalf("planned: %v, moment %d: %v", isPlanned, moment, err)
	}
	isReached := moments.Swap(moment) >= moment // No later request kills the gateway.

	b.awaitNoBranch()
	for admin, action := range map[*sql.DB]string{pgAdmin: s.pg, myAdmin: s.my} {
		if times := b.number(admin, b.count()); (action == "write" || action == "call") && times != wanted {
			t.Fatalf("planned: %v, moment %d: booked %d times", isPlanned, moment, times)
		}
	}
	return isReached
}

func TestSlowLossOfAGatewayAtEachMoment(t *testing.T) {
	for name, s := range shapes {
		t.Run(name, func(t *testing.T) {
			for _, isPlanned := range []bool{false, true} {
				moment := int32(1)
				for loseAt(t, s, isPlanned, moment) {
					moment++
				}
				if moment == 1 {
					t.Error("the gateway was never lost")
				}
			}
		})
	}
}

var urlTexts atomic.Int32

// useFirst gives the client these gateways, and makes it stay with the first one.
func (b *bank) useFirst(urls ...string) {
	b.URL = strings.Join(urls, ",") + strings.Repeat(" ", int(urlTexts.Add(1))) // Each text chooses anew.
	client := b.Client
	client.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if !strings.HasPrefix(r.URL.String(), urls[0]+"/") {
			return nil, errLost
		}
		return forward(r)
	})}
	b.must(client.Run(background, onlyBegin))
}

// withoutKeys gives the gateway a keyring that lacks the program's key.
func (g *gateway) withoutKeys() *gateway {
	g.options = []string{"--keyring", os.Getenv("OTHER_KEYRING")}
	return g
}

func TestGatewaysWithAnotherKeyringAreLeft(t *testing.T) {
	b := newBank(t, "pgx")
	unfit := b.newGateway().withoutKeys().start().url() + "," + b.newGateway().withoutKeys().start().url()
	for spaces := range 12 {
		b.URL = unfit + "," + strings.Repeat(" ", spaces) + os.Getenv("TXGATE")
		b.must(b.book(background, nil))
		b.expect(1)
	}

	for _, b.URL = range []string{unfit, unfit + "," + b.newGateway().url()} { // The third one is down.
		b.calls = 0
		if err := b.book(background, nil); !strings.Contains(fmt.Sprint(err), "keyring") || b.calls > 1 ||
			errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	}
}

func TestGatewaysWithAnotherKeyringDoNotHideTheOutcome(t *testing.T) {
	for _, isOwn := range []bool{false, true} {
		b := newBank(t, "pgx")
		first, second := b.newGateway().start(), b.newGateway()
		b.useFirst(first.url(), second.url())
		unfit, fit := second, first
		if isOwn {
			unfit, fit = first, second
		}

		var refusals atomic.Int32
		b.onStep(commits, func() error {
			first.kill()
			unfit.withoutKeys().start()
			return errLost
		}, func(r *http.Request) (*http.Response, error) {
			response, err := forward(r)
			if err == nil && response.StatusCode == http.StatusUnauthorized && refusals.Add(1) == 3 {
				fit.start()
			}
			return response, err
		})
		b.must(b.book(background, nil))
		b.expect(1)
	}
}

func TestGatewaysThatAreOlderAskForAnUpgrade(t *testing.T) {
	b := newBank(t, "pgx")
	older := os.Getenv("OTHER_TXGATE")
	b.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if r.URL.String() == older+"/v1/transactions" {
			body := strings.NewReader(`{"of_a_later_release": true}`)
			r = r.Clone(r.Context())
			r.Body, r.ContentLength, r.GetBody = io.NopCloser(body), body.Size(), nil
		}
		return forward(r)
	})}
	for spaces := range 8 {
		b.URL = older + "," + strings.Repeat(" ", spaces) + os.Getenv("TXGATE")
		b.must(b.book(background, nil))
		b.expect(1)
	}
	b.URL = older
	if err := b.book(background, nil); !strings.Contains(fmt.Sprint(err), "upgrade txgate") {
		t.Error(err)
	}
}

// callOnce books the order, and calls a service that does not join.
func (b *bank) callOnce(method string, handle http.HandlerFunc) error {
	service := httptest.NewServer(handle)
	defer service.Close()
	caller := http.Client{Transport: &txcoord.Transport{Services: []string{service.URL}}}
	return b.book(background, func(tx *txcoord.Tx, _, _ *txcoord.Conn) error {
		request, _ := http.NewRequestWithContext(tx.Context(background), method, service.URL, nil)
		_, err := caller.Do(request)
		return err
	})
}

func TestGatewaysDoNotRepeatACallWithoutAResponse(t *testing.T) {
	p := newTwoGateways(t)
	err := p.callOnce(http.MethodPost, func(http.ResponseWriter, *http.Request) {
		p.first.kill()
		panic(http.ErrAbortHandler)
	})
	if err == nil || p.calls != 1 {
		t.Errorf("%v after %d calls", err, p.calls)
	}
	p.expect(0)
}

func TestGatewaysTakeALookUpWithoutAReceiptForHarmless(t *testing.T) {
	p := newTwoGateways(t)
	err := p.callOnce(http.MethodGet, func(http.ResponseWriter, *http.Request) { p.first.kill() })
	if err == nil || errors.Is(err, txcoord.ErrMixed) {
		t.Error(err)
	}
	p.expect(0)
}

func TestGatewaysThatStayDownDoNotHideAServiceThatHasCommittedByItself(t *testing.T) {
	b := newBank(t, "pgx")
	only := b.newGateway().start()
	b.URL = only.url()
	b.warmUp()
	b.Timeout = 2 * time.Second
	err := b.callOnce(http.MethodPost, func(http.ResponseWriter, *http.Request) { only.kill() })
	b.expectError(err, txcoord.ErrMixed)
}

// txgate takes each such cut for the program's death, so a longer transaction could never commit.
func TestGatewaysBehindAProxyThatCutsTheWaitingRequest(t *testing.T) {
	for name, answer := range map[string]func(http.ResponseWriter){
		"closes": func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"502":    func(w http.ResponseWriter) { w.WriteHeader(http.StatusBadGateway) },
		"504":    func(w http.ResponseWriter) { w.WriteHeader(http.StatusGatewayTimeout) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBank(t, "pgx")
			g := b.newGateway()
			target, _ := url.Parse(g.url())
			relay := httputil.NewSingleHostReverseProxy(target) // It passes the header Host on.
			relay.Transport = &http.Transport{}
			relay.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { answer(w) }
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.URL.Path, "/programs/") {
					ctx, cancel := context.WithTimeout(r.Context(), time.Second)
					defer cancel()
					r = r.WithContext(ctx)
				}
				relay.ServeHTTP(w, r)
			}))
			defer proxy.Close()
			g.start()

			b.URL = proxy.URL
			b.must(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
				if b.calls > 2 {
					return errors.New("the second attempt was rolled back, too")
				}
				return execute(pg, "SELECT pg_sleep(2)")
			}))
			b.expect(1)
		})
	}
}

func TestGatewaysLeaveNoGoroutines(t *testing.T) {
	p := newTwoGateways(t)
	before := runtime.NumGoroutine()
	lose := sync.OnceFunc(p.first.kill)
	for n := range 100 {
		ctx, cancel := context.WithCancel(background)
		p.book(ctx, func(*txcoord.Tx, *txcoord.Conn, *txcoord.Conn) error {
			if n == 50 {
				lose()
			}
			if n%3 == 0 {
				cancel()
			}
			return map[bool]error{true: errProgram}[n%3 == 1]
		})
		cancel()
	}
	const ofTheSecondGateway = 12 // for the waiting request and the idle connections
	p.await("the goroutines have ended", func() bool { return runtime.NumGoroutine() <= before+ofTheSecondGateway })
	if times := p.number(pgAdmin, p.count()); times != 33 || p.number(myAdmin, p.count()) != times {
		t.Errorf("booked %d times", times)
	}
}

// withTLS gives the gateways a certificate, and makes the package's own HTTP client trust it.
func (b *bank) withTLS(gateways ...*gateway) {
	donor := httptest.NewTLSServer(nil)
	defer donor.Close()
	key, err := x509.MarshalPKCS8PrivateKey(donor.TLS.Certificates[0].PrivateKey)
	b.must(err)
	write := func(kind string, content []byte) string {
		file := filepath.Join(b.TempDir(), "tls.pem")
		b.must(os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), 0o600))
		return file
	}
	certificate := write("CERTIFICATE", donor.Certificate().Raw)
	b.Setenv("TXCOORD_CA", certificate)
	for _, g := range gateways {
		g.options = []string{"--tls-cert", certificate, "--tls-key", write("PRIVATE KEY", key)}
	}
}

// net/http goes on with a handshake after its request has ended.
func TestSlowHandshakesWithAFrozenGatewayEnd(t *testing.T) {
	b := newBank(t, "pgx")
	frozen, well := b.newGateway(), b.newGateway()
	b.withTLS(frozen, well)
	frozen.start().freeze()
	well.start()
	for spaces := range 8 {
		b.URL = "https://" + frozen.address + "," + strings.Repeat(" ", spaces) + "https://" + well.address
		b.must(b.book(background, nil))
		b.expect(1)
	}
	stacks := make([]byte, 1<<20)
	b.await("no handshake is left", func() bool {
		return !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("clientHandshake"))
	})
}
