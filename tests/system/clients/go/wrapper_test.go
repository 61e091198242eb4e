// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"txcoord"
)

var errFirewall = errors.New("the firewall does not know XA")

// A firewall wraps the driver of MySQL, and its connections.
type firewall struct{ driver.Conn }

func (firewall) Open(name string) (driver.Conn, error) {
	conn, err := mysql.MySQLDriver{}.Open(name)
	return firewall{conn}, err
}

func (f firewall) Prepare(query string) (driver.Stmt, error) {
	if strings.Contains(query, "XA ") {
		return nil, errFirewall
	}
	return f.Conn.Prepare(query)
}

func init() { sql.Register("firewall", firewall{}) }

func TestTheErrorOfAWrapperIsNotRetried(t *testing.T) {
	b := newBank(t, "postgres")
	b.my = open("firewall", "MYSQL_DSN")
	defer b.my.Close()
	b.expectError(b.book(background, nil), errFirewall)
}

// A wrapping is a driver.Connector that puts a wrapper around each connection.
type wrapping struct {
	inner   driver.Driver
	address string
	wrap    func(driver.Conn) driver.Conn
}

func (w wrapping) Driver() driver.Driver { return w.inner }

func (w wrapping) Connect(context.Context) (driver.Conn, error) {
	conn, err := w.inner.Open(w.address)
	return w.wrap(conn), err
}

// A minimal has only the mandatory methods.
type minimal struct{ driver.Conn }

// A skipping has the optional methods, but leaves their work to database/sql, as libraries for hooks do.
type skipping struct{ driver.Conn }

func (skipping) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return nil, driver.ErrSkip
}

func (skipping) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	return nil, driver.ErrSkip
}

// A preparing prepares each statement itself.
type preparing struct{ driver.Conn }

func (p preparing) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	stmt, err := p.Prepare(text)
	if err != nil {
		return nil, err
	}
	defer stmt.Close()
	return stmt.(driver.StmtExecContext).ExecContext(ctx, args)
}

// An unwrapping shows the connection below it, as otelsql does.
type unwrapping struct{ driver.Conn }

func (u unwrapping) Raw() driver.Conn { return u.Conn }

func TestAWrapperNeedsOnlyTheMandatoryMethods(t *testing.T) {
	wrappers := map[string]func(driver.Conn) driver.Conn{
		"minimal":               func(conn driver.Conn) driver.Conn { return minimal{conn} },
		"skipping":              func(conn driver.Conn) driver.Conn { return &skipping{conn} },
		"preparing":             func(conn driver.Conn) driver.Conn { return &preparing{conn} },
		"unwrapping":            func(conn driver.Conn) driver.Conn { return &unwrapping{conn} },
		"unwrapping to a skip":  func(conn driver.Conn) driver.Conn { return &unwrapping{skipping{conn}} },
		"unwrapping to minimal": func(conn driver.Conn) driver.Conn { return &unwrapping{minimal{conn}} },
	}
	for name, wrap := range wrappers {
		t.Run(name, func(t *testing.T) {
			each(t, func(b *bank) {
				b.pg = sql.OpenDB(wrapping{b.pg.Driver(), os.Getenv("PG_DSN"), wrap})
				b.my = sql.OpenDB(wrapping{b.my.Driver(), os.Getenv("MYSQL_DSN"), wrap})
				for _, ending := range []error{nil, errProgram, nil} {
					if err := b.book(background, failWith(ending)); err != ending {
						b.Fatal(err)
					}
					b.expect(map[error]int{nil: 1}[ending])
				}

				for rm, admin := range map[string]*sql.DB{"bank_pg": pgAdmin, "bank_my": myAdmin} {
					j := &joined{bank: b, db: txcoord.Joining(rm, b.poolOf(rm)), admin: admin}
					defer j.db.Close()
					j.writes(1, func(ctx context.Context) error {
						return errors.Join(j.locally(ctx, (*sql.Tx).Rollback), j.locally(ctx, (*sql.Tx).Commit))
					})
					_, err := j.db.Exec(j.insert())
					j.isRefused(err, "txcoord.Alone")
				}
			})
		})
	}
}

// locally writes in a transaction of the program.
func (j *joined) locally(ctx context.Context, end func(*sql.Tx) error) error {
	local, err := j.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	return errors.Join(execute(local, j.insert()), end(local))
}
