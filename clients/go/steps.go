// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A reply is the result of a step, or an error of the program. Only txgate decides what the codes mean.
type reply struct {
	Error    string   `json:"error,omitempty"`
	SQLState string   `json:"sqlstate,omitempty"`
	Number   int      `json:"number,omitempty"`
	Values   []string `json:"values,omitempty"`
}

// A round has the replies to one answer with steps.
type round struct {
	Name    string            `json:"round"`
	Replies map[string]*reply `json:"replies"`
}

// operate sends a request, runs the steps of the answer, and repeats the request with the replies. It returns the first
// answer without steps, or an answer whose steps were the last ones and have succeeded. Their replies are then unsent.
func (tx *Tx) operate(ctx context.Context, method, path string, body map[string]any) (answer, error) {
	for {
		if tx.done != nil {
			body["done"] = tx.done
		}
		got, err := tx.client.request(ctx, method, tx.url+path, body)
		if got.Pause != nil {
			tx.pause = got.Pause
		}
		if got.Timings != nil {
			got.Timings.received = time.Now()
		}
		if err != nil || got.Steps == nil {
			return got, err
		}
		if succeeded := tx.runSteps(ctx, got); succeeded && got.Last {
			return got, nil
		}
	}
}

// runSteps runs the steps at the same time, and keeps their replies for the next request.
func (tx *Tx) runSteps(ctx context.Context, got answer) (succeeded bool) {
	tx.done = &round{Name: got.Round, Replies: map[string]*reply{}}
	tx.mayCommit = tx.mayCommit || got.Phase == "prepare" || got.Phase == "one_phase"
	var running sync.WaitGroup
	for rm, b := range tx.branches {
		statements, result := got.Steps[rm], new(reply)
		if len(statements) == 0 {
			continue
		}
		if got.Phase == "prepare" {
			b.prepare = strings.Join(statements, ";")
		}
		tx.done.Replies[rm] = result
		running.Go(func() { *result = b.run(ctx, statements) })
	}
	running.Wait()
	for rm := range got.Steps {
		if result := tx.done.Replies[rm]; result == nil || result.Error != "" {
			return false
		}
	}
	return true
}

func (b *branch) run(ctx context.Context, statements []string) (result reply) {
	b.hasRun = true
	if b.mustWarn {
		b.mustWarn = false
		return reply{Error: "txcoord: " + hasLeftText, SQLState: "TXC03"}
	}
	ctx = b.tx.trace.untraced(ctx)
	returnsRow := len(statements) == 1 &&
		(strings.HasPrefix(statements[0], "SELECT") || strings.HasPrefix(statements[0], "SHOW"))
	if b.dialect == "postgresql" {
		statements = []string{strings.Join(statements, "; ")}
	}
	var err error
	for i := 0; i < len(statements) && err == nil; i++ {
		result.Values, err = runOwn(ctx, b.conn, statements[i], returnsRow)
	}
	// If ctx has ended, the driver may have cancelled the wait for a synchronous standby. The statement then succeeds
	// with a warning that database/sql does not show. So the step counts as lost.
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if err == nil {
		return result
	}
	result = replyOf(err)
	// txgate takes an error without a code for a lost connection. If the connection lives, a wrapper of the driver has
	// rejected the statement, or the driver hides its codes. Another attempt would fail in the same way.
	if result.SQLState == "" && result.Number == 0 && ctx.Err() == nil && !b.isLost(ctx, err) {
		b.tx.rejection.CompareAndSwap(nil, &err)
	}
	return result
}

// isLost also tries the connection, because each driver has its own errors for a loss, but must then answer the next
// statement with driver.ErrBadConn. Any other error of that statement proves nothing: the transaction may have failed.
func (b *branch) isLost(ctx context.Context, err error) bool {
	tellsOfLoss := func(err error) bool { return err != nil && (isUnreachable(err) || errors.Is(err, sql.ErrConnDone)) }
	return tellsOfLoss(err) || tellsOfLoss(b.conn.QueryRowContext(ctx, "SELECT 1").Scan(new(int)))
}

func firstRow(rows *sql.Rows, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if !rows.Next() {
		return nil, rows.Err()
	}
	names, _ := rows.Columns() // This fails only for closed rows.
	columns, values := make([]any, len(names)), make([]string, len(names))
	for i := range columns {
		columns[i] = new(sql.NullString)
	}
	if err = rows.Scan(columns...); err != nil {
		return nil, err
	}
	for i, column := range columns {
		values[i] = column.(*sql.NullString).String
	}
	return values, rows.Close()
}

// The package imports no driver, so it finds the number of a MySQL error in the text.
var mysqlError = regexp.MustCompile(`\bError (\d{4,5})(?: \(\w{5}\))?: `)

// PostgreSQL's drivers end their texts with the SQLSTATE, which therefore survives a wrapper that keeps only the text.
var postgresqlError = regexp.MustCompile(`\(SQLSTATE[ =]([0-9A-Z]{5})\)$`)

// With target_session_attrs, pgx and lib/pq have no code for the case that they find only standbys.
var onlyStandbys = regexp.MustCompile(`read only connection|session is read-only|is in (hot )?standby mode`)

const maxErrorSize = 1000

func replyOf(err error) reply {
	result := reply{Error: strings.ReplaceAll(err.Error(), "\x00", "")}
	if result.Error == "" {
		result.Error = "an error without a text"
	}
	var server interface{ SQLState() string }
	var fields interface{ Field(code byte) string } // bun's pgdriver gives the fields of PostgreSQL's protocol.
	if errors.Is(err, ErrRefused) {
		// The text may quote the code of a server, but another try would be refused again.
	} else if errors.As(err, &server) {
		result.SQLState = server.SQLState()
	} else if errors.As(err, &fields) {
		result.SQLState = fields.Field('C')
	} else if state := postgresqlError.FindStringSubmatch(result.Error); state != nil {
		result.SQLState = state[1]
	} else if number := mysqlError.FindStringSubmatch(result.Error); number != nil {
		result.Number, _ = strconv.Atoi(number[1])
	} else if errors.As(err, new(connectError)) && (isUnreachable(err) || onlyStandbys.MatchString(result.Error)) {
		result.SQLState = "08001" // This is the standard's code for a client that cannot connect.
	}
	if len(result.Error) > maxErrorSize {
		result.Error = result.Error[:maxErrorSize]
	}
	return result
}
