// SPDX-License-Identifier: Apache-2.0

// These tests need the cluster that test_shops.py starts.
package adapters

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/plugin/dbresolver"

	"adapters/mydb"
	"adapters/pgdb"
	"txcoord"
	"txcoord/txgorm"
	"txcoord/txpgx"
)

var (
	ctx        = context.Background()
	errProgram = errors.New("the program gives up")
	client     = txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	pools      = map[string]*sqlx.DB{
		"shop":    open("pgx", "SHOP_URL"),
		"billing": open("mysql", "BILLING_URL"),
	}
	nativePool = must(pgxpool.New(ctx, os.Getenv("SHOP_URL")+"?pool_max_conns=1"))
	native     = txpgx.New("shop", nativePool)
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type Item struct{ Name string }

func (item *Item) AfterCreate(*gorm.DB) error {
	if item.Name == "vetoed" {
		return errProgram
	}
	return nil
}

// expect compares both databases with want, and empties them.
func expect(t *testing.T, want string) {
	t.Helper()
	for rm, pool := range pools {
		var names []string
		if err := pool.Select(&names, "SELECT name FROM items ORDER BY 1"); err != nil || strings.Join(names, " ") != want {
			t.Errorf("%s has %v (%v), and not %q", rm, names, err, want)
		}
		pool.MustExec("DELETE FROM items")
	}
}

// check runs work in both databases twice. It must leave nothing after a rollback, and want after a commit.
func check(t *testing.T, want string, work func(tx *txcoord.Tx, rm string) error) {
	t.Helper()
	for ending, want := range map[error]string{errProgram: "", nil: want} {
		err := client.Run(ctx, func(tx *txcoord.Tx) error {
			if err := errors.Join(work(tx, "shop"), work(tx, "billing")); err != nil {
				return err
			}
			return ending
		})
		if err != ending {
			t.Errorf("Run returns %v, and not %v", err, ending)
		}
		expect(t, want)
	}
}

func openGorm(prepares, resolves bool) map[string]*gorm.DB {
	dbs := map[string]*gorm.DB{}
	for rm, dialector := range map[string]gorm.Dialector{
		"shop": postgres.Open(os.Getenv("SHOP_URL")), "billing": mysql.Open(os.Getenv("BILLING_URL")),
	} {
		dbs[rm] = must(gorm.Open(dialector, &gorm.Config{PrepareStmt: prepares, Logger: logger.Discard}))
		if resolves {
			must(0, dbs[rm].Use(dbresolver.Register(dbresolver.Config{Sources: []gorm.Dialector{dialector}})))
		}
	}
	return dbs
}

// giveUp writes in a Transaction whose context ends before its rollback.
func giveUp(db *gorm.DB) *gorm.DB {
	short, cancel := context.WithCancel(ctx)
	defer cancel()
	db.WithContext(short).Transaction(func(db *gorm.DB) error {
		defer cancel()
		return errors.Join(db.Create(&Item{"cancelled"}).Error, errProgram)
	})
	return db
}

func TestGormKeepsItsTransactions(t *testing.T) {
	for _, dbs := range []map[string]*gorm.DB{openGorm(false, false), openGorm(true, false), openGorm(false, true)} {
		check(t, "begun default inner raw", func(tx *txcoord.Tx, rm string) error {
			db := must(txgorm.DB(ctx, tx, rm, dbs[rm]))
			db.Create(&Item{"default"})
			db.Create(&Item{"default"})
			db.Create(&Item{"vetoed"})
			db.Transaction(func(db *gorm.DB) error { return db.Create(&Item{"inner"}).Error })
			db.Transaction(func(db *gorm.DB) error { return errors.Join(db.Create(&Item{"undone"}).Error, errProgram) })
			giveUp(db)
			giveUp(db.Begin()).Commit()
			db.Connection(func(db *gorm.DB) error { return db.Exec("INSERT INTO items VALUES ('pinned')").Error })
			db.Exec("DELETE FROM items WHERE name = 'pinned'")
			db.Begin().Create(&Item{"begun"}).Commit()
			db.Begin().Create(&Item{"dropped"}).Rollback()
			db.Clauses(dbresolver.Write).Exec("INSERT INTO items VALUES ('raw')")
			return db.First(new(Item), "name = ?", "raw").Error
		})
	}
}

func TestGormsCachedStatementsDoNotEscape(t *testing.T) {
	dbs, insert := openGorm(true, false), "INSERT INTO items VALUES (?)"
	for _, db := range dbs {
		db.Exec(insert, "cached")
	}
	expect(t, "cached")
	check(t, "", func(tx *txcoord.Tx, rm string) error {
		if must(txgorm.DB(ctx, tx, rm, dbs[rm])).Session(&gorm.Session{PrepareStmt: true}).Exec(insert, "x").Error == nil {
			t.Error("the statement of another pool was accepted")
		}
		return nil
	})
}

func TestSqlx(t *testing.T) {
	check(t, "inner named", func(tx *txcoord.Tx, rm string) error {
		db := sqlx.NewDb(must(tx.DB(ctx, rm, pools[rm].DB)), pools[rm].DriverName())
		must(db.NamedExec("INSERT INTO items VALUES (:name)", Item{"named"}))
		inner := db.MustBegin()
		defer inner.Rollback()
		must(inner.PrepareNamed("INSERT INTO items VALUES (:name)")).MustExec(Item{"inner"})
		return errors.Join(inner.Commit(), db.Get(new(Item), db.Rebind("SELECT * FROM items WHERE name = ?"), "inner"))
	})
}

func TestSqlc(t *testing.T) {
	check(t, "a b", func(tx *txcoord.Tx, rm string) error {
		if rm == "shop" {
			branch := must(native.Tx(ctx, tx))
			return errors.Join(pgdb.New(branch).Add(ctx, "a"), pgdb.New(nativePool).WithTx(branch).Add(ctx, "b"))
		}
		conn := must(tx.Conn(ctx, rm, pools[rm].DB))
		return errors.Join(mydb.New(pools[rm]).WithTx(conn).Add(ctx, "a"), must(mydb.Prepare(ctx, conn)).Add(ctx, "b"))
	})
}

func TestPgxCopiesBatchesAndNests(t *testing.T) {
	var branch pgx.Tx
	check(t, "batched copied", func(tx *txcoord.Tx, rm string) error {
		if rm == "billing" {
			_, err := must(tx.Conn(ctx, rm, pools[rm].DB)).Exec("INSERT INTO items VALUES ('batched'), ('copied')")
			return err
		}
		branch = must(native.Tx(ctx, tx))
		must(branch.CopyFrom(ctx, pgx.Identifier{"items"}, []string{"name"}, pgx.CopyFromRows([][]any{{"copied"}})))
		pgx.BeginFunc(ctx, branch, func(inner pgx.Tx) error { return pgdb.New(inner).Add(ctx, "copied") })
		batch := new(pgx.Batch)
		batch.Queue("INSERT INTO items VALUES ('batched')")
		return branch.SendBatch(ctx, batch).Close()
	})
	if err := pgdb.New(branch).Add(ctx, "late"); err != pgx.ErrTxClosed {
		t.Errorf("a statement after Run returns %v", err)
	}
	if count := nativePool.Stat().NewConnsCount(); count != 1 {
		t.Errorf("the pool has needed %d connections", count)
	}
}

func TestPgxMistakesCommitNothing(t *testing.T) {
	for name, mistake := range map[string]func(pgx.Tx){
		"commit":         func(branch pgx.Tx) { branch.Commit(ctx) },
		"open rows":      func(branch pgx.Tx) { branch.Query(ctx, "SELECT 1") },
		"open savepoint": func(branch pgx.Tx) { branch.Begin(ctx) },
		"ignored error":  func(branch pgx.Tx) { branch.Exec(ctx, "SELECT 1 / 0") },
	} {
		calls := 0
		err := client.Run(ctx, func(tx *txcoord.Tx) error {
			calls++
			branch := must(native.Tx(ctx, tx))
			defer mistake(branch)
			conn := must(tx.Conn(ctx, "billing", pools["billing"].DB))
			return errors.Join(pgdb.New(branch).Add(ctx, "a"), mydb.New(conn).Add(ctx, "a"))
		})
		if err == nil || calls != 1 || errors.Is(err, txcoord.ErrMixed) {
			t.Errorf("%s: Run returns %v after %d calls", name, err, calls)
		}
		expect(t, "")
	}
}
