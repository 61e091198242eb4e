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
		b, statements, result := b, got.Steps[rm], new(reply)
		if len(statements) == 0 {
			continue
		}
		if got.Phase == "prepare" {
			b.prepare = strings.Join(statements, ";")
		}
		tx.done.Replies[rm] = result
		running.Add(1)
		go func() {
			defer running.Done()
			*result = b.run(ctx, statements)
		}()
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
	var err error
	returnsRow := strings.HasPrefix(statements[0], "SELECT") || strings.HasPrefix(statements[0], "SHOW")
	switch {
	case len(statements) == 1 && returnsRow:
		result.Values, err = firstRow(b.conn.QueryContext(ctx, statements[0]))
	case b.dialect == "postgresql":
		_, err = b.conn.ExecContext(ctx, strings.Join(statements, "; "))
	default:
		for i := 0; i < len(statements) && err == nil; i++ {
			_, err = b.conn.ExecContext(ctx, statements[i])
		}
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
	// rejected the statement, and would do so in each attempt.
	if result.SQLState == "" && result.Number == 0 && ctx.Err() == nil && b.isAlive(ctx) {
		b.tx.rejection.CompareAndSwap(nil, &err)
	}
	return result
}

// isAlive does not use Ping, which succeeds without a round trip if the driver's wrapper lacks that method.
func (b *branch) isAlive(ctx context.Context) bool {
	return b.conn.QueryRowContext(ctx, "SELECT 1").Scan(new(int)) == nil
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

const maxErrorSize = 1000

func replyOf(err error) reply {
	result := reply{Error: strings.ReplaceAll(err.Error(), "\x00", "")}
	if result.Error == "" {
		result.Error = "an error without a text"
	}
	var server interface{ SQLState() string }
	if errors.As(err, &server) {
		result.SQLState = server.SQLState()
	} else if number := mysqlError.FindStringSubmatch(result.Error); number != nil {
		result.Number, _ = strconv.Atoi(number[1])
	} else if errors.As(err, new(connectError)) && isUnreachable(err) {
		result.SQLState = "08001" // This is the standard's code for a client that cannot connect.
	}
	if len(result.Error) > maxErrorSize {
		result.Error = result.Error[:maxErrorSize]
	}
	return result
}
