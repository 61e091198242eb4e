package txcoord

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"
)

// A Tx is one attempt of a global transaction. It is valid until the function that got it returns. Several goroutines
// may use it, but their statements run one at a time, and a Conn is busy until the result of its query is read.
type Tx struct {
	client   Client
	id, url  string
	deadline time.Time

	mu      sync.Mutex       // Each statement holds it, so that no statement can run after the branch is prepared.
	conns   map[string]*Conn // by resource manager
	failure error            // After the first error, the transaction can only roll back.
	ended   bool
}

// ID returns the id of the transaction (its gtrid). Each attempt has a new one.
func (tx *Tx) ID() string { return tx.id }

func (c Client) begin(ctx context.Context) (*Tx, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	options := struct {
		Timeout   int    `json:"timeout"`
		Isolation string `json:"isolation,omitempty"`
	}{int(math.Ceil(c.Timeout.Seconds())), c.Isolation}
	got, err := c.request(ctx, http.MethodPost, c.URL+"/v1/transactions", options)
	return &Tx{client: c, id: got.ID, url: got.URL, deadline: time.Now().Add(c.Timeout), conns: map[string]*Conn{}}, err
}

// run calls work, and ends the transaction. If retry is true, nothing is committed, and the reason is temporary.
func (tx *Tx) run(ctx context.Context, work func(*Tx) error) (retry bool, err error) {
	alive, stop := context.WithCancel(ctx)
	defer stop()
	go tx.keepAlive(alive)

	prepared := false
	defer func() { // This also runs if work panics.
		if !prepared {
			if ending := tx.rollBack(); isMixed(ending) {
				retry, err = false, commitError(tx.id, ending)
			}
		}
	}()
	err = work(tx)
	tx.endWork()
	isLate := !time.Now().Before(tx.deadline)
	if err == nil {
		if tx.failure == nil {
			tx.failure = tx.prepare(ctx)
		}
		err = tx.failure
	}
	switch {
	case tx.failure != nil && strings.Contains(tx.failure.Error(), notTheBranch):
		return false, fmt.Errorf("%w: %s: %v", ErrMixed, tx.id, tx.failure)
	case tx.failure != nil && ctx.Err() != nil: // Drivers have errors of their own for a cancelled statement.
		return false, interrupted(ctx, err)
	case tx.failure != nil && isLate: // Work that has used up the time-out would probably do so again.
		return false, fmt.Errorf("%w: the work took longer than Client.Timeout: %v", context.DeadlineExceeded, err)
	case err != nil:
		return tx.failure != nil && isTemporary(tx.failure), err
	}
	prepared = true
	err = tx.commit()
	return refusal(err).Retry == "transaction", err
}

// keepAlive sends requests until ctx ends, because txgate rolls back the transaction of a silent client. The requests
// also let txgate notice the time-out. The agents then end the sessions, which ends any wait for a lock.
func (tx *Tx) keepAlive(ctx context.Context) {
	ticker := time.NewTicker(keepAliveInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C: // A lost answer must not delay the next request.
			go tx.client.send(ctx, http.MethodGet, tx.url, nil, new(answer))
		}
	}
}

// use runs a call of the program, unless the transaction has ended or failed. An error of the call fails it.
func (tx *Tx) use(call func() error) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.ended {
		return sql.ErrTxDone
	}
	if tx.failure == nil {
		tx.failure = call()
	}
	return tx.failure
}

// endWork refuses all further calls, and closes open rows, which would block their connection for ever.
func (tx *Tx) endWork() {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	for _, c := range tx.conns {
		if err := c.closeResult(); tx.failure == nil {
			tx.failure = err
		}
	}
	tx.ended = true
}

func (tx *Tx) prepare(ctx context.Context) error {
	ctx, cancel := context.WithDeadline(ctx, tx.deadline)
	defer cancel()
	for _, c := range tx.conns {
		if err := c.run(ctx, c.script.Prepare); err != nil {
			return err
		}
	}
	// If ctx has ended, the driver may have cancelled the wait for a synchronous standby. PREPARE TRANSACTION then
	// succeeds with a mere warning, although a failover could lose the branch.
	return ctx.Err()
}

func (tx *Tx) rollBack() error {
	tx.endWork()
	for _, c := range tx.conns {
		discard(c.conn)
	}
	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	_, err := tx.client.request(ctx, http.MethodDelete, tx.url, nil)
	return err
}

// commit ignores the program's context, because a cancellation could only make the outcome unknown.
func (tx *Tx) commit() error {
	ctx, cancel := context.WithTimeout(context.Background(), tx.client.Timeout)
	defer cancel()
	got, err := tx.client.request(ctx, http.MethodPost, tx.url+"/commit", struct{}{})
	if err != nil {
		for _, c := range tx.conns {
			discard(c.conn)
		}
		return commitError(tx.id, err)
	}
	var pending []*Conn
	for _, c := range tx.conns {
		if visible := c.finish(ctx, got); !visible {
			pending = append(pending, c)
		}
	}
	for _, c := range pending {
		for n := 1; !c.hasEnded(ctx); n++ {
			if !pause(ctx, n) {
				return &UnknownError{ID: tx.id, Reason: fmt.Errorf("%s does not show the commit yet", c.rm)}
			}
		}
	}
	return nil
}
