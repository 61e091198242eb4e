// SPDX-License-Identifier: Apache-2.0

//go:build ignore

// Runs the programs of contract.py on pools of Go. The argument names the way:
//
//	pgx, postgres   database/sql with that driver, and with go-sql-driver/mysql
//	sql             the same with pgx, but with BEGIN, COMMIT and ROLLBACK as SQL
//	txpgx           pgx's own pool, which lends a connection only to a transaction
package main

import (
	"bufio"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"txcoord"
	"txcoord/txpgx"
)

type request struct {
	Lane                 int
	DB, Scope, Isolation string
	Throws               bool
	Steps                []step
}

type step struct {
	handle, operation, argument string
	helpers                     [][]step
}

func (s *step) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, &[]any{&s.handle, &s.operation, &s.argument}) == nil {
		return nil
	}
	return json.Unmarshal(text, &[]any{&s.handle, &s.operation, &s.helpers})
}

// A handle is a pool, or a connection from it.
type handle interface {
	take(ctx context.Context) (handle, error)
	giveBack(ctx context.Context, discards bool)
	begin(ctx context.Context, modes string) error
	end(ctx context.Context, commits bool) error
	exec(ctx context.Context, text string) (int64, error)
	query(ctx context.Context, text string) (stream, error)
}

// A stream returns its next row, or "" at its end.
type stream func() (string, error)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func textOf(values []any) string {
	texts := make([]string, len(values))
	for i, value := range values {
		if bytes, ok := value.([]byte); ok {
			value = string(bytes)
		}
		texts[i] = fmt.Sprint(value)
	}
	return strings.Join(texts, ",")
}

// --- database/sql

type sqlRunner interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
}

type sqlHandle struct {
	on   sqlRunner
	db   *sql.DB
	conn *sql.Conn
}

func (h *sqlHandle) take(ctx context.Context) (handle, error) {
	conn, err := h.db.Conn(ctx)
	return &sqlHandle{conn, h.db, conn}, err
}

func (h *sqlHandle) giveBack(_ context.Context, discards bool) {
	if tx, ok := h.on.(*sql.Tx); ok { // The Conn would wait for it.
		tx.Rollback()
	}
	if discards {
		h.conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	h.conn.Close()
}

func (h *sqlHandle) begin(ctx context.Context, modes string) error {
	if way == "sql" {
		return h.beginBySQL(ctx, modes)
	}
	levels := map[string]sql.IsolationLevel{"read committed": sql.LevelReadCommitted,
		"repeatable read": sql.LevelRepeatableRead, "serializable": sql.LevelSerializable}
	tx, err := h.conn.BeginTx(ctx, &sql.TxOptions{Isolation: levels[modes], ReadOnly: modes == "read only"})
	if err == nil {
		h.on = tx
	}
	return err
}

func (h *sqlHandle) beginBySQL(ctx context.Context, modes string) (err error) {
	if modes != "" && modes != "read only" {
		modes = "ISOLATION LEVEL " + modes
	}
	if _, isMySQL := h.db.Driver().(*mysql.MySQLDriver); isMySQL && modes != "" {
		_, err = h.exec(ctx, "SET TRANSACTION "+modes)
		modes = ""
	}
	if err == nil {
		_, err = h.exec(ctx, "START TRANSACTION "+modes)
	}
	return err
}

func (h *sqlHandle) end(ctx context.Context, commits bool) error {
	tx, ok := h.on.(*sql.Tx)
	h.on = h.conn
	switch {
	case !ok:
		_, err := h.exec(ctx, map[bool]string{true: "COMMIT", false: "ROLLBACK"}[commits])
		return err
	case commits:
		return tx.Commit()
	}
	return tx.Rollback()
}

func (h *sqlHandle) exec(ctx context.Context, text string) (int64, error) {
	result, err := h.on.ExecContext(ctx, text)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (h *sqlHandle) query(ctx context.Context, text string) (stream, error) {
	rows, err := h.on.QueryContext(ctx, text)
	return func() (string, error) {
		if !rows.Next() {
			return "", rows.Err()
		}
		values := make([]any, len(must(rows.Columns())))
		targets := make([]any, len(values))
		for i := range values {
			targets[i] = &values[i]
		}
		err := rows.Scan(targets...)
		return textOf(values), err
	}, err
}

// --- pgx

type pgxRunner interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
}

type pgxPool interface {
	pgxRunner
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

type pgxHandle struct {
	on   pgxRunner
	pool pgxPool
	real *pgxpool.Pool
}

func (h *pgxHandle) take(context.Context) (handle, error) {
	return &pgxHandle{h.pool, h.pool, h.real}, nil
}

func (h *pgxHandle) giveBack(ctx context.Context, discards bool) {
	if h.end(ctx, false); discards {
		h.real.Reset()
	}
}

func (h *pgxHandle) begin(ctx context.Context, modes string) error {
	options := pgx.TxOptions{IsoLevel: pgx.TxIsoLevel(modes)}
	if modes == "read only" {
		options = pgx.TxOptions{AccessMode: pgx.ReadOnly}
	}
	tx, err := h.pool.BeginTx(ctx, options)
	if err == nil {
		h.on = tx
	}
	return err
}

func (h *pgxHandle) end(ctx context.Context, commits bool) error {
	tx, ok := h.on.(pgx.Tx)
	h.on = h.pool
	switch {
	case !ok:
		return pgx.ErrTxClosed
	case commits:
		return tx.Commit(ctx)
	}
	return tx.Rollback(ctx)
}

func (h *pgxHandle) exec(ctx context.Context, text string) (int64, error) {
	tag, err := h.on.Exec(ctx, text)
	return tag.RowsAffected(), err
}

func (h *pgxHandle) query(ctx context.Context, text string) (stream, error) {
	rows, err := h.on.Query(ctx, text)
	return func() (string, error) {
		if !rows.Next() {
			return "", rows.Err()
		}
		values, err := rows.Values()
		return textOf(values), err
	}, err
}

// --- the programs

var (
	way    = os.Args[1]
	client = txcoord.Client{URL: os.Getenv("TXGATE"), Key: os.Getenv("TXGATE_KEY"), Timeout: 30 * time.Second}
	pools  sync.Map

	errPlanned = errors.New("planned failure")
)

func poolOf(lane int, db string, joins bool) handle {
	key := fmt.Sprint(lane, db, joins)
	if _, ok := pools.Load(key); !ok { // A lane has one request at a time.
		pools.Store(key, openPool(db, joins))
	}
	pool, _ := pools.Load(key)
	return pool.(handle)
}

func openPool(db string, joins bool) handle {
	name := strings.Replace(way, "sql", "pgx", 1)
	address := "postgres://app@127.0.0.1:" + os.Getenv("PG_PORT") + "/bank?sslmode=disable"
	if db == "my" {
		name, address = "mysql", "app@tcp(127.0.0.1:"+os.Getenv("MY_PORT")+")/bank"
	}

	if name == "txpgx" {
		pool := must(pgxpool.New(context.Background(), address+"&pool_max_conns=4"))
		if joins {
			joining := txpgx.New("bank_pg", pool)
			return &pgxHandle{joining, joining, pool}
		}
		return &pgxHandle{pool, pool, pool}
	}

	pool := must(sql.Open(name, address))
	pool.SetMaxOpenConns(4)
	pool.SetMaxIdleConns(4)
	if joins {
		pool = txcoord.Joining("bank_"+db, pool)
	}
	return &sqlHandle{on: pool, db: pool}
}

func describe(err error) string {
	var postgres interface{ SQLState() string }
	var mariadb *mysql.MySQLError
	problem, _ := errors.AsType[*txcoord.Error](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
	case errors.Is(err, txcoord.ErrRefused), problem != nil && problem.State == "rolled_back":
		return "refused: " + err.Error()
	case errors.Is(err, pgx.ErrTxCommitRollback), errors.Is(err, pq.ErrInFailedTransaction):
		return "error at the commit"
	case errors.As(err, &postgres):
		return "error " + postgres.SQLState()
	case errors.As(err, &mariadb):
		return fmt.Sprint("error ", mariadb.Number)
	}
	return "failed: " + err.Error()
}

// An interpreter runs one list of steps.
type interpreter struct {
	request
	ctx     context.Context
	handles map[string]handle
	streams map[string]stream
}

func interpret(ctx context.Context, r request, steps []step) (results []string) {
	in := interpreter{r, ctx, map[string]handle{}, map[string]stream{}}
	in.handles["pool"] = poolOf(r.Lane, r.DB, r.Scope != "plain")
	in.handles["other"] = poolOf(r.Lane, map[string]string{"pg": "my", "my": "pg"}[r.DB], r.Scope != "plain")
	in.handles["outside"] = poolOf(r.Lane, r.DB, false)

	for _, s := range steps {
		if s.operation == "together" {
			var group sync.WaitGroup
			lists := make([][]string, len(s.helpers))
			for i, helper := range s.helpers {
				group.Go(func() { lists[i] = interpret(ctx, r, helper) })
			}
			group.Wait()
			results = append(results, slices.Concat(lists...)...)
		} else if result, err := in.perform(s); err != nil {
			results = append(results, describe(err))
		} else {
			results = append(results, result)
		}
	}
	return results
}

func drain(rows stream) (string, error) {
	var found []string
	for rows != nil {
		row, err := rows()
		if row == "" || err != nil {
			return "rows " + strings.Join(found, ";"), err
		}
		found = append(found, row)
	}
	return "rows ", nil
}

func (in interpreter) perform(s step) (_ string, err error) {
	ctx, h := in.ctx, in.handles[s.handle]
	if s.handle == "outside" {
		ctx = txcoord.Alone(ctx)
	}

	switch s.operation {
	case "take":
		in.handles[s.handle], err = in.handles["pool"].take(ctx)
	case "release", "discard":
		h.giveBack(ctx, s.operation == "discard")
	case "begin":
		err = h.begin(ctx, s.argument)
	case "commit", "rollback":
		err = h.end(ctx, s.operation == "commit")
	case "savepoint", "rollback_to", "release_savepoint":
		_, err = h.exec(ctx, strings.Replace(s.operation, "_", " ", 1)+" "+s.argument)
	case "drain":
		defer delete(in.streams, s.handle)
		return drain(in.streams[s.handle])
	default:
		return in.run(ctx, s)
	}
	return "ok", err
}

func (in interpreter) run(ctx context.Context, s step) (string, error) {
	h := in.handles[s.handle]
	if !strings.HasPrefix(s.argument, "SELECT") {
		count, err := h.exec(ctx, s.argument)
		return fmt.Sprint("count ", count), err
	}

	rows, err := h.query(ctx, s.argument)
	if err != nil {
		return "", err
	}
	if s.operation == "sql" {
		return drain(rows)
	}
	first, err := rows()
	if err == nil {
		in.streams[s.handle] = rows
	}
	return "rows " + first, err
}

func serve(r request) {
	results := []string{}
	work := func(ctx context.Context) error {
		if results = interpret(ctx, r, r.Steps); r.Throws {
			return errPlanned
		}
		return nil
	}

	var err error
	if c := client; r.Scope == "global" {
		c.Isolation = r.Isolation
		err = c.Atomic(context.Background(), work)
	} else {
		err = work(txcoord.Alone(context.Background()))
	}

	outcome := "committed"
	if err == errPlanned {
		outcome = "thrown"
	} else if err != nil {
		outcome = describe(err)
	}
	fmt.Printf("%s\n", must(json.Marshal(map[string]any{"lane": r.Lane, "results": results, "outcome": outcome})))
}

func main() {
	fmt.Println("ready")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var r request
		must(0, json.Unmarshal(lines.Bytes(), &r))
		go serve(r)
	}
}
