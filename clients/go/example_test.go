// SPDX-License-Identifier: Apache-2.0

package txcoord_test

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"

	"txcoord"
)

var shopPool, billingPool *sql.DB // The program opens them with its drivers.

func ExampleJoining() {
	shop, billing := txcoord.Joining("shop", shopPool), txcoord.Joining("billing", billingPool)
	client := txcoord.Client{URL: "http://127.0.0.1:7480", Key: os.Getenv("TXGATE_KEY")}
	err := client.Atomic(context.Background(), func(ctx context.Context) error {
		if _, err := shop.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2)", 17, "book"); err != nil {
			return err
		}
		_, err := billing.ExecContext(ctx, "INSERT INTO invoices VALUES (?, ?)", 17, 1290)
		return err
	})
	log.Print("error: ", err)
}

func ExampleClient_Run() {
	ctx := context.Background()
	client := txcoord.Client{URL: "http://127.0.0.1:7480", Key: os.Getenv("TXGATE_KEY"), Recorded: true}
	err := client.Run(ctx, func(tx *txcoord.Tx) error {
		shop, err := tx.Conn(ctx, "shop", shopPool)
		if err != nil {
			return err
		}
		billing, err := tx.Conn(ctx, "billing", billingPool)
		if err != nil {
			return err
		}
		if _, err = shop.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2)", 17, "book"); err != nil {
			return err
		}
		_, err = billing.ExecContext(ctx, "INSERT INTO invoices VALUES (?, ?)", 17, 1290)
		return err
	})

	var unknown *txcoord.UnknownError
	switch {
	case err == nil:
		log.Print("the order is booked")
	case errors.As(err, &unknown):
		committed, err := client.Resolve(ctx, unknown.ID)
		log.Print("booked: ", committed, ", error: ", err)
	case errors.Is(err, txcoord.ErrMixed):
		log.Print("an operator must compare the data: ", err)
	default:
		log.Print("nothing is booked: ", err)
	}
}
