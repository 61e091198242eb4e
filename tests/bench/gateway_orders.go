// SPDX-License-Identifier: Apache-2.0

// The order-entry load of orders.c in Go, with the same statements, the same mix and the same output.
//
// usage: gateway_orders WAY CLIENTS SECONDS PERCENT
//
//	WAY: plain_go      plain commits, one database after the other
//	     crossing_go   through txgate where a transaction spans both databases
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"txcoord"
)

const (
	districts, customers, lastNames, items = 10, 300, 100, 10000
	ordersWarmUp                           = 500 * time.Millisecond
)

var (
	rms          = [2]string{"bank_pg", "bank_my"} // The even warehouses are in PostgreSQL.
	pools        [2]*sql.DB
	numbered     sync.Map // has the text for PostgreSQL of each statement
	errCancelled = errors.New("the customer has cancelled the order")
)

// A clerk runs the statements of one transaction. After an error, it skips the others.
type clerk struct {
	global *txcoord.Tx // nil for plain commits
	txs    [2]*sql.Tx
	other  int // a warehouse in the other database if the transaction crosses; otherwise its own one
	err    error
}

func between(least, most int) int { return least + rand.N(most-least+1) }
func skewed(mask, most int) int   { return (between(0, mask)|between(1, most))%most + 1 }

func forPostgreSQL(text string) string {
	if known, ok := numbered.Load(text); ok {
		return known.(string)
	}
	result := text
	for n := 1; strings.Contains(result, "?"); n++ {
		result = strings.Replace(result, "?", fmt.Sprint("$", n), 1)
	}
	numbered.Store(text, result)
	return result
}

// run returns the first value of the result, or 0.
func (c *clerk) run(w int, text string, args ...any) (first int) {
	side := w % 2
	if c.err == nil && c.txs[side] == nil {
		if c.global != nil {
			c.txs[side], c.err = c.global.Conn(context.Background(), rms[side], pools[side])
		} else {
			c.txs[side], c.err = pools[side].Begin()
		}
	}
	if side == 0 {
		text = forPostgreSQL(text)
	}
	if c.err != nil {
		return 0
	}
	if !strings.HasPrefix(text, "SELECT") {
		_, c.err = c.txs[side].Exec(text, args...)
		return 0
	}

	rows, err := c.txs[side].Query(text, args...)
	if c.err = err; err != nil {
		return 0
	}
	if columns, _ := rows.Columns(); rows.Next() {
		row := slices.Repeat([]any{new(any)}, len(columns))
		row[0] = &first
		c.err = rows.Scan(row...)
	}
	c.err = cmp.Or(c.err, rows.Close(), rows.Err())
	return first
}

func (c *clerk) findCustomer(w, d int) int {
	if between(1, 100) > 60 {
		return skewed(127, customers)
	}
	return c.run(w, "SELECT c FROM customer WHERE w = ? AND d = ? AND name = ? ORDER BY c LIMIT 1 OFFSET 1", w, d,
		skewed(31, lastNames))
}

type orderLine struct{ item, supplier, quantity, price, stock int }

func (c *clerk) newOrder(w, d int) {
	customer, lines := skewed(127, customers), make([]orderLine, between(5, 15))
	for i := range lines {
		lines[i] = orderLine{item: skewed(1023, items), supplier: w, quantity: between(1, 10)}
	}
	slices.SortFunc(lines, func(a, b orderLine) int { return a.item - b.item })
	remoteItem := lines[rand.N(len(lines))].item

	c.run(w, "SELECT discount, name, tax FROM customer JOIN warehouse USING (w) WHERE w = ? AND d = ? AND c = ?", w, d,
		customer)
	o := c.run(w, "SELECT next_o, tax FROM district WHERE w = ? AND d = ? FOR UPDATE", w, d)
	for i := range lines {
		l := &lines[i]
		if l.item == remoteItem {
			l.supplier = c.other
		}
		l.price = c.run(w, "SELECT price, info FROM item WHERE i = ?", l.item)
		l.stock = c.run(l.supplier, "SELECT quantity, info FROM stock WHERE w = ? AND i = ? FOR UPDATE", l.supplier,
			l.item)
	}

	c.run(w, "UPDATE district SET next_o = next_o + 1 WHERE w = ? AND d = ?", w, d)
	c.run(w, "INSERT INTO orders VALUES (?, ?, ?, ?, ?, NULL)", w, d, o, customer, len(lines))
	c.run(w, "INSERT INTO new_order VALUES (?, ?, ?)", w, d, o)
	for i := range lines {
		l := &lines[i]
		c.run(w, "INSERT INTO order_line VALUES (?, ?, ?, ?, ?, ?, ?, ?, 0)", w, d, o, i+1, l.item, l.supplier,
			l.quantity, l.quantity*l.price)
		if i > 0 && lines[i-1].item == l.item { // Both reads have seen the old stock.
			l.stock = lines[i-1].stock
		}
		if l.stock -= l.quantity; l.stock < 10 {
			l.stock += 91
		}
		c.run(l.supplier, "UPDATE stock SET quantity = ?, ytd = ytd + ? WHERE w = ? AND i = ?", l.stock, l.quantity,
			l.supplier, l.item)
	}
	if between(1, 100) == 1 {
		c.err = cmp.Or(c.err, errCancelled)
	}
}

func (c *clerk) payment(w, d int) {
	amount, cw := between(100, 500000), c.other
	c.run(w, "UPDATE warehouse SET ytd = ytd + ? WHERE w = ?", amount, w)
	c.run(w, "SELECT tax, info FROM warehouse WHERE w = ?", w)
	c.run(w, "UPDATE district SET ytd = ytd + ? WHERE w = ? AND d = ?", amount, w, d)
	c.run(w, "SELECT tax, info FROM district WHERE w = ? AND d = ?", w, d)
	customer := c.findCustomer(cw, d)
	c.run(cw, "SELECT balance, name, info FROM customer WHERE w = ? AND d = ? AND c = ? FOR UPDATE", cw, d, customer)
	c.run(cw, "UPDATE customer SET balance = balance - ?, ytd = ytd + ? WHERE w = ? AND d = ? AND c = ?", amount,
		amount, cw, d, customer)
	c.run(w, "INSERT INTO history (w, d, c_w, c, amount) VALUES (?, ?, ?, ?, ?)", w, d, cw, customer, amount)
}

func (c *clerk) orderStatus(w, d int) {
	customer := c.findCustomer(w, d)
	c.run(w, "SELECT balance, name FROM customer WHERE w = ? AND d = ? AND c = ?", w, d, customer)
	o := c.run(w, "SELECT o, carrier FROM orders WHERE w = ? AND d = ? AND c = ? ORDER BY o DESC LIMIT 1", w, d,
		customer)
	c.run(w, "SELECT i, supplier, quantity, amount, delivered FROM order_line WHERE w = ? AND d = ? AND o = ?", w, d, o)
}

func (c *clerk) delivery(w, _ int) {
	carrier := between(1, 10)
	for d := 1; d <= districts; d++ {
		o := c.run(w, "SELECT o FROM new_order WHERE w = ? AND d = ? ORDER BY o LIMIT 1 FOR UPDATE", w, d)
		if o == 0 {
			continue
		}
		customer := c.run(w, "SELECT c FROM orders WHERE w = ? AND d = ? AND o = ?", w, d, o)
		sum := c.run(w, "SELECT sum(amount) FROM order_line WHERE w = ? AND d = ? AND o = ?", w, d, o)
		c.run(w, "DELETE FROM new_order WHERE w = ? AND d = ? AND o = ?", w, d, o)
		c.run(w, "UPDATE orders SET carrier = ? WHERE w = ? AND d = ? AND o = ?", carrier, w, d, o)
		c.run(w, "UPDATE order_line SET delivered = 1 WHERE w = ? AND d = ? AND o = ?", w, d, o)
		c.run(w, "UPDATE customer SET balance = balance + ? WHERE w = ? AND d = ? AND c = ?", sum, w, d, customer)
	}
}

func (c *clerk) stockLevel(w, d int) {
	next := c.run(w, "SELECT next_o FROM district WHERE w = ? AND d = ?", w, d)
	c.run(w, "SELECT count(DISTINCT i) FROM order_line JOIN stock USING (w, i)"+
		" WHERE w = ? AND d = ? AND o >= ? AND o < ? AND stock.quantity < ?", w, d, next-20, next, between(10, 20))
}

// transact runs one transaction of the mix. client is nil for plain commits.
func transact(client *txcoord.Client, number, clients, percent int) error {
	kind, d, side := between(1, 100), between(1, districts), rand.N(2)
	w := 2*number + side
	other, crosses := w, kind <= 88 && between(1, 88) <= percent
	if crosses {
		other = 2*rand.N(clients) + 1 - side
	}
	works := []func(*clerk, int, int){(*clerk).newOrder, (*clerk).payment, (*clerk).orderStatus, (*clerk).delivery,
		(*clerk).stockLevel}
	index, _ := slices.BinarySearch([]int{45, 88, 92, 96, 100}, kind)

	if client != nil && crosses {
		return client.Run(context.Background(), func(tx *txcoord.Tx) error {
			c := &clerk{global: tx, other: other}
			works[index](c, w, d)
			return c.err
		})
	}
	c := &clerk{other: other}
	works[index](c, w, d)
	for _, tx := range c.txs {
		if tx != nil && c.err == nil {
			c.err = tx.Commit()
		} else if tx != nil {
			tx.Rollback()
		}
	}
	return c.err
}

func main() {
	if len(os.Args) != 5 || os.Args[1] != "plain_go" && os.Args[1] != "crossing_go" {
		log.Fatal("usage: gateway_orders plain_go|crossing_go CLIENTS SECONDS PERCENT")
	}
	clients, badClients := strconv.Atoi(os.Args[2])
	seconds, badSeconds := strconv.ParseFloat(os.Args[3], 64)
	percent, badPercent := strconv.Atoi(os.Args[4])
	pg, badPg := sql.Open("pgx", os.Getenv("BENCH_PG"))
	my, badMy := sql.Open("mysql", fmt.Sprintf("app@unix(%s)/bank?interpolateParams=true", os.Getenv("BENCH_MY")))
	if err := errors.Join(badClients, badSeconds, badPercent, badPg, badMy); err != nil {
		log.Fatal(err)
	}
	pools = [2]*sql.DB{pg, my}
	pg.SetMaxIdleConns(clients)
	my.SetMaxIdleConns(clients)
	var client *txcoord.Client
	if os.Args[1] == "crossing_go" {
		client = &txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}
	}

	start, failures, times := time.Now().Add(ordersWarmUp), 0, []time.Duration{}
	var mu sync.Mutex
	var clerks sync.WaitGroup
	for number := range clients {
		clerks.Go(func() {
			// Even on a busy machine, a short run measures a transaction.
			for isMeasured := false; !isMeasured || time.Since(start).Seconds() < seconds; {
				began := time.Now()
				err := transact(client, number, clients, percent)
				mu.Lock()
				if isMeasured = began.After(start); err != nil && !errors.Is(err, errCancelled) {
					log.Print(err)
					failures++
				} else if isMeasured {
					times = append(times, time.Since(began))
				}
				mu.Unlock()
			}
		})
	}
	clerks.Wait()

	if len(times) == 0 {
		log.Fatal("nothing was committed")
	}
	slices.Sort(times)
	ms := func(percentile int) float64 { return times[(len(times)-1)*percentile/100].Seconds() * 1000 }
	fmt.Printf("%s,%d,%.1f,%d,%d,%.1f,%.3f,%.3f,%.3f\n", os.Args[1], clients, seconds, len(times), failures,
		float64(len(times))/seconds, ms(50), ms(99), ms(100))
}
