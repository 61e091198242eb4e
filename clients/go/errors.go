// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

var (
	// ErrMixed means that a part of the transaction has ended differently from the others, or may have.
	ErrMixed = errors.New("txcoord: a part of the transaction may have ended differently: compare the data")

	// ErrRefused means that the program has tried something that could break the atomicity of a transaction.
	ErrRefused = errors.New("txcoord: refused in a global transaction")

	// ErrFailedCommit means that a statement has failed a transaction of the program in PostgreSQL, so that its Commit
	// has rolled it back. The global transaction goes on. It also matches the error of pgx or lib/pq for this case.
	ErrFailedCommit = errors.New("txcoord: a statement has failed, so the Commit has rolled back")

	errEnded error = endedError{}
	errPanic       = errors.New("txcoord: the work of a Run has panicked")
)

const noContextText = "the context has no transaction: pass on that of Client.Atomic, Tx.Context or Client.Join, " +
	"or use txcoord.Alone(ctx) for work that shall commit by itself"

// An endedError refuses work that comes after the end of its transaction.
type endedError struct{}

func (endedError) Is(target error) bool { return target == ErrRefused || target == sql.ErrTxDone }

func (endedError) Error() string {
	return "txcoord: the transaction of this work has ended: wait for the work before the transaction ends, " +
		"or give it txcoord.Alone(ctx) if it shall commit by itself"
}

// A doomedError refuses work in a branch that an earlier error has failed. That error decides about another try.
type doomedError struct{ cause error }

func (doomedError) Is(target error) bool { return target == ErrRefused }
func (e doomedError) Unwrap() error      { return e.cause }

func (e doomedError) Error() string {
	return fmt.Sprintf("%v: it can only roll back, because no savepoint can undo this failure: %v", ErrRefused,
		e.cause)
}

func causeOf(err error) error {
	if doomed, ok := errors.AsType[doomedError](err); ok {
		return doomed.cause
	}
	return err
}

type failedCommitError struct{ cause error }

func (e failedCommitError) Error() string { return fmt.Sprintf("%v: %v", ErrFailedCommit, e.cause) }
func (e failedCommitError) Unwrap() error { return e.cause }

// Is knows the errors of the drivers by their texts, because the package imports no driver.
func (failedCommitError) Is(target error) bool {
	return target == ErrFailedCommit || target.Error() == "commit unexpectedly resulted in rollback" ||
		strings.EqualFold(target.Error(), "pq: could not complete operation in a failed transaction")
}

// An UnknownError means that the transaction may be committed. Do not run it again: pass ID to Client.Resolve.
//
// The error does not wrap its reason, because programs retry after errors such as context.DeadlineExceeded.
type UnknownError struct {
	ID     string
	Reason error
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("txcoord: %s may be committed, so do not run it again: %v", e.ID, e.Reason)
}

// An Error is a refusal by txgate. The fields are explained in txgate's /v1/openapi.json.
type Error struct {
	Status                     int
	Code, Detail, Retry, State string
	SQLState                   string // of the database, if its error is the reason
	Number                     int    // the same for MariaDB and MySQL
}

func (e *Error) Error() string { return fmt.Sprintf("txcoord: %s (%s)", e.Detail, e.Code) }

// isFromOlderGateway returns true if txgate does not know a member of the request. Only the text of its JSON library
// shows that.
func (e *Error) isFromOlderGateway() bool {
	return e.Status == http.StatusBadRequest && strings.Contains(e.Detail, "object item(s) left unpacked")
}

// refusal returns the Error in err, or else an empty one.
func refusal(err error) *Error {
	if problem, ok := errors.AsType[*Error](err); ok {
		return problem
	}
	return new(Error)
}

func isMixed(err error) bool { return refusal(err).State == "mixed" || refusal(err).State == "hazard" }

// outcomeOf names the outcome of a transaction for which Run returns this.
func outcomeOf(result error) string {
	switch {
	case result == nil:
		return "committed"
	case errors.As(result, new(*UnknownError)):
		return "unknown"
	case errors.Is(result, ErrMixed) || isMixed(result):
		return "mixed"
	}
	return "rolled_back"
}

// commitError turns the error of a commit or rollback request into one of the three kinds that Run documents.
func commitError(id string, err error) error {
	switch {
	case refusal(err).State == "rolled_back":
		return err
	case isMixed(err):
		return fmt.Errorf("%w: %s: %v", ErrMixed, id, err)
	}
	return &UnknownError{ID: id, Reason: err}
}

func interrupted(ctx context.Context, last error) error {
	return fmt.Errorf("txcoord: %w (last error: %v)", ctx.Err(), last)
}

// A connectError means that a pool has given no connection.
type connectError struct{ error }

func (e connectError) Unwrap() error { return e.error }

// isUnreachable returns true if a driver has got no answer from its server. The text is that of MySQL's driver.
func isUnreachable(err error) bool {
	if errors.Is(err, driver.ErrBadConn) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return true
	}
	return errors.As(err, new(*net.OpError)) || strings.Contains(err.Error(), "invalid connection")
}
