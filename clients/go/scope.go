// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync/atomic"
)

// A scope is what a context knows of global transactions.
type scope struct {
	tx      *Tx         // Statements on joining pools, and calls of other services, belong to this transaction.
	served  *servedCall // The context is that of a request which has joined its caller's transaction.
	isAlone bool
	parent  *Tx // waits for the transactions that begin in this scope

	// The context is that of a request without a ticket. This counts the Runs that are at work with it.
	ownRuns *atomic.Int32
}

type scopeKey struct{}

func scopeOf(ctx context.Context) scope {
	s, _ := ctx.Value(scopeKey{}).(scope)
	return s
}

// Context returns a copy of ctx that belongs to the transaction, for joining pools and for a Transport. With a Tracer,
// the result also has the transaction's span.
func (tx *Tx) Context(ctx context.Context) context.Context {
	return context.WithValue(tx.trace.context(ctx), scopeKey{}, scope{tx: tx, served: scopeOf(ctx).served, parent: tx})
}

// Alone returns a copy of ctx that belongs to no transaction. Work with it commits by itself, and stays if the caller
// rolls back, as an audit row must. It does not see the transaction's changes, and must not need their rows.
func Alone(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, scope{isAlone: true, parent: scopeOf(ctx).parent})
}

// DB returns the result of Tx.DB if ctx belongs to a transaction, and otherwise db. It serves code that passes no
// context to its statements. Other code can use a pool from Joining.
func DB(ctx context.Context, rm string, db *sql.DB) (*sql.DB, error) {
	if tx := scopeOf(ctx).tx; tx != nil {
		return tx.DB(ctx, rm, db)
	}
	if RouteOf(ctx).NoWrites == nil {
		return realPool(db), nil
	}
	return db, nil
}

// A Route tells a joining pool where a statement must run. It is for packages that bring the pool of another library.
type Route struct {
	Tx *Tx // the open transaction that takes the statement, or nil

	// If this is not nil, the statement must run in a read-only transaction of the database, between Before and After.
	NoWrites error

	leftTx *Tx // the transaction from whose context Alone has made this one, or nil
}

// RouteOf returns the route of a statement with this context.
func RouteOf(ctx context.Context) Route {
	switch s := scopeOf(ctx); {
	case s.tx != nil && s.tx.hasEnded():
		return Route{NoWrites: errEnded}
	case s.tx != nil:
		return Route{Tx: s.tx}
	case s.isAlone, s.ownRuns != nil && s.ownRuns.Load() == 0:
		return Route{leftTx: s.parent, NoWrites: s.parent.claim()}
	}
	return Route{NoWrites: fmt.Errorf("%w: %s", ErrRefused, noContextText)}
}

// claim precedes work outside of tx that tx waits for, which could need the rows of its batch. tx can be nil.
func (tx *Tx) claim() error {
	if tx == nil {
		return nil
	}
	return tx.batched.claim()
}

// Takes returns an error if a local transaction that has begun on this route must not run a statement with ctx, because
// that would commit without the global transaction of ctx. The global transaction can then only roll back.
func (r Route) Takes(ctx context.Context) error {
	tx := RouteOf(ctx).Tx
	if tx == nil || tx == r.leftTx || r.NoWrites != nil {
		return nil
	}
	return tx.fail(fmt.Errorf("%w: the statement's own transaction has begun outside of the global one, and would "+
		"commit by itself: begin it inside, or give the statement txcoord.Alone(ctx)", ErrRefused))
}

// Before refuses a text for PostgreSQL that would end the read-only transaction or its mode, and so could write.
func (r Route) Before(text string) error {
	if r.NoWrites == nil || !mayHaveCommand(text) {
		return nil
	}
	m := meaningOf(postgreSQL, Statement{Text: text})
	if m.end() != "" || slices.ContainsFunc(m.commands, command.allowsWrites) {
		return r.NoWrites
	}
	return nil
}

// After takes the error of a statement, which can be nil. If the database has refused a write, it adds the remedy.
func (r Route) After(err error) error {
	if err == nil || r.NoWrites == nil {
		return err
	}
	if server := replyOf(err); server.SQLState == "25006" || server.Number == readOnlyTransaction {
		return fmt.Errorf("%w (%v)", r.NoWrites, err)
	}
	return err
}
