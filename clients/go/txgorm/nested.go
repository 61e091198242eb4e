// SPDX-License-Identifier: Apache-2.0

package txgorm

import (
	"context"
	"database/sql"
	"fmt"

	"gorm.io/gorm"
	"txcoord"
)

// A nested is the savepoint of a session's Transaction. Unlike a sql.Tx, it does not hold the one connection. So its
// function can call code that gets a session of its own.
type nested struct {
	*branch
	name        string
	wasReadOnly bool // of the branch
	isDone      bool
}

var _ gorm.Tx = (*nested)(nil)

func (b *branch) nest(ctx context.Context, options *sql.TxOptions) (*nested, error) {
	if options != nil && options.Isolation != sql.LevelDefault {
		trial, err := b.DB.BeginTx(ctx, options) // This refuses a level that the branch does not have.
		if err == nil {
			err = trial.Commit()
		}
		if err != nil {
			return nil, err
		}
	}
	n := &nested{branch: b, name: fmt.Sprint("SAVEPOINT txcoord_gorm", b.savepoints.Add(1))}
	if _, err := b.DB.ExecContext(ctx, n.name); err != nil {
		return nil, err
	}
	n.wasReadOnly = b.isReadOnly.Load()
	b.isReadOnly.Store(n.wasReadOnly || options != nil && options.ReadOnly)
	return n, nil
}

// checkChange stands in for the server, which knows no read-only savepoints.
func (b *branch) checkChange(result sql.Result, err error) (sql.Result, error) {
	if err != nil || !b.isReadOnly.Load() {
		return result, err
	}
	if rows, _ := result.RowsAffected(); rows > 0 {
		b.failure = fmt.Errorf("%w: a read-only transaction has changed rows", txcoord.ErrRefused)
		return nil, b.failure
	}
	return result, nil
}

// Commit leaves the savepoint open if it fails. GORM then calls Rollback.
func (n *nested) Commit() error {
	if n.isDone {
		return sql.ErrTxDone
	}
	_, err := n.DB.Exec("RELEASE " + n.name)
	if err == nil {
		n.end()
	}
	return err
}

func (n *nested) Rollback() error {
	if n.isDone {
		return sql.ErrTxDone
	}
	n.end()
	_, err := n.ExecContext(context.Background(), "ROLLBACK TO "+n.name)
	if err == nil {
		_, err = n.DB.Exec("RELEASE " + n.name)
	}
	return err
}

func (n *nested) end() {
	n.isDone = true
	n.isReadOnly.Store(n.wasReadOnly)
}
