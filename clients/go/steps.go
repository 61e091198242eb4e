// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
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

// A step has the statements that txgate asks of one branch.
type step struct {
	phase      string
	statements []string
	isUnjoined bool
}

// An asker is Tx.ask or Tx.askForOutcome.
type asker func(ctx context.Context, method, path string, body any) (answer, error)

// operate sends a request, runs the steps of the answer, and repeats the request with the replies. It returns the first
// answer without steps, or an answer whose steps were the last ones and have succeeded. Their replies are then unsent.
func (tx *Tx) operate(ctx context.Context, ask asker, method, path string, body map[string]any) (answer, error) {
	tx.planning.plans = nil
	for {
		got, err := ask(ctx, method, path, tx.withReplies(body))
		if got.Pause != nil {
			tx.pause = got.Pause
		}
		if got.Timings != nil {
			got.Timings.received = time.Now()
		}
		if err != nil || got.Steps == nil {
			return got, err
		}
		tx.done = &round{Name: got.Round, Replies: tx.runSteps(ctx, got)}
		if got.Last && tx.done.hasSucceeded(got.Steps) {
			return got, nil
		}
	}
}

// withReplies adds what has run on the connections to the body of a request.
func (tx *Tx) withReplies(body map[string]any) map[string]any {
	if tx.planning.ran != nil {
		body["ran"] = tx.planning.ran
	}
	if tx.done != nil {
		body["done"] = tx.done
	}
	return body
}

func (r *round) hasSucceeded(steps map[string][]string) bool {
	for rm := range steps {
		if result := r.Replies[rm]; result == nil || result.Error != "" {
			return false
		}
	}
	return true
}

// runSteps runs the steps of an answer at the same time, and returns their replies.
func (tx *Tx) runSteps(ctx context.Context, got answer) map[string]*reply {
	tx.mayCommit = tx.mayCommit || got.Phase == "prepare" || got.Phase == "one_phase"
	replies := make(map[string]*reply, len(got.Steps))
	var running sync.WaitGroup
	for rm, statements := range got.Steps {
		b, result := tx.branches[rm], new(reply)
		if b == nil || len(statements) == 0 {
			continue
		}
		if got.Phase == "prepare" {
			b.prepare = statements
		}
		replies[rm] = result
		run := func() { *result = b.run(ctx, step{got.Phase, statements, slices.Contains(got.Unjoined, rm)}) }
		if len(replies) == len(got.Steps) { // The last step needs no goroutine of its own.
			run()
		} else {
			running.Go(run)
		}
	}
	running.Wait()
	return replies
}

func (b *branch) run(ctx context.Context, s step) (result reply) {
	b.hasRun = true
	if b.isAbandoned {
		return reply{Error: "txcoord: the program has not given the connection back"}
	}
	if b.mustWarn {
		b.mustWarn = false
		return reply{Error: "txcoord: " + hasLeftText, SQLState: "TXC03"}
	}
	ctx = b.tx.trace.untraced(ctx)
	statements, isPostgreSQL := s.statements, b.dialect == "postgresql"
	returnsRow := len(statements) == 1 &&
		(strings.HasPrefix(statements[0], "SELECT") || strings.HasPrefix(statements[0], "SHOW"))
	var err error
	switch {
	case returnsRow && isPostgreSQL && s.phase == "prepare" && hidesDriver(b.conn):
		result.Values, err = queryUncached(ctx, b.conn, statements[0])
	case len(statements) == 1:
		result.Values, err = runOwn(ctx, b.conn, statements[0], returnsRow)
	case isPostgreSQL && !s.isUnjoined:
		err = runJoined(ctx, b.conn, statements, s.phase == "begin")
	default:
		err = runUnjoined(ctx, b.conn, statements)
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
	if tellsOfLoss(err) || b.isAbandoned {
		return true
	}
	_, err = runOwn(ctx, b.conn, "SELECT 1", false)
	return tellsOfLoss(err)
}

func tellsOfLoss(err error) bool {
	return err != nil && (isUnreachable(err) || errors.Is(err, sql.ErrConnDone))
}

func firstRow(rows *sql.Rows, err error) ([]string, error) {
	found, err := allRows(rows, err)
	if len(found) == 0 {
		return nil, err
	}
	return found[0], err
}

func allRows(rows *sql.Rows, err error) (found [][]string, _ error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		names, _ := rows.Columns() // This fails only for closed rows.
		columns, values := make([]sql.NullString, len(names)), make([]string, len(names))
		if err = rows.Scan(pointersTo(columns)...); err != nil {
			return nil, err
		}
		for i, column := range columns {
			values[i] = column.String
		}
		found = append(found, values)
	}
	if err = rows.Err(); err != nil {
		return nil, err
	}
	return found, rows.Close()
}

// The package imports no driver, so it finds the number of a MySQL error in the text.
var mysqlError = regexp.MustCompile(`\bError (\d{4,5})(?: \(\w{5}\))?: `)

// PostgreSQL's drivers end their texts with the SQLSTATE, which therefore survives a wrapper that keeps only the text.
var postgresqlError = regexp.MustCompile(`\(SQLSTATE[ =]([0-9A-Z]{5})\)$`)

// With target_session_attrs, pgx and lib/pq have no code for the case that they find only standbys.
var onlyStandbys = regexp.MustCompile(`read only connection|session is read-only|is in (hot )?standby mode`)

const maxErrorSize = 1000

func replyOf(err error) reply {
	err = causeOf(err)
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
