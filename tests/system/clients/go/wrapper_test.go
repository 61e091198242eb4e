// SPDX-License-Identifier: Apache-2.0

package tests

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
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
