package txcoord

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
)

var (
	// ErrMixed means that a part of the transaction has ended differently from the others, or may have.
	ErrMixed = errors.New("txcoord: a part of the transaction may have ended differently: compare the data")

	// ErrRefused means that the program has called something that a Conn does not allow.
	ErrRefused = errors.New("txcoord: refused in a global transaction")
)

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

// An Error is a refusal by txgate. The fields are explained in doc/http.md of txcoord.
type Error struct {
	Status                     int
	Code, Detail, Retry, State string
}

func (e *Error) Error() string { return fmt.Sprintf("txcoord: %s (%s)", e.Detail, e.Code) }

// refusal returns the Error in err, or else an empty one.
func refusal(err error) *Error {
	problem := new(Error)
	errors.As(err, &problem)
	return problem
}

func isMixed(err error) bool { return refusal(err).State == "mixed" || refusal(err).State == "hazard" }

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

// PostgreSQL's prepare fails with this text if the program's own SQL has ended the branch.
const notTheBranch = "txcoord: this is not the transaction of the branch"

// An account gets these errors if it may not call the routines of txcoord.
var lacksGrant = regexp.MustCompile(`Error 1370\b|permission denied`)

// The codes follow txc_error_is_retryable(3). The package imports no driver, so it must find some errors by their text:
// MySQL's numbers, and "invalid connection" and "conn closed" for a lost connection. The last two texts mean that the
// agent has restarted, or has given the branch up.
var (
	temporaryState = regexp.MustCompile(`^(40001|40P01|55P03|57P0[1235]|53[23]00|25006|25P03|080..)$`)
	temporaryText  = regexp.MustCompile(`Error (1020|1040|1053|1205|1213|1402|161[34]|1836|1927)\b|` +
		`Error 1290\b.*read-only|invalid connection|conn closed|the agent does not serve|txcoord_marker`)
)

// isTemporary returns true if a new attempt can succeed after this error of txgate or of a driver.
func isTemporary(err error) bool {
	var server interface{ SQLState() string }
	switch {
	case errors.As(err, new(*Error)):
		return refusal(err).Retry == "transaction"
	case errors.As(err, &server) && temporaryState.MatchString(server.SQLState()):
		return true
	case errors.Is(err, driver.ErrBadConn), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return true
	}
	return errors.As(err, new(*net.OpError)) || temporaryText.MatchString(err.Error())
}

// isInTransaction matches the errors of a branch that begins inside another transaction.
var isInTransaction = regexp.MustCompile(`DEFERRABLE|XAER_OUTSIDE`)
