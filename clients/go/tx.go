// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Tx is one attempt of a global transaction. It is valid until the function that got it returns. Several goroutines
// may use it.
type Tx struct {
	client   Client
	ctx      context.Context // of Run
	deadline time.Time
	trace    *trace
	failure  atomic.Pointer[error] // After a failed or refused call, the transaction can only roll back.

	batched  *batchedCall // nil unless this try may share its transaction
	sharedID string       // of its batch, if that has given it its outcome

	beginning    sync.Mutex // guards the next group until hasBegun is true, or the work has ended
	hasBegun     atomic.Bool
	id           string
	home         contact // the gateway that has begun the transaction
	joined       string  // for the part of a called service, the id of its caller's transaction
	beginError   error
	isInAnteroom bool

	hooks hookList

	places []*quota // that it holds; quotaMu guards them

	rejection atomic.Pointer[error]     // the error of a step that came neither from a server nor from the network
	lastError atomic.Pointer[error]     // of a statement of a Share
	lastCall  atomic.Pointer[time.Time] // when the latest call of a service has begun

	mayHaveWritten atomic.Bool // in one of its branches

	// Only the transaction's own gateway knows these two as well.
	lacksReceipt  atomic.Bool // A service has reported success without a receipt, and so may have committed.
	lacksResponse atomic.Bool // A service may have got a call, and has told nothing of its result.

	mu             sync.Mutex         // guards the rest until the work has ended
	branches       map[string]*branch // by resource manager
	planning       planning
	done           *round // the replies to the latest steps
	mayCommit      bool   // A step or a called service has prepared or committed.
	hasLostGateway bool   // The gateway was lost before the transaction could commit.
	ended          bool
	workEnded      chan struct{} // is closed just before ended becomes true
	calls          int
	savepoints     savepointLog
	pause          *int   // in milliseconds before another try, if txgate has told it
	ending         answer // the last answer of txgate
}

func (tx *Tx) path() string { return transactionsPath + "/" + tx.id }

// run calls work, and ends the transaction. If retry is true, nothing is committed, and the reason is temporary.
func (tx *Tx) run(ctx context.Context, work func(*Tx) error) (retry bool, err error) {
	defer tx.leaveGateway()

	err = errPanic
	defer func() { tx.trace.end(cmp.Or(tx.sharedID, tx.id), "committed", err) }()
	failure := cmp.Or(tx.do(work), ctx.Err())
	if tx.batched.noteReturn() {
		return tx.batched.finish(ctx, failure)
	}
	return tx.conclude(ctx, failure)
}

// conclude commits, or rolls back after a failure of the work. Its results are those of run.
func (tx *Tx) conclude(ctx context.Context, failure error) (retry bool, err error) {
	isLate := !time.Now().Before(tx.deadline)
	if failure == nil && !isLate && !tx.hasBegun.Load() {
		return false, nil
	}
	if failure == nil && !isLate {
		return tx.commit()
	}

	retry, ending := tx.rollBack(failure, nil)
	if isMixed(ending) {
		return false, commitError(tx.id, ending)
	}
	if limit := tx.explainLimit(ctx, failure, isLate); limit != nil {
		return false, limit
	}
	return retry, failure
}

// explainLimit returns the error for work that was cancelled or too late, and otherwise nil.
func (tx *Tx) explainLimit(ctx context.Context, failure error, isLate bool) error {
	switch {
	case ctx.Err() != nil && !errors.Is(failure, ctx.Err()): // Drivers have their own errors for a cancelled statement.
		return interrupted(ctx, failure)
	case isLate && tx.beginError != nil:
		return fmt.Errorf("%w: the transaction could not begin within Client.Timeout (%v)", context.DeadlineExceeded,
			tx.beginError)
	case isLate && errors.As(tx.failed(), new(connectError)):
		return fmt.Errorf("%w: the transaction has got no connection within Client.Timeout (%v)",
			context.DeadlineExceeded, failure)
	case isLate: // Work that has used up the time-out would probably do so again.
		return fmt.Errorf("%w: the work took longer than Client.Timeout (%v)", context.DeadlineExceeded, failure)
	}
	return nil
}

// do calls work, and takes the connections back. An error means that the transaction must not commit.
func (tx *Tx) do(work func(*Tx) error) error {
	defer func() {
		if tx.ended {
			return
		}
		var ending error
		if tx.endWork(); tx.batched.noteReturn() { // work has panicked
			_, ending = tx.batched.finish(tx.ctx, errPanic)
		} else {
			_, ending = tx.rollBack(nil, nil)
		}
		if outcomeOf(ending) == "mixed" || outcomeOf(ending) == "unknown" {
			tx.hooks.take()
		}
	}()
	err := work(tx)
	unfinished := tx.endWork()
	if err == nil {
		err = tx.failed()
	}
	if err == nil {
		err = unfinished
	}
	return err
}

// loseGateway gives up a transaction that cannot have committed, and returns the error for that. Another gateway frees
// the locks of what is prepared, so that the next attempt need not wait for the lease of the lost one.
func (tx *Tx) loseGateway() error {
	if !tx.hasLostGateway && tx.joined == "" && (tx.hasRunSteps() || tx.calls > 0) { // A part's caller ends it.
		body, _ := json.Marshal(tx.withReplies(map[string]any{}))
		go tx.client.rollBackElsewhere(tx.path(), body)
	}
	tx.hasLostGateway = true
	return &Error{Status: http.StatusConflict, Code: "TXC_ECONN", Retry: "transaction", State: "rolled_back",
		Detail: fmt.Sprintf("the transaction is rolled back, because the gateway %s has failed or restarted before "+
			"the commit", tx.home.url)}
}

func (c Client) rollBackElsewhere(path string, body json.RawMessage) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if got, _ := c.askAny(ctx, http.MethodPost, path+"/rollback", body); got.Steps != nil { // The gateway is back.
		c.askAny(ctx, http.MethodDelete, path, nil)
	}
}

func (tx *Tx) hasRunSteps() bool { return tx.done != nil || len(tx.planning.ran) > 0 }

// fail returns err, and leaves the transaction only a rollback.
func (tx *Tx) fail(err error) error {
	tx.failure.CompareAndSwap(nil, &err)
	return err
}

func (tx *Tx) failed() error {
	if failure := tx.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

func (tx *Tx) hasEnded() bool {
	select {
	case <-tx.workEnded:
		return true
	default:
		return false
	}
}

// endWork takes the connections back from the program. An error means that the transaction must not commit.
func (tx *Tx) endWork() (err error) {
	close(tx.workEnded) // A goroutine that waits for a connection then gives up the lock.
	tx.mu.Lock()
	tx.ended = true
	tx.mu.Unlock() // A running statement may need the lock, and no branch is added any more.
	tx.leaveAnteroom()
	for _, b := range tx.branches {
		if b.loan == nil {
			continue
		}
		if failure := b.loan.end(); failure != nil {
			err = failure
		}
	}
	if !tx.batched.noteReturn() {
		leaveQuotas(tx) // The commit needs nothing of the program, so its connections will come back.
	}
	return err
}

// hasLeftBranch returns true if the program has ended a branch itself, and so may have committed a part.
func (tx *Tx) hasLeftBranch() bool {
	for _, b := range tx.branches {
		if b.loan != nil && b.loan.guard.hasLeft.Load() {
			return true
		}
	}
	return false
}

// release returns the reusable connections to their pools, and discards the others.
func (tx *Tx) release(got answer, hasSucceeded bool) {
	tx.ending = got
	for _, b := range tx.branches {
		if b.isAbandoned {
			continue
		}
		isReusable := got.Last || slices.Contains(got.Reusable, b.rm)
		mustClose := func(s *Share) bool { return s.mustClose(hasSucceeded) }
		if b.loan != nil && mustClose(b.loan.share) || slices.ContainsFunc(b.earlierShares, mustClose) {
			isReusable = false
		}
		if isReusable && (b.loan != nil || !b.hasRun) { // A server that has refused the branch may be a former primary.
			b.conn.Close()
		} else {
			discard(b.conn)
		}
	}
}

// rollBack also asks txgate whether cause is temporary. response is nil, except for the part of a called service.
func (tx *Tx) rollBack(cause error, response map[string]any) (retry bool, err error) {
	if !tx.hasBegun.Load() {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	if tx.failed() != nil {
		cause = tx.failed()
	}
	cause = causeOf(cause)
	// If txgate has already rolled back, only a part has something left to fetch: its receipt.
	if !tx.hasRunSteps() && refusal(cause).State == "rolled_back" && tx.joined == "" && !tx.hasLeftBranch() {
		tx.release(answer{}, false)
		return refusal(cause).Retry == "transaction", nil
	}
	body := map[string]any{}
	if response != nil {
		body["response"] = response
	}
	// Drivers give up their connection if the program cancels a statement, but another try would not help.
	isCancelled := errors.Is(cause, context.Canceled) || errors.Is(cause, context.DeadlineExceeded)
	if cause != nil {
		body["cause"] = replyOf(cause)
	}
	start := time.Now()
	var got answer
	if !tx.hasLostGateway {
		got, err = tx.end(ctx, tx.ask, "/rollback", body)
	}
	tx.trace.call("ROLLBACK", start, nil, err)
	if tx.hasLostGateway || !isFinal(err) {
		got.Retry = tx.retryWithoutGateway(cause)
	}
	tx.release(got, false)
	if tx.hasLeftBranch() && !isMixed(err) { // txgate has not got the warning, for example after its restart.
		return false, &Error{Status: http.StatusConflict, Code: "TXC_HAZARD", Detail: hasLeftText, State: "hazard"}
	}
	if refusal(cause).Retry != "" {
		got.Retry = refusal(cause).Retry
	}
	return got.Retry == "transaction" && !isCancelled && !errors.Is(cause, ErrRefused), err
}

// retryWithoutGateway stands in for txgate's advice. The agents end the sessions of a lost gateway's transactions, so
// each error of a database or a connection may be a result of the loss. The program's own errors are final.
func (tx *Tx) retryWithoutGateway(cause error) string {
	if cause == nil {
		return "no"
	}
	if server := replyOf(cause); server.SQLState != "" || server.Number != 0 {
		return "transaction"
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	for _, b := range tx.branches {
		if b.isLost(ctx, nil) {
			return "transaction"
		}
	}
	return "no"
}

// askToCommit chooses for each request of a commit what the loss of the gateway means. The gateway cannot commit before
// a branch has voted.
func (tx *Tx) askToCommit(ctx context.Context, method, path string, body any) (answer, error) {
	if tx.mayCommit {
		return tx.askForOutcome(ctx, method, path, body)
	}
	return tx.ask(ctx, method, path, body)
}

// commit ignores the program's context, because a cancellation could only make the outcome unknown.
func (tx *Tx) commit() (retry bool, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), tx.client.Timeout)
	defer cancel()
	start := time.Now()
	if !tx.home.isLost() {
		tx.prepareAsPlanned(ctx)
	}
	if tx.home.isLost() { // No request for the commit was sent.
		tx.release(answer{}, false)
		return true, tx.loseGateway()
	}

	got, err := tx.end(ctx, tx.askToCommit, "/commit", map[string]any{})
	tx.trace.call("COMMIT", start, got.Timings, err)
	tx.release(got, err == nil)
	switch {
	case err != nil && !tx.mayCommit && !isMixed(err):
		return refusal(err).Retry == "transaction", err
	case err != nil:
		return refusal(err).Retry == "transaction", commitError(tx.id, err)
	case got.Last: // Without this report, the agents would find the commits a moment later.
		tx.home.reports.add(tx)
	case got.Reusable == nil || len(got.Pending) > 0:
		return false, tx.awaitDatabases(ctx, got.Pending)
	}
	return false, nil
}

// awaitDatabases waits until the agents have committed. A txgate that has restarted knows only the decision.
func (tx *Tx) awaitDatabases(ctx context.Context, pending []string) error {
	for _, rm := range pending {
		if tx.branches[rm] == nil { // The program has no connection to the database of a called service.
			return &UnknownError{ID: tx.id, Reason: fmt.Errorf("%s does not show the commit yet", rm)}
		}
	}
	for _, b := range tx.branches {
		for n := 1; !b.hasEnded(ctx); n++ {
			if !pause(ctx, min(n, 4)) {
				return &UnknownError{ID: tx.id, Reason: fmt.Errorf("%s does not show the commit yet", b.rm)}
			}
		}
	}
	return nil
}
