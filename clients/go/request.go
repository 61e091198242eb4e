// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const transactionsPath = "/v1/transactions"

// An answer has the fields of all successful answers of txgate.
type answer struct {
	ID, URL         string
	Gtrid           string // of the caller's transaction, if ID is that of a part
	Isolation       string // of a part that is serializable
	Ticket, Receipt string
	Plans           map[string]plan // by resource manager
	PrepareFrom     int             `json:"prepare_from"`
	Kind            string          // of the connection that was added
	Round, Phase    string
	Steps           map[string][]string // the statements for each resource manager
	Unjoined        []string            // the resource managers whose statements must be sent one by one
	Last            bool
	Retry           string
	Pause           *int `json:"pause_ms"`
	ResponseStatus  int  `json:"response_status"` // with which a called service must answer
	Pending         []string
	States          []string // of receipts
	Timings         *timings
	Reusable        []string // nil if this txgate has not handed out the steps
}

// isFinal returns true if txgate has accepted or refused a request. Every other request is safe to repeat.
func isFinal(err error) bool {
	return err == nil || refusal(err).Retry == "transaction" || refusal(err).Retry == "no"
}

func isLinkRefused(err error) bool {
	_, ok := errors.AsType[linkError](err)
	return ok
}

// isUnfit returns true if a gateway cannot serve this client at all: its certificate, its keyring, its host names or
// its release do not fit. That may be the fault of one machine, and says nothing of a transaction's outcome.
func isUnfit(err error) bool {
	switch refusal(err).Status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusMisdirectedRequest:
		return true
	}
	return isLinkRefused(err) || refusal(err).isFromOlderGateway()
}

// askAny repeats a request that every gateway can serve, until one accepts or refuses it, or ctx ends.
func (c Client) askAny(ctx context.Context, method, path string, body any) (answer, error) {
	return c.repeat(ctx, nil, func(at contact, got *answer) error { return c.send(ctx, at, method, path, body, got) })
}

// repeat calls send until its result is final, or ctx ends. It uses the preferred contact, which can be nil, until that
// is lost, and otherwise the gateway that takes new transactions. It gives up if each gateway that answers is unfit.
func (c Client) repeat(ctx context.Context, preferred *contact, send func(contact, *answer) error) (answer, error) {
	for n, unfit := 1, 0; ; n++ {
		at := c.fleet.current.Load().contact()
		if preferred != nil && !preferred.isLost() {
			at = *preferred
		}
		var got answer
		err := send(at, &got)
		switch {
		case isUnfit(err):
			if unfit++; unfit == len(c.fleet.listed) {
				return got, err
			}
			<-c.check(at.gateway, true)
			preferred = nil
		case isFinal(err):
			return got, err
		case ctx.Err() == nil && !at.isLost():
			c.check(at.gateway, true)
		}
		if !pause(ctx, n) {
			return got, interrupted(ctx, err)
		}
	}
}

// ask repeats a request at the transaction's own gateway, until that accepts or refuses it, or ctx ends. It is for a
// transaction that cannot have committed, so the loss of the gateway is a certain rollback.
func (tx *Tx) ask(ctx context.Context, method, path string, body any) (answer, error) {
	for n := 1; ; n++ {
		var got answer
		err := tx.client.send(ctx, tx.home, method, tx.path()+path, body, &got)
		// After its restart, a gateway does not know that the program has not asked for the commit.
		if state := refusal(err).State; state == "unknown" || state == "pending" || errors.Is(err, errGatewayLost) {
			return answer{}, tx.loseGateway()
		}
		if isFinal(err) || isLinkRefused(err) {
			return got, err
		}
		if refusal(err).Status == 0 && ctx.Err() == nil {
			tx.client.check(tx.home.gateway, false)
		}
		if !pause(ctx, n) {
			return got, interrupted(ctx, err)
		}
	}
}

// askForOutcome is like ask for a commit that may be decided. If the transaction's own gateway is lost or cannot tell,
// another one rolls the transaction back unless it is decided, and tells the outcome.
//
// The connections are discarded before that. So a late answer of the first gateway can no longer make them commit, and
// the agents need not wait for their sessions.
func (tx *Tx) askForOutcome(ctx context.Context, method, path string, body any) (answer, error) {
	c := tx.client
	hasOthers := len(c.fleet.listed) > 1
	for n := 1; !tx.home.isLost(); n++ {
		var got answer
		err := c.send(ctx, tx.home, method, tx.path()+path, body, &got)
		cannotTell := hasOthers && (refusal(err).State == "unknown" && !isFinal(err) || isUnfit(err))
		if isFinal(err) && !cannotTell {
			return got, err
		}
		if ctx.Err() != nil {
			return got, interrupted(ctx, err)
		}
		if checked := c.check(tx.home.gateway, cannotTell); cannotTell {
			<-checked
			break
		}
		if !pause(ctx, n) {
			return got, interrupted(ctx, err)
		}
	}

	tx.release(answer{}, false)
	for n := 1; ; n++ { // If the others are unfit, the first gateway may still come back.
		got, err := c.askAny(ctx, method, tx.path()+path, body)
		if !isUnfit(err) || !pause(ctx, n) {
			return got, err
		}
	}
}

// send sends a request once. It returns errGatewayLost as soon as the contact is lost.
func (c Client) send(ctx context.Context, at contact, method, path string, body any, got *answer) error {
	if at.isLost() {
		return fmt.Errorf("%s: %w", at.url, errGatewayLost)
	}
	limit := requestTimeout
	if options, ok := body.(beginOptions); ok { // A repeated begin would lose its turn in txgate's queue.
		limit += time.Duration(options.Timeout) * time.Second / 2
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(at.life, cancel)()
	defer c.watchSilence(ctx, at.gateway).Stop()

	request, client, err := c.newRequest(ctx, method, at.url+path, body)
	if err == nil {
		err = exchange(client, request, got)
	}
	if !isFinal(err) && at.isLost() {
		return fmt.Errorf("%s: %w", at.url, errGatewayLost)
	}
	return err
}

// newRequest also returns the HTTP client that may send the request.
func (c Client) newRequest(ctx context.Context, method, url string, body any) (*http.Request, *http.Client, error) {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // This cannot fail, because the bodies have only plain values.
	}
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(text))
	if err != nil {
		return nil, nil, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(c.Key))
	request.Header.Set("Content-Type", "application/json")
	if c.try > 0 {
		request.Header.Set("Txcoord-Try", strconv.Itoa(c.try))
	}
	client, err := c.httpFor(request.URL)
	return request, client, err
}

// A foreignAnswer comes from another server than txgate, such as a proxy.
type foreignAnswer struct {
	url    string
	status int
}

func (e foreignAnswer) Error() string {
	return fmt.Sprintf("%s answers %d %s, and not as txgate does", e.url, e.status, http.StatusText(e.status))
}

func exchange(client *http.Client, request *http.Request, got *answer) error {
	response, err := client.Do(request)
	if err != nil {
		return explainLink(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil || response.StatusCode == http.StatusNoContent:
		return err
	case response.StatusCode >= http.StatusOK && response.StatusCode <= http.StatusAccepted:
		return json.Unmarshal(text, got)
	}
	if problem := new(Error); json.Unmarshal(text, problem) == nil && problem.Retry != "" {
		json.Unmarshal(text, got) // A refusal also lists the reusable connections.
		if problem.isFromOlderGateway() {
			problem.Detail = fmt.Sprintf("the txgate at %s is older than this package, so upgrade txgate: %s",
				request.URL.Host, problem.Detail)
		}
		return problem
	}
	return foreignAnswer{request.URL.String(), response.StatusCode}
}

// pause waits after request n, for a random time of at most a second.
func pause(ctx context.Context, n int) bool {
	least := min(5*time.Millisecond<<min(n, 7), 500*time.Millisecond)
	return sleep(ctx, least+rand.N(least))
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
	return ctx.Err() == nil
}
