// SPDX-License-Identifier: Apache-2.0

package txgorm

import (
	"context"
	"database/sql"
	"fmt"

	"gorm.io/gorm"
	"txcoord"
)

// An entrance is what a session has between its operations. GORM takes it for a pool, and so begins a Transaction
// with its options, and with a handle of its own. It would only set a savepoint if it saw the branch.
type entrance struct {
	gorm.ConnPool
	branch *branch
}

func (e *entrance) GetDBConn() (*sql.DB, error) { return e.branch.GetDBConn() }

func (e *entrance) BeginTx(ctx context.Context, options *sql.TxOptions) (gorm.ConnPool, error) {
	return e.branch.BeginTx(ctx, options)
}

type processor interface {
	Register(name string, callback func(*gorm.DB)) error
	Execute(*gorm.DB) *gorm.DB
}

func processors(db *gorm.DB) []processor {
	c := db.Callback()
	return []processor{c.Create(), c.Update(), c.Delete(), c.Raw(), c.Query(), c.Row()}
}

// intercept gives the session callbacks of its own, which run the former ones on the branch. Those are shared with all
// other sessions, and so must not change.
func intercept(session *gorm.DB) error {
	former := processors(session)
	config := session.Config
	kept := *config
	config.Dialector, config.Plugins, config.PrepareStmt, config.DisableAutomaticPing = nil, nil, false, true
	if _, err := gorm.Open(nil, config); err != nil { // Without these settings, Open only replaces the callbacks.
		return err
	}
	config.Dialector, config.Plugins = kept.Dialector, kept.Plugins

	for i, own := range processors(session) {
		next := former[i]
		if err := own.Register("txcoord", func(db *gorm.DB) { enter(db, next) }); err != nil {
			return err
		}
	}
	return nil
}

// enter runs an operation. It must see a transaction, or dbresolver would send it to a pool.
func enter(db *gorm.DB, next processor) {
	switch pool := db.Statement.ConnPool.(type) {
	case *gorm.PreparedStmtDB, *gorm.PreparedStmtTX: // Their cache has statements of the pool.
		db.AddError(errPrepares)
		return
	case *entrance:
		db.Statement.ConnPool = pool.branch
	}
	pool := db.Statement.ConnPool
	next.Execute(db)
	db.Statement.ConnPool = pool // A default transaction has replaced it.
}

var errPrepares = fmt.Errorf("%w: set PrepareStmt in gorm.Config, and not in a session", txcoord.ErrRefused)
