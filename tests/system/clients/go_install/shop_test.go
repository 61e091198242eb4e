// SPDX-License-Identifier: Apache-2.0

// The tests of a user's program, which test_go_installation.py builds.
package shop

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"txcoord"
	"txcoord/txcoordtest"
	"txcoord/txgorm"
	"txcoord/txpgx"
)

var (
	background = context.Background()
	errGivesUp = errors.New("the program gives up")
)

func TestMain(m *testing.M) {
	if os.Getenv("EACH_TEST_STARTS") != "" {
		os.Exit(m.Run())
	}
	txcoordtest.Main(m, "shop="+os.Getenv("PG"), "billing="+os.Getenv("MY"))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// check runs work in a transaction that rolls back, and in one that commits. work must insert so many orders.
func check(t *testing.T, orders int, work func(ctx context.Context) error) {
	client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	if os.Getenv("EACH_TEST_STARTS") != "" {
		client = txcoordtest.Start(t, "shop="+os.Getenv("PG"), "billing="+os.Getenv("MY"))
	}
	billing := txcoord.Joining("billing", must(sql.Open("mysql", os.Getenv("MY_DSN"))))
	defer billing.Close()
	observer := must(pgx.Connect(background, os.Getenv("PG")))
	defer observer.Close(background)
	count := func() (orders, bills int) {
		must(0, observer.QueryRow(background, "SELECT count(*) FROM orders").Scan(&orders))
		must(0, billing.QueryRow("SELECT count(*) FROM bills").Scan(&bills))
		return orders, bills
	}

	firstOrders, firstBills := count()
	for _, result := range []error{errGivesUp, nil, nil, nil, errGivesUp} {
		err := client.Atomic(background, func(ctx context.Context) error {
			must(billing.ExecContext(ctx, "INSERT INTO bills VALUES (1)"))
			must(0, work(ctx))
			return result
		})
		if !errors.Is(err, result) {
			t.Fatal(err)
		}
	}
	if lastOrders, lastBills := count(); lastOrders != firstOrders+3*orders || lastBills != firstBills+3 {
		t.Errorf("%d orders and %d bills were added", lastOrders-firstOrders, lastBills-firstBills)
	}
}

func TestPgx(t *testing.T) {
	const insert = "INSERT INTO orders VALUES (1)"
	real := must(pgxpool.New(background, os.Getenv("PG")))
	defer real.Close()
	pool := txpgx.New("shop", real)
	check(t, 4, func(ctx context.Context) error {
		var numbers []int32
		must(0, pool.QueryRow(ctx, insert+" RETURNING ARRAY[n, 2]").Scan(&numbers))
		must(pool.CopyFrom(ctx, pgx.Identifier{"orders"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}})))

		batch, changed := new(pgx.Batch), int64(0)
		batch.Queue(insert).Exec(func(tag pgconn.CommandTag) error { changed = tag.RowsAffected(); return nil })
		must(0, pool.SendBatch(ctx, batch).Close())
		if len(numbers) != 2 || changed != 1 {
			t.Errorf("the results are %v and %d", numbers, changed)
		}

		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { must(tx.Exec(ctx, insert)); return errGivesUp })
			objects := tx.LargeObjects()
			must(0, objects.Unlink(ctx, must(objects.Create(ctx, 0))))
			_, err := tx.Exec(ctx, insert)
			return err
		})
	})
}

type order struct{ N int }

func TestGorm(t *testing.T) {
	db := must(gorm.Open(postgres.Open(os.Getenv("PG"))))
	defer must(db.DB()).Close()
	check(t, 2, func(ctx context.Context) error {
		branch := must(txgorm.DB(ctx, txcoord.RouteOf(ctx).Tx, "shop", db))
		must(0, branch.Create(&order{1}).Error)
		return branch.Transaction(func(db *gorm.DB) error {
			db.Transaction(func(db *gorm.DB) error { return errors.Join(db.Create(&order{1}).Error, errGivesUp) })
			return db.Create(&order{1}).Error
		})
	})
}
