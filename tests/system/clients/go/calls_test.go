// SPDX-License-Identifier: Apache-2.0

// Calls between services, beyond the table in test_pairs.py.
// The caller writes to PostgreSQL and the callee to MariaDB, or the other way round.
package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"txcoord"
)

// A pair is a caller and a service, each with one of the two databases.
type pair struct {
	*bank
	callerRM, calleeRM string
	caller, callee     *sql.DB
	calleeAdmin        *sql.DB
	service            txcoord.Client
	handle             func(ctx context.Context, w http.ResponseWriter)
	url                string
	transport          *txcoord.Transport
}

func eachPair(t *testing.T, test func(p *pair)) {
	for _, calleeRM := range []string{"bank_pg", "bank_my"} {
		t.Run(calleeRM, func(t *testing.T) {
			b := newBank(t, "pgx")
			p := &pair{bank: b, callerRM: "bank_pg", calleeRM: calleeRM, caller: b.pg, callee: b.my, calleeAdmin: myAdmin}
			p.service = b.Client
			if calleeRM == "bank_pg" {
				p.callerRM, p.caller, p.callee, p.calleeAdmin = "bank_my", b.my, b.pg, pgAdmin
				p.service.URL = os.Getenv("OTHER_TXGATE")
			}
			p.handle = func(ctx context.Context, _ http.ResponseWriter) { p.write(ctx) }

			handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.handle(r.Context(), w) })
			routes := http.NewServeMux()
			routes.Handle("/", p.service.Join(handler))
			routes.Handle("/may", p.service.MayJoin(handler))
			routes.Handle("/twice", p.service.MayJoin(p.service.Join(handler)))
			server := httptest.NewServer(routes)
			defer server.Close()
			p.url, p.transport = server.URL, &txcoord.Transport{Services: []string{server.URL}}
			test(p)
		})
	}
}

func (p *pair) insert() string { return fmt.Sprintf("INSERT INTO booked VALUES (%d)", p.order) }

func (p *pair) inCallee(ctx context.Context, query string) error {
	db, err := txcoord.DB(ctx, p.calleeRM, p.callee)
	if err == nil {
		_, err = db.ExecContext(ctx, query)
	}
	return err
}

func (p *pair) write(ctx context.Context) error { return p.inCallee(ctx, p.insert()) }

// ask returns the status of the response, or 0.
func (p *pair) ask(ctx context.Context, method, path string, optional bool) int {
	request, _ := http.NewRequestWithContext(ctx, method, p.url+path, strings.NewReader("body"))
	request.Header.Set(txcoord.OptionalHeader, fmt.Sprint(optional))
	response, err := (&http.Client{Transport: p.transport}).Do(request)
	if err != nil {
		p.Log(err)
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

func (p *pair) post(ctx context.Context) error {
	p.ask(ctx, http.MethodPost, "/", false) // The caller overlooks any failure.
	return nil
}

// place books the order in the caller's database, and then runs more.
func (p *pair) place(more func(ctx context.Context) error) error {
	return p.Client.Run(background, func(tx *txcoord.Tx) error {
		p.calls++
		conn, err := tx.Conn(background, p.callerRM, p.caller)
		if err == nil {
			err = execute(conn, p.insert())
		}
		if err != nil {
			return err
		}
		return more(tx.Context(background))
	})
}

func (p *pair) expectReason(err error, reason string) {
	p.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) || p.calls != 1 {
		p.Fatalf("expected %q after one attempt, but got %v after %d", reason, err, p.calls)
	}
	p.expect(0)
}

func TestAServiceWritesTheSameRowsWithATicket(t *testing.T) {
	eachPair(t, func(p *pair) {
		p.handle = func(ctx context.Context, w http.ResponseWriter) {
			db, _ := txcoord.DB(ctx, p.calleeRM, p.callee)
			undone, _ := db.BeginTx(ctx, nil)
			undone.Exec(p.insert())
			undone.Rollback()
			p.service.Run(ctx, func(tx *txcoord.Tx) error { return p.write(tx.Context(ctx)) })

			var seen int
			db.QueryRow(p.count()).Scan(&seen)
			w.WriteHeader(http.StatusOK + seen)
		}
		p.must(p.place(func(ctx context.Context) error {
			if status := p.ask(ctx, http.MethodGet, "/may", false); status != http.StatusCreated {
				return fmt.Errorf("with a ticket, the status is %d", status)
			}
			return nil
		}))
		p.expect(1)
		if status := p.ask(txcoord.Alone(background), http.MethodGet, "/may", false); status != http.StatusCreated {
			p.Fatalf("without a ticket, the status is %d", status)
		}
	})
}

func TestARefusalTellsTheCallerNoValueOfTheErrorThatItQuotes(t *testing.T) {
	eachPair(t, func(p *pair) {
		if p.calleeRM != "bank_pg" {
			p.Skip("in MariaDB, a failed statement stops no other one")
		}
		p.handle = func(ctx context.Context, _ http.ResponseWriter) {
			db, _ := txcoord.DB(ctx, p.calleeRM, p.callee)
			other, _ := db.BeginTx(ctx, nil)
			defer other.Rollback()
			other.Exec("DO $$BEGIN RAISE 'ann@example.org'; END$$")
			if err := p.write(ctx); !strings.Contains(fmt.Sprint(err), "ann@") {
				p.Errorf("the service itself is not told the cause: %v", err)
			}
		}
		err := p.place(p.post)
		p.expectReason(err, "a statement of other code has failed")
		if strings.Contains(err.Error(), "ann@") {
			p.Fatal(err)
		}
	})
}

func TestAFailedCallTellsItsReason(t *testing.T) {
	eachPair(t, func(p *pair) {
		nothing := func(*txcoord.Tx) error { return nil }
		strict := p.service
		strict.Isolation = "serializable"
		for reason, fail := range map[string]func(ctx context.Context, w http.ResponseWriter){
			"status 402": func(_ context.Context, w http.ResponseWriter) { w.WriteHeader(http.StatusPaymentRequired) },
			"no receipt": func(context.Context, http.ResponseWriter) { panic(http.ErrAbortHandler) },
			"a reason of its own": func(ctx context.Context, _ http.ResponseWriter) {
				p.service.Run(ctx, func(*txcoord.Tx) error { return errProgram })
			},
			"one transaction at a time": func(ctx context.Context, _ http.ResponseWriter) {
				p.service.Run(ctx, func(*txcoord.Tx) error { p.service.Run(ctx, nothing); return nil })
			},
			"one isolation level": func(ctx context.Context, _ http.ResponseWriter) { strict.Run(ctx, nothing) },
			"read-only": func(ctx context.Context, _ http.ResponseWriter) {
				db, _ := txcoord.DB(ctx, p.calleeRM, p.callee)
				reader, _ := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
				reader.Exec(p.insert())
				reader.Commit()
			},
			"was at work": func(ctx context.Context, _ http.ResponseWriter) {
				hasBegun := make(chan bool)
				go p.service.Run(ctx, func(*txcoord.Tx) error { close(hasBegun); <-ctx.Done(); return nil })
				<-hasBegun
			},
			"still open": func(ctx context.Context, _ http.ResponseWriter) {
				db, _ := txcoord.DB(ctx, p.calleeRM, p.callee)
				db.Begin()
			},
		} {
			p.handle = func(ctx context.Context, w http.ResponseWriter) { p.write(ctx); fail(ctx, w) }
			p.expectReason(p.place(p.post), reason)
		}
	})
}

func TestARunWithTheContextOfATransactionDoesNotCommitAlone(t *testing.T) {
	eachPair(t, func(p *pair) {
		p.expectReason(p.place(func(ctx context.Context) error {
			p.Client.Run(ctx, func(tx *txcoord.Tx) error { return p.write(tx.Context(ctx)) })
			return nil
		}), "already has a transaction")
	})
}

func TestARequestWithoutItsTransactionIsRefused(t *testing.T) {
	eachPair(t, func(p *pair) {
		if _, err := (&http.Client{Transport: p.transport}).Get(p.url + "/may"); !errors.Is(err, txcoord.ErrRefused) {
			p.Fatal(err)
		}
		if status := p.ask(txcoord.Alone(background), http.MethodPost, "/", false); status != http.StatusBadRequest {
			p.Fatal(status)
		}
		p.expect(0)
	})
}

func TestAResponseWhoseBodyIsCutOffCanBeRepeated(t *testing.T) {
	eachPair(t, func(p *pair) {
		var hasCut atomic.Bool
		p.transport.Base = roundTripper(func(r *http.Request) (*http.Response, error) {
			if r.Header.Get(txcoord.OptionalHeader) != "" {
				p.Error("a header for txcoord has gone to the service")
			}
			response, err := http.DefaultTransport.RoundTrip(r)
			if err == nil && !hasCut.Swap(true) { // The service has prepared its work, which must not commit.
				response.Body.Close()
				response.Body = io.NopCloser(iotest.ErrReader(errLost))
			}
			return response, err
		})
		p.must(p.place(func(ctx context.Context) error { p.post(ctx); return p.post(ctx) }))
		p.expect(1)
	})
}

func TestAHandlerThatIsWrappedTwiceJoinsOnce(t *testing.T) {
	eachPair(t, func(p *pair) {
		p.must(p.place(func(ctx context.Context) error { p.ask(ctx, http.MethodPost, "/twice", false); return nil }))
		p.expect(1)
	})
}

func TestEachHopOfARedirectIsACall(t *testing.T) {
	eachPair(t, func(p *pair) {
		var hasWritten atomic.Bool
		p.handle = func(ctx context.Context, w http.ResponseWriter) {
			if !hasWritten.Swap(true) {
				p.write(ctx)
				w.Header().Set("Location", "/result")
				w.WriteHeader(http.StatusSeeOther)
			}
		}
		p.must(p.place(p.post))
		p.expect(1)
	})
}

func TestOnlyIndependentCallsShareADatabase(t *testing.T) {
	eachPair(t, func(p *pair) {
		twice := func(ctx context.Context) error { p.post(ctx); return p.post(ctx) }
		p.handle = func(ctx context.Context, w http.ResponseWriter) {
			if err := p.write(ctx); err != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
		p.expectReason(p.place(twice), "independent calls")

		p.IndependentCalls = true // The caller has no database of its own here.
		p.must(p.Client.Run(background, func(tx *txcoord.Tx) error { return twice(tx.Context(background)) }))
		if n := p.number(p.calleeAdmin, p.count()); n != 2 {
			p.Fatalf("the service has booked the order %d times", n)
		}
	})
}

func TestAnAuditRowOutlivesTheRollback(t *testing.T) {
	eachPair(t, func(p *pair) {
		p.handle = func(ctx context.Context, _ http.ResponseWriter) {
			alone := txcoord.Alone(ctx)
			p.service.Run(alone, func(tx *txcoord.Tx) error { return p.write(tx.Context(alone)) })
			p.write(ctx)
		}
		p.place(func(ctx context.Context) error { p.post(ctx); return errProgram })
		if n := p.number(p.calleeAdmin, p.count()); n != 1 {
			p.Fatalf("%d rows are left", n)
		}
	})
}

func TestADeadlockInAServiceRepeatsTheTransaction(t *testing.T) {
	deadlock := map[string]string{
		"bank_pg": "DO $$BEGIN RAISE deadlock_detected; END$$",
		"bank_my": "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213",
	}
	eachPair(t, func(p *pair) {
		var served atomic.Int32
		p.handle = func(ctx context.Context, w http.ResponseWriter) {
			if p.write(ctx); served.Add(1) == 1 {
				p.inCallee(ctx, deadlock[p.calleeRM])
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
		p.must(p.place(p.post))
		p.expect(1)
	})
}
