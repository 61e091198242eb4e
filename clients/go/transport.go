// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	// TicketHeader and ReceiptHeader carry a transaction to another service, and back.
	TicketHeader  = "Txcoord-Ticket"
	ReceiptHeader = "Txcoord-Receipt"

	// OptionalHeader with the value "true" lets the transaction commit without a request that fails.
	OptionalHeader = "Txcoord-Optional"

	// Requests with the same value of CallHeader repeat each other, even if their URLs or bodies differ.
	CallHeader = "Txcoord-Call"
)

// A Transport takes a transaction along to other services. A request's context names the transaction: it comes from
// Client.Atomic or Tx.Context, or from a request that has joined one. A request to one of the Services is refused if
// its context has no open transaction, and does not come from Alone.
//
// After a request has failed, the transaction commits only if the same request is repeated, or if it has
// OptionalHeader. doc/guide/services.md of txcoord says which responses are failures.
type Transport struct {
	Services []string          // the URLs that get tickets, without a path, such as "https://billing:8443"
	Base     http.RoundTripper // nil means http.DefaultTransport
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	base := t.Base
	if base == nil {
		base = http.DefaultTransport
	}
	tx, err := t.transactionOf(request)
	if err == nil && tx == nil {
		return base.RoundTrip(request)
	}
	var name, ticket string
	if err == nil {
		name, ticket, err = tx.beginCall(request)
	}
	if err != nil {
		if request.Body != nil {
			request.Body.Close()
		}
		return nil, err
	}

	// A service that passes its inbound headers on must not make its own calls optional, or repetitions.
	request = request.Clone(request.Context())
	request.Header.Del(OptionalHeader)
	request.Header.Del(CallHeader)
	request.Header.Set(TicketHeader, ticket)
	response, err := readWhole(base.RoundTrip(request))
	if verdict := tx.endCall(name, request.Method, response); verdict != nil && err == nil {
		response.Body.Close()
		return nil, verdict
	}
	return response, err
}

// transactionOf returns nil if the request takes no transaction along.
func (t *Transport) transactionOf(request *http.Request) (*Tx, error) {
	isNamed, err := t.names(request.URL)
	around := scopeOf(request.Context())
	switch {
	case err != nil:
		return nil, err
	case request.Header.Get(TicketHeader) != "" && (!isNamed || around.tx == nil):
		return nil, fmt.Errorf("%w: do not pass the header %s on", ErrRefused, TicketHeader)
	case !isNamed || around.isAlone:
		return nil, nil
	case around.tx == nil:
		return nil, fmt.Errorf("%w: %s", ErrRefused, noContextText)
	}
	return around.tx, nil
}

func (t *Transport) names(target *url.URL) (isNamed bool, err error) {
	for _, text := range t.Services {
		service, err := url.Parse(text)
		if err != nil || service.Host == "" || len(service.Path) > 1 {
			return false, fmt.Errorf("txcoord: Transport.Services has %q, but needs URLs without a path, such as "+
				"https://billing:8443", text)
		}
		isNamed = isNamed || originOf(service) == originOf(target)
	}
	return isNamed, nil
}

func originOf(u *url.URL) string {
	defaultPorts := map[string]string{"http": ":80", "https": ":443"}
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPorts[u.Scheme])
}

// readWhole reads the body of a response with a receipt. A program that cannot read a body repeats its request, so the
// call must count as failed then.
func readWhole(response *http.Response, err error) (*http.Response, error) {
	if err != nil {
		return nil, err
	}
	if response.Header.Get(ReceiptHeader) == "" {
		return response, nil
	}
	body, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

// digestOf returns false if the body can be read only once.
func digestOf(request *http.Request) (string, bool) {
	digest := sha256.New()
	if request.Body != nil && request.Body != http.NoBody {
		if request.GetBody == nil {
			return "", false
		}
		body, err := request.GetBody()
		if err != nil {
			return "", false
		}
		defer body.Close()
		if _, err = io.Copy(digest, body); err != nil {
			return "", false
		}
	}
	return hex.EncodeToString(digest.Sum(nil)), true
}

func (tx *Tx) beginCall(request *http.Request) (name, ticket string, err error) {
	facts := map[string]string{"method": request.Method, "url": request.URL.String(),
		"call": request.Header.Get(CallHeader), "optional": request.Header.Get(OptionalHeader),
		"idempotency_key": request.Header.Get("Idempotency-Key")}
	if request.Method == "" {
		facts["method"] = http.MethodGet
	}
	if digest, isKnown := digestOf(request); isKnown {
		facts["body"] = digest
	}

	if err := tx.claim(); err != nil {
		return "", "", err
	}
	if err := tx.begin(request.Context(), false); err != nil {
		return "", "", err
	}
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if err := tx.failed(); err != nil && !tx.ended {
		return "", "", err
	}
	tx.calls++
	tx.lastCall.Store(new(time.Now()))
	name = strconv.Itoa(tx.calls)
	got, err := tx.put("/calls/"+name, map[string]any{"request": facts, "savepoints": tx.savepoints.take()})
	if err != nil {
		return "", "", tx.fail(err)
	}
	return name, got.Ticket, nil
}

// endCall returns the error that the program must get in place of the response, which is nil if none has arrived.
func (tx *Tx) endCall(name, method string, response *http.Response) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	facts := map[string]any{"status": 0}
	if response != nil {
		facts["status"] = response.StatusCode
		if receipt := response.Header.Get(ReceiptHeader); receipt != "" && !tx.ended {
			facts["receipt"], tx.mayCommit = receipt, true
		}
	}
	if _, hasReceipt := facts["receipt"]; !hasReceipt && !tx.ended {
		tx.noteMissingReceipt(method, facts["status"].(int))
	}
	_, err := tx.put("/responses/"+name, facts)
	if err != nil && refusal(err).State != "active" {
		tx.fail(err)
	}
	return err
}

// noteMissingReceipt keeps what another gateway cannot know: the service may have ignored its ticket, and committed by
// itself. A look-up, a redirect and a refusal are taken to have changed nothing. The status is 0 without a response.
func (tx *Tx) noteMissingReceipt(method string, status int) {
	switch {
	case method == "" || method == http.MethodGet || method == http.MethodHead:
	case status == 0 || status >= http.StatusInternalServerError && status != http.StatusServiceUnavailable:
		tx.lacksResponse.Store(true)
	case status < http.StatusMultipleChoices:
		tx.lacksReceipt.Store(true)
	}
}

// put sends a request about calls to txgate, and needs tx.mu. It ignores the context of a call, whose end is a usual
// reason for the call's failure.
func (tx *Tx) put(path string, body map[string]any) (answer, error) {
	if tx.ended {
		return answer{}, errEnded
	}
	ctx, cancel := context.WithDeadline(context.Background(), tx.deadline)
	defer cancel()
	return tx.operate(ctx, tx.ask, http.MethodPut, path, body)
}
