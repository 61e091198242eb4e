// Moves money from PostgreSQL to MariaDB on the program's own pools.
//
// usage: TXGATE=http://127.0.0.1:7480 TXGATE_KEY=... PG_DSN=... MYSQL_DSN=... transfer AMOUNT
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"

	"txcoord"
)

func transfer(ctx context.Context, pg, my *sql.DB, amount int) error {
	client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	return client.Atomic(ctx, func(ctx context.Context) error {
		err := oneRow(pg.ExecContext(ctx, "UPDATE acct SET bal = bal - $1 WHERE id = 1", amount))
		if err != nil {
			return err
		}
		return oneRow(my.ExecContext(ctx, "UPDATE acct SET bal = bal + ? WHERE id = 1", amount))
	})
}

// oneRow is needed because an UPDATE that finds no row is a success for a database.
func oneRow(result sql.Result, err error) error {
	if err != nil {
		return err
	}
	rows, err := result.RowsAffected()
	if err == nil && rows != 1 {
		return errors.New("no such account")
	}
	return err
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: transfer AMOUNT")
	}
	amount, err := strconv.Atoi(os.Args[1])
	check(err)
	pgPool, err := sql.Open("postgres", os.Getenv("PG_DSN"))
	check(err)
	myPool, err := sql.Open("mysql", os.Getenv("MYSQL_DSN"))
	check(err)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err = transfer(ctx, txcoord.Joining("bank_pg", pgPool), txcoord.Joining("bank_my", myPool), amount)
	var unknown *txcoord.UnknownError
	if errors.As(err, &unknown) { // It may be committed, so another try could pay twice.
		log.Fatalf("%s: outcome unknown: do not repeat it, but ask txctl show", unknown.ID)
	}
	check(err)
	fmt.Println("moved", amount)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
