// A shop with its orders in PostgreSQL, through pgx, and its wallets in MariaDB, through GORM.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"strconv"

	"github.com/jackc/pgx/v5/pgxpool"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"txcoord"
	"txcoord/txpgx"
)

type Order struct {
	ID       int64 `json:"-"`
	Customer int32
	Item     string
	Price    int32
}

type Wallet struct{ ID, Balance int }

var (
	errCannotPay = errors.New("the customer cannot pay")
	errExists    = errors.New("an order with this number exists")
)

type shop struct {
	client  txcoord.Client
	orders  *txpgx.Pool
	billing *gorm.DB
}

// place stores the order and takes its price, or does neither.
func (s shop) place(ctx context.Context, order Order) error {
	return s.client.Atomic(ctx, func(ctx context.Context) error {
		stored, err := s.orders.Exec(ctx, "INSERT INTO orders VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING",
			order.ID, order.Customer, order.Item, order.Price)
		if err != nil || stored.RowsAffected() != 1 {
			return cmp.Or(err, errExists)
		}
		paid := s.billing.WithContext(ctx).Model(&Wallet{}).
			Where("id = ? AND balance >= ?", order.Customer, order.Price).
			Update("balance", gorm.Expr("balance - ?", order.Price))
		if paid.Error != nil || paid.RowsAffected != 1 {
			return cmp.Or(paid.Error, errCannotPay)
		}
		return nil
	})
}

func (s shop) answer(request *http.Request) (status int, text string) {
	id, err := strconv.ParseInt(request.PathValue("id"), 10, 64)
	order := Order{ID: id}
	if err != nil || json.NewDecoder(request.Body).Decode(&order) != nil || order.Price <= 0 {
		return http.StatusUnprocessableEntity, "give a number, a customer, an item and a price above 0"
	}
	err = s.place(request.Context(), order)
	switch {
	case err == nil:
		return http.StatusCreated, "placed"
	case errors.Is(err, errCannotPay):
		return http.StatusPaymentRequired, err.Error()
	case errors.Is(err, errExists):
		return http.StatusConflict, err.Error()
	}
	log.Printf("order %d: %v", id, err)
	switch {
	case errors.Is(err, txcoord.ErrMixed):
		return http.StatusInternalServerError, "placed in part: call the shop"
	case errors.As(err, new(*txcoord.UnknownError)):
		return http.StatusAccepted, "perhaps placed: send it again"
	}
	return http.StatusServiceUnavailable, "not placed: send it again"
}

func main() {
	pool, err := pgxpool.New(context.Background(), os.Getenv("SHOP_URL"))
	if err != nil {
		log.Fatal(err)
	}
	wallets, err := sql.Open("mysql", os.Getenv("BILLING_URL"))
	if err != nil {
		log.Fatal(err)
	}
	billing, err := gorm.Open(mysql.New(mysql.Config{Conn: txcoord.Joining("billing", wallets)}))
	if err != nil {
		log.Fatal(err)
	}
	client := txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	s := shop{client, txpgx.New("shop", pool), billing}

	http.HandleFunc("PUT /orders/{id}", func(response http.ResponseWriter, request *http.Request) {
		status, text := s.answer(request)
		response.WriteHeader(status)
		response.Write([]byte(text + "\n"))
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+cmp.Or(os.Getenv("PORT"), "8080"), nil))
}
