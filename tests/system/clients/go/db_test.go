// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"txcoord"
)

// withDB runs work on the result of Tx.DB for each database. Run must return want, and leave so many rows.
func (b *bank) withDB(want error, rows int, work func(db *sql.DB, insert string) error) {
	for rm, pool := range map[string]*sql.DB{"bank_pg": b.pg, "bank_my": b.my} {
		err := b.Client.Run(background, func(tx *txcoord.Tx) error {
			db, err := tx.DB(background, rm, pool)
			if err != nil {
				return err
			}
			return work(db, fmt.Sprintf("INSERT INTO booked VALUES (%d)", b.order))
		})
		found := -1
		pool.QueryRow(fmt.Sprintf("SELECT count(*) FROM booked WHERE n = %d", b.order)).Scan(&found)
		if !errors.Is(err, want) || found != rows {
			b.Errorf("%s: Run returns %v and leaves %d rows, and not %v and %d", rm, err, found, want, rows)
		}
	}
}

func inner(db *sql.DB, statement string, end func(*sql.Tx) error) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	tx.Exec(statement)
	return end(tx)
}

func TestTheTransactionsOfADBAreSavepoints(t *testing.T) {
	each(t, func(b *bank) {
		b.withDB(errProgram, 0, func(db *sql.DB, insert string) error {
			inner(db, insert, (*sql.Tx).Commit)
			return errProgram
		})
		b.withDB(nil, 1, func(db *sql.DB, insert string) error {
			inner(db, insert, (*sql.Tx).Rollback)
			inner(db, "SELECT * FROM missing", (*sql.Tx).Commit)
			inner(db, insert, (*sql.Tx).Commit)
			return db.QueryRow(fmt.Sprintf("SELECT n FROM booked WHERE n = %d", b.order)).Scan(new(int))
		})
	})
}

func TestADBCommitsNoOpenTransaction(t *testing.T) {
	newBank(t, "pgx").withDB(txcoord.ErrRefused, 0, func(db *sql.DB, insert string) error {
		return inner(db, insert, func(*sql.Tx) error { return nil })
	})
}

func TestADBRefusesAStrongerIsolationLevel(t *testing.T) {
	newBank(t, "pgx").withDB(txcoord.ErrRefused, 0, func(db *sql.DB, _ string) error {
		_, err := db.BeginTx(background, &sql.TxOptions{Isolation: sql.LevelSerializable})
		return err
	})
}
