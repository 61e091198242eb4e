// SPDX-License-Identifier: Apache-2.0

// The way "joining". It has a file of its own, so that the other ways also compile with a release that lacks it.
package main

import (
	"context"
	"database/sql"

	"txcoord"
)

type joiningPool struct {
	sqlPool
	joining *sql.DB
}

func (p joiningPool) enlist(ctx context.Context, _ *txcoord.Tx) branch {
	return sqlBranch{ctx, p.joining, p.database}
}

func init() {
	libraries["joining"] = func(database int) library {
		pool := openSQL(database)
		return joiningPool{pool, txcoord.Joining(rms[database], pool.db)}
	}
}
