// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
)

// A scope is what a context knows of global transactions.
type scope struct {
	tx      *Tx         // Calls of other services belong to this transaction.
	served  *servedCall // The context is that of a request which has joined its caller's transaction.
	isAlone bool
	parent  *Tx // waits for the transactions that begin in this scope
}

type scopeKey struct{}

func scopeOf(ctx context.Context) scope {
	s, _ := ctx.Value(scopeKey{}).(scope)
	return s
}

// Context returns a copy of ctx whose requests belong to the transaction, if they go through a Transport. With a
// Tracer, the result also has the transaction's span.
func (tx *Tx) Context(ctx context.Context) context.Context {
	return context.WithValue(tx.trace.context(ctx), scopeKey{}, scope{tx: tx, served: scopeOf(ctx).served, parent: tx})
}

// Alone returns a copy of ctx that belongs to no transaction. Work with it commits by itself, and stays if the caller
// rolls back, as an audit row must. It does not see the transaction's changes, and must not need their rows.
func Alone(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, scope{isAlone: true, parent: scopeOf(ctx).parent})
}

// DB returns the result of Tx.DB if ctx belongs to a transaction, and otherwise db. So a handler that gets its database
// from here works with and without a ticket.
func DB(ctx context.Context, rm string, db *sql.DB) (*sql.DB, error) {
	if tx := scopeOf(ctx).tx; tx != nil {
		return tx.DB(ctx, rm, db)
	}
	return db, nil
}
