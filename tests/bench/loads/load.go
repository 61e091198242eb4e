// SPDX-License-Identifier: Apache-2.0

// The load of interfaces.py in Go.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	gormmysql "gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"txcoord"
	"txcoord/txgorm"
	"txcoord/txpgx"
)

const pg, my = 0, 1

var (
	rms     = [...]string{"bank_pg", "bank_my"}
	updates = [...]string{"UPDATE acct SET bal = bal + $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"}
	selects = [...]string{"SELECT id, price, name FROM item WHERE id >= $1 AND id < $2",
		"SELECT id, price, name FROM item WHERE id >= ? AND id < ?"}
	errUndo = errors.New("undo")
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// A branch is the part of a transaction in one database. Its methods end the program after an error.
type branch interface {
	update(account, amount int) (changed int64)
	sumOfPrices(first, end int) int
	undo(work func(branch))
}

// A library opens the branches in one database.
type library interface {
	begin(ctx context.Context, level sql.IsolationLevel) (_ branch, commit func() error)
	enlist(ctx context.Context, tx *txcoord.Tx) branch
}

// --- database/sql

type querier interface {
	ExecContext(ctx context.Context, text string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error)
}

type sqlBranch struct {
	ctx      context.Context
	on       querier
	database int
}

func (b sqlBranch) update(account, amount int) int64 {
	return must(must(b.on.ExecContext(b.ctx, updates[b.database], amount, account)).RowsAffected())
}

type cursor interface {
	Next() bool
	Scan(into ...any) error
	Err() error
}

func sumOfPrices(rows cursor) (sum int) {
	for rows.Next() {
		var row Item
		check(rows.Scan(&row.ID, &row.Price, &row.Name))
		sum += row.Price
	}
	check(rows.Err())
	return sum
}

func (b sqlBranch) sumOfPrices(first, end int) int {
	return sumOfPrices(must(b.on.QueryContext(b.ctx, selects[b.database], first, end)))
}

func (b sqlBranch) undo(work func(branch)) {
	must(b.on.ExecContext(b.ctx, "SAVEPOINT trial"))
	work(b)
	must(b.on.ExecContext(b.ctx, "ROLLBACK TO SAVEPOINT trial"))
}

type sqlPool struct {
	db       *sql.DB
	database int
}

func openSQL(database int) sqlPool {
	if database == pg {
		return sqlPool{must(sql.Open("pgx", "")), pg}
	}
	return sqlPool{must(sql.Open("mysql", "app@unix("+os.Getenv("BENCH_MY")+")/bank")), my}
}

func (p sqlPool) begin(ctx context.Context, level sql.IsolationLevel) (branch, func() error) {
	tx := must(p.db.BeginTx(ctx, &sql.TxOptions{Isolation: level}))
	return sqlBranch{ctx, tx, p.database}, tx.Commit
}

func (p sqlPool) enlist(ctx context.Context, tx *txcoord.Tx) branch {
	return sqlBranch{ctx, must(tx.Conn(ctx, rms[p.database], p.db)), p.database}
}

// --- pgx

type pgxBranch struct {
	ctx context.Context
	tx  pgx.Tx
}

func (b pgxBranch) update(account, amount int) int64 {
	return must(b.tx.Exec(b.ctx, updates[pg], amount, account)).RowsAffected()
}

func (b pgxBranch) sumOfPrices(first, end int) int {
	return sumOfPrices(must(b.tx.Query(b.ctx, selects[pg], first, end)))
}

func (b pgxBranch) undo(work func(branch)) {
	inner := must(b.tx.Begin(b.ctx))
	work(pgxBranch{b.ctx, inner})
	check(inner.Rollback(b.ctx))
}

func (b pgxBranch) copy(count int) {
	rows := pgx.CopyFromSlice(count, func(id int) ([]any, error) {
		return []any{id, id, "item-" + strconv.Itoa(id)}, nil
	})
	must(b.tx.CopyFrom(b.ctx, pgx.Identifier{"loaded"}, []string{"id", "price", "name"}, rows))
}

type pgxPool struct {
	plain  *pgxpool.Pool
	global *txpgx.Pool
}

func openPgx(database int) library {
	if database == my {
		return openSQL(my)
	}
	pool := must(pgxpool.New(context.Background(), ""))
	return pgxPool{pool, txpgx.New(rms[pg], pool)}
}

func (p pgxPool) begin(ctx context.Context, level sql.IsolationLevel) (branch, func() error) {
	var options pgx.TxOptions
	if level == sql.LevelSerializable {
		options.IsoLevel = pgx.Serializable
	}
	tx := must(p.plain.BeginTx(ctx, options))
	return pgxBranch{ctx, tx}, func() error { return tx.Commit(ctx) }
}

func (p pgxPool) enlist(ctx context.Context, tx *txcoord.Tx) branch {
	return pgxBranch{ctx, must(p.global.Tx(ctx, tx))}
}

// --- GORM

// An Item is a row of the table item.
type Item struct {
	ID, Price int
	Name      string
}

type gormBranch struct{ db *gorm.DB }

func (b gormBranch) update(account, amount int) int64 {
	result := b.db.Table("acct").Where("id = ?", account).Update("bal", gorm.Expr("bal + ?", amount))
	return must(result.RowsAffected, result.Error)
}

func (b gormBranch) sumOfPrices(first, end int) (sum int) {
	var items []Item
	check(b.db.Table("item").Where("id >= ? AND id < ?", first, end).Find(&items).Error)
	for _, item := range items {
		sum += item.Price
	}
	return sum
}

func (b gormBranch) undo(work func(branch)) {
	err := b.db.Transaction(func(inner *gorm.DB) error {
		work(gormBranch{inner})
		return errUndo
	})
	if err != errUndo {
		log.Fatal(err)
	}
}

type gormPool struct {
	db       *gorm.DB
	database int
}

func openGorm(database int) library {
	pool := openSQL(database).db
	dialect := postgres.New(postgres.Config{Conn: pool})
	if database == my {
		dialect = gormmysql.New(gormmysql.Config{Conn: pool})
	}
	return gormPool{must(gorm.Open(dialect, &gorm.Config{Logger: logger.Discard})), database}
}

func (p gormPool) begin(ctx context.Context, level sql.IsolationLevel) (branch, func() error) {
	tx := p.db.WithContext(ctx).Begin(&sql.TxOptions{Isolation: level})
	return gormBranch{must(tx, tx.Error)}, func() error { return tx.Commit().Error }
}

func (p gormPool) enlist(ctx context.Context, tx *txcoord.Tx) branch {
	return gormBranch{must(txgorm.DB(ctx, tx, rms[p.database], p.db))}
}

// --- transactions

// libraries has the ways of the command line. The way "http" takes database/sql for its plain commits.
var libraries = map[string]func(database int) library{
	"sql":  func(database int) library { return openSQL(database) },
	"http": func(database int) library { return openSQL(database) },
	"pgx":  openPgx,
	"gorm": openGorm,
}

type step struct {
	action           string
	database, number int
}

type load struct {
	way                          string
	isGlobal                     bool
	firstAccount, accounts, turn int
	libraries                    [2]library
	client                       txcoord.Client
	service                      *httptest.Server
	caller                       *http.Client

	kind  string // of the present request
	steps []step
}

func (l *load) nextAccount() int {
	l.turn = (l.turn + 1) % l.accounts
	return l.firstAccount + l.turn
}

func (l *load) update(b branch, amount int) {
	if changed := b.update(l.nextAccount(), amount); changed != 1 {
		log.Fatalf("an update has changed %d rows", changed)
	}
}

func (l *load) read(b branch, count int) {
	if first := l.nextAccount(); b.sumOfPrices(first, first+count) != (2*first+count-1)*count/2 {
		log.Fatal("a query has returned wrong rows")
	}
}

func (l *load) call(ctx context.Context, count int) {
	request := must(http.NewRequestWithContext(ctx, "POST", fmt.Sprint(l.service.URL, "/?count=", count), nil))
	response := must(l.caller.Do(request))
	defer response.Body.Close()
	if body := must(io.ReadAll(response.Body)); response.StatusCode != http.StatusOK {
		log.Fatalf("%s: %s", response.Status, body)
	}
}

func (l *load) startService() {
	pool := openSQL(pg)
	var handler http.Handler = http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		ctx, commit := request.Context(), func() error { return nil }
		var b branch
		if l.isGlobal {
			b = sqlBranch{ctx, must(txcoord.DB(ctx, rms[pg], pool.db)), pg}
		} else {
			b, commit = pool.begin(ctx, sql.LevelDefault)
		}
		for range must(strconv.Atoi(request.FormValue("count"))) {
			l.update(b, -1)
		}
		check(commit())
	})

	if l.isGlobal {
		handler = l.client.Join(handler)
	}
	l.service = httptest.NewServer(handler)
	l.caller = &http.Client{}
	if l.isGlobal {
		l.caller.Transport = &txcoord.Transport{Services: []string{l.service.URL}}
	}
}

// work opens each branch when a step first needs it.
func (l *load) work(ctx context.Context, open func(database int) branch) {
	var branches [2]branch
	for _, s := range l.steps {
		if s.action != "call" && branches[s.database] == nil {
			branches[s.database] = open(s.database)
		}
		switch b := branches[s.database]; s.action {
		case "update":
			l.update(b, s.number)
		case "select":
			l.read(b, s.number)
		case "copy":
			b.(pgxBranch).copy(s.number)
		case "undo":
			b.undo(func(inner branch) { l.update(inner, s.number) })
		case "call":
			l.call(ctx, s.number)
		default:
			log.Fatalf("unknown action %q", s.action)
		}
	}
}

func (l *load) transactPlainly(ctx context.Context) {
	level := sql.LevelDefault
	if l.kind == "serializable" {
		level = sql.LevelSerializable
	}
	var commits []func() error
	l.work(ctx, func(database int) branch {
		b, commit := l.libraries[database].begin(ctx, level)
		commits = append(commits, commit)
		return b
	})
	for _, commit := range commits {
		check(commit())
	}
}

func (l *load) transactGlobally(ctx context.Context) {
	client := l.client
	if l.kind == "serializable" {
		client.Isolation = "serializable"
	}
	check(client.Run(ctx, func(tx *txcoord.Tx) error {
		ctx := tx.Context(ctx)
		l.work(ctx, func(database int) branch { return l.libraries[database].enlist(ctx, tx) })
		return nil
	}))
}

func (l *load) readRequest(input io.Reader) (seconds float64, ok bool) {
	var count int
	if _, err := fmt.Fscan(input, &seconds, &l.kind, &count); err != nil {
		return 0, false
	}
	l.steps = make([]step, count)
	for i := range l.steps {
		must(fmt.Fscan(input, &l.steps[i].action, &l.steps[i].database, &l.steps[i].number))
	}
	return seconds, true
}

func main() {
	if len(os.Args) != 5 || libraries[os.Args[1]] == nil {
		log.Fatal("usage: load sql|joining|pgx|gorm|http plain|global FIRST_ACCOUNT ACCOUNTS")
	}
	open := libraries[os.Args[1]]
	l := &load{way: os.Args[1], isGlobal: os.Args[2] == "global", libraries: [2]library{open(pg), open(my)},
		firstAccount: must(strconv.Atoi(os.Args[3])), accounts: must(strconv.Atoi(os.Args[4])),
		client: txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY")}}
	l.startService()

	transact := l.transactPlainly
	if l.isGlobal && l.way == "http" {
		transact = l.transactOverHTTP
	} else if l.isGlobal {
		transact = l.transactGlobally
	}

	input := bufio.NewReader(os.Stdin)
	for seconds, ok := l.readRequest(input); ok; seconds, ok = l.readRequest(input) {
		began, count := time.Now(), 0
		for ; count == 0 || time.Since(began).Seconds() < seconds; count++ {
			transact(context.Background())
		}
		fmt.Println(count, time.Since(began).Seconds())
	}
}
