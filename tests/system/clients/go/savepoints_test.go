// SPDX-License-Identifier: Apache-2.0

// Calls inside of savepoints, for each way in which a Go program can set one.
package tests

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"gorm.io/gorm"

	"txcoord"
	"txcoord/txgorm"
)

// A nesting runs inside within a savepoint, and rolls back to it if inside fails. It ignores all errors.
type nesting func(ctx context.Context, tx *txcoord.Tx, inside func() error)

func bySQL(exec func(text string), inside func() error) {
	if exec("SAVEPOINT a"); inside() != nil {
		exec("/* undo */ rollback to a")
	}
	exec("RELEASE SAVEPOINT a")
}

func endBy(failure error, tx *sql.Tx) {
	if failure == nil {
		tx.Commit()
	}
	tx.Rollback()
}

func (j *joined) nestings() map[string]nesting {
	orm := j.gorm(false)
	ways := map[string]nesting{
		"SQL": func(ctx context.Context, _ *txcoord.Tx, inside func() error) {
			bySQL(func(text string) { j.db.ExecContext(ctx, text) }, inside)
		},
		"prepared SQL": func(ctx context.Context, tx *txcoord.Tx, inside func() error) {
			conn, _ := tx.Conn(ctx, j.rm, j.db)
			undo, err := conn.Prepare("ROLLBACK TO a")
			j.must(errors.Join(err, execute(conn, "SAVEPOINT a")))
			failure := inside()
			if conn.Prepare("SAVEPOINT a"); failure != nil {
				undo.Exec()
			}
		},
		"BeginTx": func(ctx context.Context, _ *txcoord.Tx, inside func() error) {
			local, _ := j.db.BeginTx(ctx, nil)
			endBy(inside(), local)
		},
		"Begin without a context": func(ctx context.Context, _ *txcoord.Tx, inside func() error) {
			local, _ := j.db.Begin()
			failure := inside()
			local.ExecContext(ctx, "SELECT 1")
			endBy(failure, local)
		},
		"GORM": func(ctx context.Context, _ *txcoord.Tx, inside func() error) {
			orm.WithContext(ctx).Transaction(func(db *gorm.DB) error {
				db.Transaction(func(*gorm.DB) error { return inside() })
				return nil
			})
		},
		"txgorm": func(ctx context.Context, tx *txcoord.Tx, inside func() error) {
			db, _ := txgorm.DB(ctx, tx, j.rm, orm)
			db.Transaction(func(*gorm.DB) error { return inside() })
		},
	}
	if j.rm == "bank_my" {
		return ways
	}

	pool := j.pgxPool(1)
	ways["pgx"] = func(ctx context.Context, _ *txcoord.Tx, inside func() error) {
		pgx.BeginFunc(ctx, pool, func(outer pgx.Tx) error {
			pgx.BeginFunc(ctx, outer, func(pgx.Tx) error { return inside() })
			return nil
		})
	}
	ways["txpgx.Pool.Tx"] = func(ctx context.Context, tx *txcoord.Tx, inside func() error) {
		branch, _ := pool.Tx(ctx, tx)
		pgx.BeginFunc(ctx, branch, func(pgx.Tx) error { return inside() })
	}
	return ways
}

// serve starts a service that writes to the other database for a POST, and returns a function that calls it.
func (j *joined) serve() (service *joined, call func(ctx context.Context, method string)) {
	service = newJoined(j.T, map[string]string{"bank_pg": "mysql", "bank_my": "pgx"}[j.rm])
	server := httptest.NewServer(service.Join(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			service.write(r.Context())
		}
	})))
	j.Cleanup(server.Close)
	client := &http.Client{Transport: &txcoord.Transport{Services: []string{server.URL}}}
	return service, func(ctx context.Context, method string) {
		request, _ := http.NewRequestWithContext(ctx, method, server.URL, nil)
		response, err := client.Do(request)
		j.must(err)
		response.Body.Close()
	}
}

func TestARollbackToASavepointNeverKeepsACall(t *testing.T) {
	for _, driver := range []string{"pgx", "mysql"} {
		j := newJoined(t, driver)
		service, call := j.serve()
		for name, nest := range j.nestings() {
			j.Log(driver, name)
			run := func(before, within string, failure error) error {
				return j.Client.Run(background, func(tx *txcoord.Tx) error {
					ctx := tx.Context(background)
					if before != "" {
						call(ctx, before)
					}
					nest(ctx, tx, func() error {
						if within != "" {
							call(ctx, within)
						}
						return failure
					})
					return nil
				})
			}
			for _, before := range []string{"", http.MethodGet} {
				j.isRefused(run(before, http.MethodPost, errProgram), "outside of the savepoint")
				service.leaves(0)
			}
			j.must(run("", http.MethodGet, errProgram))
			j.must(run(http.MethodPost, "", errProgram))
			j.must(run("", http.MethodPost, nil))
			service.leaves(2)
		}
	}
}

func TestASavepointThatHasFailedHidesNoOlderOne(t *testing.T) {
	j := newJoined(t, "postgres")
	service, call := j.serve()
	j.isRefused(j.Atomic(background, func(ctx context.Context) error {
		j.db.ExecContext(ctx, "SAVEPOINT a")
		call(ctx, http.MethodPost)
		for _, text := range []string{"SELECT 1 / 0", "SAVEPOINT a", "ROLLBACK TO a"} {
			j.db.ExecContext(ctx, text)
		}
		return nil
	}), "outside of the savepoint")
	service.leaves(0)
}

func TestOnlyARollbackAfterACallAsksTxgate(t *testing.T) {
	j := newJoined(t, "pgx")
	service, call := j.serve()
	nest := j.nestings()["BeginTx"]
	var asked atomic.Value
	asked.Store("")
	j.HTTP = &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if parts := strings.Split(r.URL.Path, "/"); r.Method == http.MethodPut && parts[4] != "connections" {
			asked.Store(fmt.Sprint(asked.Load(), parts[4], " "))
		}
		return forward(r)
	})}
	j.must(j.Atomic(background, func(ctx context.Context) error {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			nest(ctx, nil, func() error { return errProgram })
			call(ctx, method)
			j.must(j.ways()["BeginTx"](ctx))
		}
		return nil
	}))
	if asked.Load() != "calls responses savepoints calls responses " {
		j.Fatal(asked.Load())
	}
	service.leaves(1)
}
