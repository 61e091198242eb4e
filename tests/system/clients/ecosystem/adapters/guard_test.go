// SPDX-License-Identifier: Apache-2.0

package adapters

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"gorm.io/gorm"

	"adapters/mydb"
	"adapters/pgdb"
	"txcoord"
	"txcoord/txgorm"
	"txcoord/txpgx"
)

// expectRefusal runs work, which must end as one rollback whose error has these words.
func expectRefusal(t *testing.T, words string, work func(tx *txcoord.Tx) error) {
	t.Helper()
	calls := 0
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		calls++
		return work(tx)
	})
	if !errors.Is(err, txcoord.ErrRefused) || !strings.Contains(err.Error(), words) || calls != 1 {
		t.Errorf("Run returns %v after %d calls", err, calls)
	}
	expect(t, "")
}

func TestPgxRefusesAStrayEnd(t *testing.T) {
	const text = "CLOSE ALL; COMMIT"
	for _, stray := range []func(pgx.Tx){
		func(branch pgx.Tx) { branch.Exec(ctx, text) },
		func(branch pgx.Tx) { rows, _ := branch.Query(ctx, "COMMIT"); rows.Close() },
		func(branch pgx.Tx) { branch.QueryRow(ctx, "COMMIT").Scan() },
		func(branch pgx.Tx) { branch.Prepare(ctx, "end", "COMMIT"); branch.Exec(ctx, "end") },
		func(branch pgx.Tx) { must(branch.Begin(ctx)).Exec(ctx, text) },
		func(branch pgx.Tx) {
			batch := new(pgx.Batch)
			batch.Queue("CLOSE ALL")
			batch.Queue("COMMIT")
			branch.SendBatch(ctx, batch).Close()
		},
	} {
		expectRefusal(t, "COMMIT", func(tx *txcoord.Tx) error {
			branch := must(native.Tx(ctx, tx))
			must(0, pgdb.New(branch).Add(ctx, "a"))
			must(0, mydb.New(must(tx.Conn(ctx, "billing", pools["billing"].DB))).Add(ctx, "a"))
			stray(branch)
			if err := branch.QueryRow(ctx, "SELECT 1").Scan(new(int)); !errors.Is(err, txcoord.ErrRefused) {
				t.Error("a later statement returns ", err)
			}
			return nil
		})
	}
}

func TestAnEndOnPgxsOwnConnectionLetsNothingCommitAlone(t *testing.T) {
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		branch := must(native.Tx(ctx, tx))
		must(branch.Conn().Exec(ctx, "ROLLBACK"))
		pgdb.New(branch).Add(ctx, "alone")
		branch.CopyFrom(ctx, pgx.Identifier{"items"}, []string{"name"}, pgx.CopyFromRows([][]any{{"copied"}}))
		return nil
	})
	if !errors.Is(err, txcoord.ErrMixed) {
		t.Error(err)
	}
	expect(t, "")
}

func TestGormRefusesAStrayEnd(t *testing.T) {
	dbs := openGorm(false, false)
	for words, stray := range map[string]func(*gorm.DB){
		"COMMIT":   func(db *gorm.DB) { db.Exec("COMMIT") },
		"ROLLBACK": func(db *gorm.DB) { db.Exec("ROLLBACK") },
		"Rollback": func(db *gorm.DB) { db.Rollback() },
	} {
		expectRefusal(t, words, func(tx *txcoord.Tx) error {
			db := must(txgorm.DB(ctx, tx, "shop", dbs["shop"]))
			db.Create(&Item{"before"})
			stray(db)
			db.Create(&Item{"after"})
			return nil
		})
	}
}

func TestGormKeepsTheOptionsOfATransaction(t *testing.T) {
	serializable := &sql.TxOptions{Isolation: sql.LevelSerializable}
	create := func(db *gorm.DB) error { return db.Create(&Item{"a"}).Error }
	for _, dbs := range []map[string]*gorm.DB{openGorm(true, false), openGorm(false, true)} {
		for rm := range dbs {
			expectRefusal(t, "Client.Isolation", func(tx *txcoord.Tx) error {
				return must(txgorm.DB(ctx, tx, rm, dbs[rm])).WithContext(ctx).Transaction(create, serializable)
			})
			expectRefusal(t, "read-only", func(tx *txcoord.Tx) error {
				return must(txgorm.DB(ctx, tx, rm, dbs[rm])).Transaction(create, &sql.TxOptions{ReadOnly: true})
			})
		}

		strict := client
		strict.Isolation = "serializable"
		must(0, strict.Run(ctx, func(tx *txcoord.Tx) (err error) {
			for rm := range dbs {
				err = errors.Join(err, must(txgorm.DB(ctx, tx, rm, dbs[rm])).Transaction(func(*gorm.DB) error {
					return create(must(txgorm.DB(ctx, tx, rm, dbs[rm]))) // A second session does not wait.
				}, serializable))
			}
			return err
		}))
		expect(t, "a")
	}
}

func TestGormRetriesADeadlockInATransaction(t *testing.T) {
	billing, other := openGorm(false, false)["billing"], pools["billing"].MustBegin()
	defer other.Rollback()
	other.MustExec("INSERT INTO items SELECT concat('other', seq) FROM seq_1_to_50") // The smaller one is the victim.
	calls := 0
	must(0, client.Run(ctx, func(tx *txcoord.Tx) error {
		calls++
		must(0, pgdb.New(must(native.Tx(ctx, tx))).Add(ctx, "a"))
		db := must(txgorm.DB(ctx, tx, "billing", billing))
		db.Transaction(func(db *gorm.DB) error {
			must(0, db.Create(&Item{"a"}).Error)
			if calls > 1 {
				return nil
			}
			waited := make(chan struct{})
			go func() { other.Exec("INSERT INTO items VALUES ('a')"); other.Rollback(); close(waited) }()
			defer func() { <-waited }()
			return db.Create(&Item{"other1"}).Error
		})
		return nil // The program ignores the deadlock.
	}))
	if calls != 2 {
		t.Errorf("%d calls", calls)
	}
	expect(t, "a")
}

func TestGormCommitsBesideHalfReadRows(t *testing.T) {
	dbs := openGorm(false, false)
	check(t, "a b", func(tx *txcoord.Tx, rm string) error {
		db := must(txgorm.DB(ctx, tx, rm, dbs[rm]))
		db.Create([]Item{{"a"}, {"b"}})
		must(db.Model(&Item{}).Rows()).Next()
		return nil
	})
}

func TestAPoolOfPgxLeavesAFormerPrimary(t *testing.T) {
	var hasMoved atomic.Bool
	config := must(pgxpool.ParseConfig(os.Getenv("SHOP_URL") + "?pool_max_conns=12"))
	config.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
		if !hasMoved.Load() {
			config.Host, config.TLSConfig, config.Fallbacks = os.Getenv("FORMER_PRIMARY"), nil, nil
		}
		return nil
	}
	pool := must(pgxpool.NewWithConfig(ctx, config))
	defer pool.Close()
	var old [12]*pgxpool.Conn
	for i := range old {
		old[i] = must(pool.Acquire(ctx))
	}
	for _, conn := range old {
		conn.Release()
	}
	hasMoved.Store(true)

	shop, calls := txpgx.New("shop", pool), 0
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		calls++
		_, err := shop.Tx(ctx, tx)
		return err
	})
	if err != nil || calls != 2 {
		t.Errorf("Run returns %v after %d calls", err, calls)
	}
}
