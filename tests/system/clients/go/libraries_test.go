// SPDX-License-Identifier: Apache-2.0

// pgx's own pool and GORM, joining by the context.
package tests

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"txcoord/txpgx"
)

func (j *joined) pgxPool(connections int) *txpgx.Pool {
	real, err := pgxpool.New(background, fmt.Sprint(os.Getenv("PG_DSN"), " pool_max_conns=", connections))
	j.must(err)
	j.Cleanup(real.Close)
	return txpgx.New("bank_pg", real)
}

func (j *joined) gorm(prepares bool) *gorm.DB {
	dialector := postgres.New(postgres.Config{Conn: j.db})
	if j.rm == "bank_my" {
		dialector = mysql.New(mysql.Config{Conn: j.db})
	}
	db, err := gorm.Open(dialector, &gorm.Config{PrepareStmt: prepares, Logger: logger.Discard})
	j.must(err)
	return db
}

type booking struct{ N int64 }

func (booking) TableName() string { return "booked" }

func TestGormFollowsTheContext(t *testing.T) {
	eachJoined(t, func(j *joined) {
		for _, db := range []*gorm.DB{j.gorm(false), j.gorm(true)} {
			create := func(db *gorm.DB) error { return db.Create(&booking{j.order}).Error }
			work := func(ctx context.Context) error {
				if err := create(db.WithContext(ctx)); err != nil {
					return err
				}
				return db.WithContext(ctx).Transaction(func(db *gorm.DB) error {
					db.Transaction(func(db *gorm.DB) error { return errors.Join(create(db), errProgram) })
					return errors.Join(db.Transaction(create), create(db),
						db.First(new(booking), "n = ?", j.order).Error)
				})
			}
			j.writes(3, work)
			j.must(work(alone))
			j.leaves(3)
			j.isRefused(create(db), "txcoord.Alone")
			j.must(db.Find(new([]booking), "n = ?", j.order).Error)
			j.leaves(0)
		}
	})
}

func TestAPoolOfPgxFollowsTheContext(t *testing.T) {
	j := newJoined(t, "pgx")
	pool := j.pgxPool(1)
	var ended context.Context
	j.must(j.Atomic(background, func(ctx context.Context) error { ended = ctx; return pool.Ping(ctx) }))
	for name, write := range map[string]func(context.Context) error{
		"Exec": func(ctx context.Context) error { _, err := pool.Exec(ctx, j.insert()); return err },
		"QueryRow": func(ctx context.Context) error {
			return pool.QueryRow(ctx, j.insert()+" RETURNING n").Scan(new(int))
		},
		"SendBatch": func(ctx context.Context) error {
			batch, n := new(pgx.Batch), 0
			batch.Queue(j.insert())
			batch.Queue(j.count()).QueryRow(func(row pgx.Row) error { return row.Scan(&n) })
			if err := pool.SendBatch(ctx, batch).Close(); err != nil || n == 1 {
				return err
			}
			return errors.New("the function of the query has not run")
		},
		"CopyFrom": func(ctx context.Context) error {
			_, err := pool.CopyFrom(ctx, pgx.Identifier{"booked"}, []string{"n"}, pgx.CopyFromRows([][]any{{j.order}}))
			return err
		},
		"Begin": func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				pgx.BeginFunc(ctx, tx, func(undone pgx.Tx) error { undone.Exec(ctx, j.insert()); return errProgram })
				return pgx.BeginFunc(ctx, tx, func(kept pgx.Tx) error {
					_, err := kept.Exec(ctx, j.insert())
					return err
				})
			})
		},
	} {
		j.Log(name)
		j.writes(1, write)
		j.must(write(alone))
		j.leaves(1)
		j.isRefused(write(background), "txcoord.Alone")
		j.isRefused(write(ended), "has ended")
		j.must(pool.QueryRow(background, j.count()).Scan(new(int)))
		j.leaves(0)
	}
}

func TestGoroutinesAndOpenRowsShareABranchOfPgx(t *testing.T) {
	j := newJoined(t, "pgx")
	pool := j.pgxPool(1)
	type account struct {
		ID   int
		List []string
	}
	const query = "SELECT id, ARRAY['a'] AS list FROM acct WHERE id IN (1, 2) ORDER BY id"
	work := func(ctx context.Context) error {
		rows, _ := pool.Query(ctx, query)
		if _, err := pool.Exec(ctx, j.insert()); err != nil {
			return err
		}
		found, err := pgx.CollectRows(rows, pgx.RowToStructByName[account])
		if err != nil || len(found) != 2 || found[1].ID != 2 || !slices.Equal(found[1].List, []string{"a"}) {
			j.Error(found, err)
		}
		rows, _ = pool.Query(ctx, query)
		if first, err := pgx.CollectOneRow(rows, pgx.RowToMap); err != nil || first["id"] == nil {
			j.Error(first, err)
		}
		if err := pool.QueryRow(ctx, "SELECT 1 WHERE false").Scan(new(int)); !errors.Is(err, pgx.ErrNoRows) {
			j.Error(err)
		}
		return nil
	}
	j.writes(8, func(ctx context.Context) error {
		var group sync.WaitGroup
		failures := make([]error, 8)
		for i := range failures {
			group.Go(func() { failures[i] = work(ctx) })
		}
		group.Wait()
		return errors.Join(failures...)
	})
}

func TestTransactionsLeaveAConnectionOfPgxForOtherStatements(t *testing.T) {
	j := newJoined(t, "pgx")
	for _, connections := range []int{2, 1} {
		pool := j.pgxPool(connections)
		j.sharesThePool(connections,
			func(ctx context.Context) error { _, err := pool.Exec(ctx, j.insert()); return err },
			func(ctx context.Context) error { return pool.QueryRow(ctx, "SELECT 1").Scan(new(int)) })
	}
}

func TestAnOlderLocalTransactionOfPgxTakesNoStatementOfAGlobalOne(t *testing.T) {
	j := newJoined(t, "pgx")
	pool := j.pgxPool(2)
	for _, write := range []func(context.Context, pgx.Tx) error{
		func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Exec(ctx, j.insert()); return err },
		func(ctx context.Context, tx pgx.Tx) error {
			return tx.QueryRow(ctx, j.insert()+" RETURNING n").Scan(new(int))
		},
		func(ctx context.Context, tx pgx.Tx) error {
			batch := new(pgx.Batch)
			batch.Queue(j.insert())
			return tx.SendBatch(ctx, batch).Close()
		},
		func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.CopyFrom(ctx, pgx.Identifier{"booked"}, []string{"n"}, pgx.CopyFromRows([][]any{{j.order}}))
			return err
		},
	} {
		j.keepsLocalApart(func(ctx context.Context) (_, _ func(context.Context) error) {
			tx, err := pool.Begin(ctx)
			j.must(err)
			j.Cleanup(func() { tx.Rollback(background) })
			return func(ctx context.Context) error {
				return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return write(ctx, tx) })
			}, tx.Commit
		})
	}
}
