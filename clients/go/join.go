// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"
)

// Join serves each request in the transaction of its caller, and answers a request without a ticket with the status
// 400.
//
// The handler passes the request's context to joining pools, to Run or to DB. That work commits if the caller does. It
// is rolled back if the handler panics or answers with a failure, or if a Run fails. The response waits in memory until
// the work is prepared.
func (c Client) Join(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(TicketHeader) == "" {
			const reason = "this path needs the header " + TicketHeader + ": call it in a global transaction"
			http.Error(w, reason, http.StatusBadRequest)
			return
		}
		c.serve(next, w, r)
	})
}

// MayJoin is like Join, but also serves a request without a ticket. Its statements on joining pools commit by
// themselves, except while a Run is at work with the request's context.
func (c Client) MayJoin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(TicketHeader) == "" {
			own := scope{ownRuns: new(atomic.Int32)}
			if scopeOf(r.Context()) == (scope{}) {
				r = r.WithContext(context.WithValue(r.Context(), scopeKey{}, own))
			}
			next.ServeHTTP(w, r)
			return
		}
		c.serve(next, w, r)
	})
}

func (c Client) serve(next http.Handler, w http.ResponseWriter, r *http.Request) {
	ticket := r.Header.Get(TicketHeader)
	if outer := scopeOf(r.Context()).served; outer != nil && outer.ticket == ticket { // A ticket has only one receipt.
		outer.checkIsolation(c)
		next.ServeHTTP(w, r)
		return
	}
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}
	part := c.newTx(r.Context(), time.Now().Add(c.Timeout))
	err := part.join(ticket)
	if err != nil {
		part.trace.end("", "", err)
		http.Error(w, err.Error(), part.responseStatus())
		return
	}
	defer part.leaveGateway()

	call := &servedCall{part: part, ticket: ticket}
	ctx := context.WithValue(part.trace.context(r.Context()), scopeKey{}, scope{tx: part, served: call, parent: part})
	response := &heldResponse{header: w.Header().Clone()}
	err = errPanic
	defer func() { part.trace.end(part.joined, "prepared", err) }()
	defer func() { part.awaitOutcome(err) }()
	err = part.do(func(*Tx) error {
		call.label(ctx, func(ctx context.Context) { next.ServeHTTP(response, r.WithContext(ctx)) })
		return r.Context().Err() // Nobody would get the receipt.
	})
	response.WriteHeader(http.StatusOK)
	err = call.end(r.Method, response.status, err)

	if status := part.responseStatus(); status != response.status {
		response = &heldResponse{header: w.Header().Clone()}
		http.Error(response, "the call has failed; its receipt has the reason", status)
	}
	if part.ending.Receipt != "" {
		response.header.Set(ReceiptHeader, part.ending.Receipt)
	}
	response.sendTo(w)
}

// responseStatus is for a part that has ended, or could not begin.
func (tx *Tx) responseStatus() int {
	return cmp.Or(tx.ending.ResponseStatus, http.StatusServiceUnavailable)
}

// A servedCall is a request that has joined its caller's transaction. It keeps one branch in each database.
type servedCall struct {
	part      *Tx
	ticket    string
	isRunning atomic.Bool
	failure   atomic.Pointer[error] // of the first Run that has failed
}

// run stands in for Client.Run. It does not repeat the work, because only the first caller can roll back and begin
// again.
func (call *servedCall) run(c Client, work func(*Tx) error) (err error) {
	part := call.part
	if part.hasEnded() {
		return errEnded
	}
	if err := call.checkIsolation(c); err != nil {
		return err
	}
	// Without a ticket, the two transactions would have two connections, and not see each other's changes.
	if !call.isRunning.CompareAndSwap(false, true) {
		return part.fail(fmt.Errorf("%w: a called service runs one transaction at a time: give txcoord.Alone(ctx) to "+
			"a Run that shall commit by itself", ErrRefused))
	}

	err = errPanic // A handler can recover from that.
	defer func() {
		if failure := err; failure != nil {
			call.failure.CompareAndSwap(nil, &failure)
		}
		call.isRunning.Store(false)
	}()
	if err = work(part); err == nil {
		err = part.failed()
	}
	return err
}

// checkIsolation fails the call if the client asks for more than the request has.
func (call *servedCall) checkIsolation(c Client) error {
	part := call.part
	level, isKnown := isolationLevels[c.Isolation]
	if !isKnown {
		return part.fail(fmt.Errorf(`%w: Client.Isolation is %q: write "read committed", "repeatable read" or `+
			`"serializable"`, ErrRefused, c.Isolation))
	}
	if level > isolationLevels[part.client.Isolation] {
		return part.fail(fmt.Errorf("%w: a request has one isolation level: ask for %s in the Client that joins",
			ErrRefused, c.Isolation))
	}
	return nil
}

// end prepares the part, or rolls it back and returns the reason. If failure is not nil, it must roll back.
func (call *servedCall) end(method string, status int, failure error) error {
	part := call.part
	response := map[string]any{"method": method, "status": status}
	if failure == nil && call.isRunning.Load() {
		failure = fmt.Errorf("%w: the handler has returned while one of its Runs was at work", ErrRefused)
	}
	if failure != nil {
		addReason(response, cmp.Or(part.failed(), failure))
		if _, err := part.rollBack(failure, response); isMixed(err) {
			return fmt.Errorf("%w, after %v", err, failure)
		}
		return failure
	}

	if first := call.failure.Load(); first != nil {
		response["failure"] = replyOf(*first)
		addReason(response, *first)
	} else if last := part.lastError.Load(); last != nil {
		explained := fmt.Errorf("it has answered with the status %d, after this error: %w", status, *last)
		response["last_error"] = replyOf(explained)
		addReason(response, *last)
	}
	ctx, cancel := context.WithTimeout(context.Background(), part.client.Timeout)
	defer cancel()
	start := time.Now()
	got, err := part.operate(ctx, part.ask, http.MethodPost, "/commit", map[string]any{"response": response})
	part.trace.call("PREPARE", start, got.Timings, err)
	part.release(got, err == nil)
	return err
}

// addReason tells the caller of a refusal by this package. The text of any other error can have values, also that of
// an error which wraps a refusal.
func addReason(response map[string]any, err error) {
	for err = causeOf(err); err != nil; err = errors.Unwrap(err) {
		if errors.Unwrap(err) == ErrRefused || err == (endedError{}) {
			response["reason"] = err.Error()
			return
		}
	}
}

// A heldResponse is an http.ResponseWriter that keeps the response in memory.
type heldResponse struct {
	header http.Header
	status int // 0 until the handler has chosen one
	body   bytes.Buffer
}

func (h *heldResponse) Header() http.Header { return h.header }

func (h *heldResponse) WriteHeader(status int) {
	if h.status == 0 && status >= http.StatusOK {
		h.status = status
	}
}

func (h *heldResponse) Write(data []byte) (int, error) {
	h.WriteHeader(http.StatusOK)
	return h.body.Write(data)
}

func (h *heldResponse) sendTo(w http.ResponseWriter) {
	for name, values := range h.header {
		w.Header()[name] = values
	}
	w.WriteHeader(h.status)
	w.Write(h.body.Bytes())
}
