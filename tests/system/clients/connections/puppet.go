// SPDX-License-Identifier: Apache-2.0

// The puppet in Go. puppets.py describes the commands.
//
// usage: puppet URL KEY postgres|pgx
package main

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"txcoord"
)

type connection interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
}

var (
	ctx      = context.Background()
	input    = bufio.NewScanner(os.Stdin)
	pools    = map[string]*sql.DB{}
	options  sql.TxOptions // Go has these settings for a transaction, so those of the last "open" count.
	errOwn   = errors.New("the program's own error")
	errRetry = errors.New("Run has called the work again")
)

func say(answer string, err error) {
	fmt.Printf("%s\t%q\n", answer, fmt.Sprint(err))
}

func codeOf(err error) string {
	var pg interface{ SQLState() string }
	var my *mysql.MySQLError
	var gate *txcoord.Error
	switch {
	case errors.As(err, &pg):
		return pg.SQLState()
	case errors.As(err, &my):
		return fmt.Sprint(my.Number)
	case errors.As(err, &gate):
		return gate.SQLState
	}
	return ""
}

func reply(values string, err error) {
	if err != nil {
		say("error "+codeOf(err), err)
	} else {
		say("ok"+values, nil)
	}
}

var isAcross bool

func open(database, arguments string) (err error) {
	if pools[database] != nil {
		pools[database].Close()
	}
	port, settings, _ := strings.Cut(arguments, " ")
	options = sql.TxOptions{ReadOnly: strings.Contains(settings, "read_only")}
	isAcross = strings.Contains(settings, "across")
	if strings.Contains(settings, "serializable") {
		options.Isolation = sql.LevelSerializable
	}
	driver, address := "mysql", "app@tcp(127.0.0.1:"+port+")/bank"
	if database == "pg" {
		driver, address = os.Args[3], "postgres://app@127.0.0.1:"+port+"/bank?sslmode=disable"
	} else if strings.Contains(settings, "manual") {
		address += "?autocommit=0"
	}
	pools[database], err = sql.Open(driver, address)
	return err
}

func query(conn connection, text string) (values string, err error) {
	rows, err := conn.QueryContext(ctx, text)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	for rows.Next() {
		var value string
		if err = rows.Scan(&value); err != nil {
			return "", err
		}
		values += " " + value
	}
	return values, rows.Err()
}

func exec(conn connection, text string) (string, error) {
	result, err := conn.ExecContext(ctx, text)
	if err != nil {
		return "", err
	}
	count, _ := result.RowsAffected() // Some statements have no count.
	return fmt.Sprint(" ", count), nil
}

func runLocal(database string) error {
	tx, err := pools[database].BeginTx(ctx, &options)
	if err != nil {
		return err
	}
	say("ok", nil)
	if obey(nil, map[string]connection{database: tx}) != nil {
		return tx.Rollback()
	}
	return tx.Commit()
}

func runGlobal() (string, error) {
	client := txcoord.Client{URL: os.Args[1], Key: os.Args[2], ReadOnly: options.ReadOnly}
	if options.Isolation == sql.LevelSerializable || isAcross {
		client.Isolation = "serializable"
	}
	attempts := 0
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		if attempts++; attempts > 1 {
			return errRetry
		}
		say("ok", nil)
		return obey(tx, map[string]connection{})
	})
	switch {
	case err == nil:
		return "committed", nil
	case errors.Is(err, errRetry):
		return "retry", err
	case errors.Is(err, txcoord.ErrMixed):
		return "torn", err
	case errors.As(err, new(*txcoord.UnknownError)):
		return "unknown", err
	}
	return "rolled back " + codeOf(err), err
}

// obey runs commands until one ends the transaction. It returns nil for a commit.
func obey(tx *txcoord.Tx, conns map[string]connection) error {
	for input.Scan() {
		verb, rest, _ := strings.Cut(input.Text(), " ")
		database, rest, _ := strings.Cut(rest, " ")
		conn := conns[database]
		if conn == nil {
			conn = pools[database]
		}
		switch verb {
		case "open":
			reply("", open(database, rest))
		case "state":
			reply(fmt.Sprint(" ", pools[database].Stats().InUse), nil)
		case "ping":
			reply(query(conn, "SELECT 1"))
		case "begin":
			say(runGlobal())
		case "local":
			reply("", runLocal(database))
		case "enlist":
			var err error
			conns[database], err = tx.Conn(ctx, "bank_"+database, pools[database])
			reply("", err)
		case "query":
			reply(query(conn, rest))
		case "exec":
			reply(exec(conn, rest))
		case "commit":
			return nil
		case "rollback":
			return errOwn
		}
	}
	return errOwn
}

func main() {
	fmt.Println("ready")
	obey(nil, nil)
}
