// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// Joining returns a pool that follows the context of each statement. db supplies the connections to the resource
// manager rm, with any driver. Set the number and the lifetime of idle connections on db. The result owns db, and
// closes it. Several goroutines may use the result.
//
//   - With the context of a transaction, a statement runs in that transaction's branch, and BeginTx makes a savepoint.
//   - With a context from Alone, or of a request without a ticket in MayJoin, a statement commits by itself.
//   - With any other context, and after the end of its transaction, a statement can only read. The database refuses a
//     write, and the error is ErrRefused.
//
// The statements of a sql.Tx run where it has begun. If its BeginTx has no such context, its first statement decides.
//
// A statement that can only read costs two more round trips. In a transaction, goroutines take turns on one connection,
// and a write waits for the open sql.Tx of another goroutine until that has been idle for a second. If a statement runs
// while other rows are open, those rows are first read into memory. The transaction rolls back if the context of a
// running statement ends, because the driver then closes the connection.
//
// Prepare sends nothing: a statement is prepared in the database when a transaction runs it for the second time.
// Conn.Raw does not show the driver's connection, but driver.ErrBadConn from it discards that connection.
func Joining(rm string, db *sql.DB) *sql.DB {
	p := openPool(&pool{rm: rm, real: realPool(db)})
	realPools.Store(p.db, p.real)
	return p.db
}

// DB is like Conn, for code that needs a *sql.DB, or that begins transactions itself. All statements of the result run
// in the transaction's branch, whatever their context. Its transactions are savepoints: their Commit is final only if
// Run commits. Run closes the result.
func (tx *Tx) DB(ctx context.Context, rm string, db *sql.DB) (*sql.DB, error) {
	adapter, err := tx.Adapt(ctx, rm, db, "database/sql", func(*Conn, any) (io.Closer, error) {
		return openPool(&pool{rm: rm, real: realPool(db), tx: tx}).db, nil
	})
	if err != nil {
		return nil, err
	}
	return adapter.(*sql.DB), nil
}

// realPools has the argument of Joining for each of its results.
var realPools sync.Map

func realPool(db *sql.DB) *sql.DB {
	if real, ok := realPools.Load(db); ok {
		return real.(*sql.DB)
	}
	return db
}

// A pool is the connector behind a result of Joining or Tx.DB.
type pool struct {
	rm       string
	real, db *sql.DB
	tx       *Tx // takes all statements; nil if their contexts decide

	readOnly atomic.Pointer[readOnlySQL]
}

func openPool(p *pool) *pool {
	p.db = sql.OpenDB(p)
	return p
}

func (p *pool) routeOf(ctx context.Context) Route {
	if p.tx != nil {
		return Route{Tx: p.tx}
	}
	return RouteOf(ctx)
}

func (p *pool) Driver() driver.Driver { return p.real.Driver() }

// Connect passes a limit of the program on to the real connections. As a limit of statements, it would let those that
// wait for a row keep out the transaction that has locked the row.
func (p *pool) Connect(context.Context) (driver.Conn, error) {
	if limit := p.db.Stats().MaxOpenConnections; limit > 0 && p.tx == nil {
		p.real.SetMaxOpenConns(limit)
		p.db.SetMaxOpenConns(0)
	}
	return &poolConn{outside: outside{pool: p}, lent: time.Now()}, nil
}

func (p *pool) Close() error {
	if p.tx != nil {
		return nil
	}
	realPools.Delete(p.db)
	return p.real.Close()
}
