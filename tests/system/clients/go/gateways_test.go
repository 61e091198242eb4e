// SPDX-License-Identifier: Apache-2.0

// These tests are the worst moments at which a client can lose one of two gateways.
package tests

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"txcoord"
)

// A gateway is a txgate that belongs to one test.
type gateway struct {
	bank    *bank
	address string
	options []string
	process *exec.Cmd
}

func (b *bank) newGateway() *gateway {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	b.must(err)
	defer listener.Close()
	g := &gateway{bank: b, address: listener.Addr().String()}
	b.Cleanup(g.kill)
	return g
}

func (g *gateway) url() string { return "http://" + g.address }

func (g *gateway) start() *gateway {
	var command []string
	g.bank.must(json.Unmarshal([]byte(os.Getenv("TXGATE_COMMAND")), &command))
	g.process = exec.Command(command[0], slices.Concat(command[1:], []string{"--listen", g.address}, g.options)...)
	g.bank.must(g.process.Start())
	g.bank.await("txgate listens", func() bool {
		conn, err := net.Dial("tcp", g.address)
		return err == nil && conn.Close() == nil
	})
	return g
}

func (g *gateway) kill() {
	if g.process != nil {
		g.process.Process.Kill()
		g.process.Wait()
	}
}

// freeze waits until all threads have stopped. The signal reaches only one of them at first.
func (g *gateway) freeze() {
	g.process.Process.Signal(syscall.SIGSTOP)
	syscall.Wait4(g.process.Process.Pid, nil, syscall.WUNTRACED, nil)
}

func (g *gateway) thaw() { g.process.Process.Signal(syscall.SIGCONT) }

// A twoGateways is a program that uses the first of two gateways, and gets plans there.
type twoGateways struct {
	*bank
	first, second *gateway
}

func newTwoGateways(t *testing.T) *twoGateways {
	b := newBank(t, "pgx")
	p := &twoGateways{b, b.newGateway().start(), b.newGateway()}
	b.URL, b.Timeout = p.first.url()+", "+p.second.url(), 30*time.Second
	b.warmUp()
	p.second.start()
	return p
}

// eachLoss runs a test with a gateway that is killed, and with one that becomes silent.
func eachLoss(t *testing.T, test func(p *twoGateways, lose func())) {
	for name, lose := range map[string]func(*gateway){"killed": (*gateway).kill, "frozen": (*gateway).freeze} {
		t.Run(name, func(t *testing.T) {
			p := newTwoGateways(t)
			test(p, sync.OnceFunc(func() { lose(p.first) }))
		})
	}
}

// expectOnce checks that the order is booked once, after so many calls of the function.
func (p *twoGateways) expectOnce(err error, calls int) {
	p.Helper()
	if p.must(err); p.calls != calls {
		p.Errorf("%d calls, and not %d", p.calls, calls)
	}
	p.first.thaw() // It now serves the requests that it has got meanwhile.
	p.awaitNoBranch()
	p.expect(1)
}

func (b *bank) awaitNoBranch() {
	b.await("nothing is prepared", func() bool {
		return b.number(pgAdmin, "SELECT count(*) FROM pg_prepared_xacts") == 0 &&
			myAdmin.QueryRow("XA RECOVER").Scan() == sql.ErrNoRows
	})
}

func TestGatewaysLostBeforeTheBegin(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		lose()
		p.expectOnce(p.book(background, nil), 1)
	})
}

func TestGatewaysLostBeforeAConnectionIsAdded(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		fresh := open("mysql", "MYSQL_DSN") // Its connection has no plan.
		defer fresh.Close()
		p.my = fresh
		p.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			if strings.Contains(r.URL.Path, "/connections/") {
				lose()
			}
			return forward(r)
		})}
		p.expectOnce(p.book(background, nil), 2)
	})
}

func TestGatewaysLostDuringTheWork(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		p.expectOnce(p.book(background, func(*txcoord.Tx, *txcoord.Conn, *txcoord.Conn) error {
			lose()
			return nil
		}), 2)
	})
}

// The frozen gateway reads the commit after another one has told the rollback.
func TestGatewaysLostWithPreparedBranches(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		p.onCommit(func(r *http.Request) (*http.Response, error) {
			lose()
			return forward(r)
		})
		p.expectOnce(p.book(background, nil), 2)
	})
}

func TestGatewaysLostAfterTheDecision(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		p.onStep(commits, func() error { lose(); return errLost }, forward)
		err := p.book(background, nil)
		if p.number(myAdmin, p.count()) != 1 || p.number(pgAdmin, p.count()) != 1 {
			t.Error("Run has returned before the databases show the order: ", err)
		}
		p.expectOnce(err, 1)
	})
}

func TestGatewaysAreNotNeededAfterTheLastSteps(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		before := p.sessionIDs()
		p.onStep(commits, func() error { lose(); return nil }, forward)
		p.expectOnce(p.book(background, nil), 1)
		if p.sessionIDs() != before {
			t.Error("a connection was replaced")
		}
	})
}

func (p *twoGateways) bookInOnePhase(calls int) {
	p.Helper()
	_, err := p.runIn(fmt.Sprintf("INSERT INTO booked VALUES (%d)", p.order), "bank_my")
	p.first.thaw()
	if p.must(err); p.calls != calls || p.number(myAdmin, p.count()) != 1 {
		p.Errorf("booked %d times in %d calls", p.number(myAdmin, p.count()), p.calls)
	}
}

func TestGatewaysLostWithTheStepOfOnePhase(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		p.onStep("ONE PHASE", func() error { lose(); return errLost }, forward)
		p.bookInOnePhase(2)
	})
}

// A deafConn loses the server's answer to a commit in one phase.
type deafConn struct {
	net.Conn
	onCommit func()
}

func (c deafConn) Write(text []byte) (int, error) {
	n, err := c.Conn.Write(text)
	if strings.Contains(string(text), "ONE PHASE") {
		c.Read(make([]byte, 1))
		c.onCommit()
		c.Close()
	}
	return n, err
}

func TestGatewaysLostTogetherWithTheReplyOfOnePhase(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		config, err := mysql.ParseDSN(os.Getenv("MYSQL_DSN"))
		p.must(err)
		config.DialFunc = func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			return deafConn{conn, lose}, err
		}
		connector, err := mysql.NewConnector(config)
		p.must(err)
		p.my = sql.OpenDB(connector)
		defer p.my.Close()
		p.bookInOnePhase(1)
	})
}

func TestGatewaysLostWhileTheProgramGivesUp(t *testing.T) {
	p := newTwoGateways(t)
	p.expectError(p.book(background, func(*txcoord.Tx, *txcoord.Conn, *txcoord.Conn) error {
		p.first.freeze()
		return errProgram
	}), errProgram)
	p.expect(0)
}

// The last attempt ends at a gateway that has restarted, and does not know the transaction.
func TestGatewaysTellARollbackAsOne(t *testing.T) {
	for _, isPlanned := range []bool{false, true} {
		b := newBank(t, "pgx")
		g := b.newGateway().start()
		b.URL = g.url()
		if isPlanned {
			b.warmUp()
		}
		ctx, cancel := context.WithCancel(background)
		b.onCommit(func(r *http.Request) (*http.Response, error) {
			if ctx.Err() == nil {
				cancel()
				g.kill()
				g.start()
			}
			return forward(r)
		})
		err := b.book(ctx, nil)
		if err == nil || strings.Contains(err.Error(), "not known") || !strings.Contains(err.Error(), "rolled back") {
			t.Error(err)
		}
		b.awaitNoBranch()
		b.expect(0)
	}
}

func TestGatewaysDoNotHideAServiceThatHasCommittedByItself(t *testing.T) {
	eachLoss(t, func(p *twoGateways, lose func()) {
		err := p.callOnce(http.MethodPost, func(http.ResponseWriter, *http.Request) { lose() })
		p.expectError(err, txcoord.ErrMixed)
	})
}

// afterProbes holds the first commit up until the client has probed both gateways, or one of them twice.
func (p *twoGateways) afterProbes(before, after func()) {
	var probes atomic.Int32
	var once sync.Once
	p.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/healthz" {
			defer probes.Add(1)
		}
		if strings.HasSuffix(r.URL.Path, "/commit") {
			once.Do(func() {
				before()
				p.await("the client probes", func() bool { return probes.Load() >= 2 })
				after()
			})
		}
		return forward(r)
	})}
}

func TestGatewaysMayTakeLongForAnAnswer(t *testing.T) {
	p := newTwoGateways(t)
	p.afterProbes(func() {}, func() {})
	p.expectOnce(p.book(background, nil), 1)
}

func TestGatewaysThatAreAllSilentKeepTheirTransactions(t *testing.T) {
	p := newTwoGateways(t)
	p.afterProbes(func() { p.first.freeze(); p.second.freeze() }, p.first.thaw)
	p.expectOnce(p.book(background, nil), 1)
}

func TestGatewaysThatStopFinishTheirTransactions(t *testing.T) {
	p := newTwoGateways(t)
	other := newBank(t, "pgx")
	other.URL = p.URL
	p.expectOnce(p.book(background, func(*txcoord.Tx, *txcoord.Conn, *txcoord.Conn) error {
		p.first.process.Process.Signal(syscall.SIGTERM)
		for range 20 {
			other.must(other.book(background, nil))
		}
		return nil
	}), 1)
}

func TestGatewaysThatCannotServeAreLeft(t *testing.T) {
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			w.WriteHeader(http.StatusServiceUnavailable)
			io.WriteString(w, `{"status": 503, "retry": "request", "detail": "overloaded"}`)
		}
	}))
	defer refusing.Close()
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()

	b := newBank(t, "pgx")
	for spaces := range 16 { // Each text of the URL chooses its first gateway anew.
		b.URL = refusing.URL + "," + untrusted.URL + "," + strings.Repeat(" ", spaces) + os.Getenv("TXGATE")
		b.must(b.book(background, nil))
		b.expect(1)
	}
}

// The end of the waiting request would tell txgate that the program is dead.
func TestGatewaysKeepTheWaitingRequestDespiteTheProgramsTimeOuts(t *testing.T) {
	b := newBank(t, "pgx")
	b.URL = b.newGateway().start().url()
	b.HTTP = &http.Client{Timeout: 2 * time.Second,
		Transport: &http.Transport{MaxConnsPerHost: 1, ResponseHeaderTimeout: 2 * time.Second}}
	b.must(b.book(background, func(_ *txcoord.Tx, pg, _ *txcoord.Conn) error {
		if b.calls > 1 {
			return errors.New("the first attempt was rolled back")
		}
		return execute(pg, "SELECT pg_sleep(3)")
	}))
	b.expect(1)
}
