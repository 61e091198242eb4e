// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"reflect"
	"strings"
	"sync"
)

// belowWrappers returns the driver's own connection, if the wrappers around it have a method for that. otelsql calls
// this method Raw.
func belowWrappers(conn any) (own any, isWrapped bool) {
	for ; ; isWrapped = true {
		switch wrapper := conn.(type) {
		case interface{ Raw() driver.Conn }:
			conn = wrapper.Raw()
		case interface{ Unwrap() driver.Conn }:
			conn = wrapper.Unwrap()
		default:
			return conn, isWrapped
		}
	}
}

// A bareConn is a driver's connection that runs statements without preparing them.
type bareConn interface {
	driver.ExecerContext
	driver.QueryerContext
}

// runOwn runs one of txcoord's own statements, and leaves no prepared statement behind. It bypasses the wrappers of the
// driver, which would log or export the proof of the branch's marker.
func runOwn(ctx context.Context, conn *sql.Conn, statement string, returnsRow bool) (row []string, err error) {
	hasRun := false
	err = conn.Raw(func(raw any) (err error) {
		own, isWrapped := belowWrappers(raw)
		if wire := pgxWireOf(own); wire != nil && returnsRow {
			hasRun = true
			row, err = runOnWire(ctx, wire, statement)
		} else if bare, ok := own.(bareConn); ok && isWrapped {
			row, err = runBare(ctx, bare, statement, returnsRow)
			if hasRun = err != driver.ErrSkip; !hasRun {
				return nil
			}
		}
		return err
	})

	switch {
	case hasRun || err != nil:
		return row, err
	case returnsRow:
		return firstRow(conn.QueryContext(ctx, statement))
	}
	_, err = conn.ExecContext(ctx, statement)
	return nil, err
}

// preparers has the types of the connections that prepare each text, as a wrapper with only the mandatory methods does.
var preparers sync.Map

// runJoined sends statements to PostgreSQL as one text, unless the connection would prepare that text. If mayTry is
// true, the connection is in no transaction that a refusal of the text could fail.
func runJoined(ctx context.Context, conn *sql.Conn, statements []string, mayTry bool) error {
	var kind reflect.Type
	hasExec := false
	conn.Raw(func(raw any) error {
		own, _ := belowWrappers(raw)
		_, hasExec = own.(driver.ExecerContext)
		kind = reflect.TypeOf(own)
		return nil
	})
	if _, prepares := preparers.Load(kind); prepares || !hasExec {
		return runUnjoined(ctx, conn, statements)
	}

	_, err := runOwn(ctx, conn, strings.Join(statements, "; "), false)
	if err == nil || replyOf(err).SQLState != "42601" && !strings.Contains(err.Error(), "multiple commands") {
		return err
	}
	if preparers.Store(kind, true); !mayTry {
		return err
	}
	return runUnjoined(ctx, conn, statements)
}

// runUnjoined runs statements that the server must get one by one.
func runUnjoined(ctx context.Context, conn *sql.Conn, statements []string) error {
	hasRun := false
	err := conn.Raw(func(raw any) error {
		wire := pgxWireOf(raw)
		if hasRun = wire != nil; !hasRun {
			return nil
		}
		return pipeOnWire(ctx, wire, statements)
	})
	for i := 0; i < len(statements) && !hasRun && err == nil; i++ {
		_, err = runOwn(ctx, conn, statements[i], false)
	}
	return err
}

// hidesDriver returns true unless conn is one of pgx or lib/pq. A wrapper may hide pgx, and its cache of queries.
func hidesDriver(conn *sql.Conn) (isHidden bool) {
	conn.Raw(func(raw any) error {
		isHidden = idleTest(raw) == nil
		return nil
	})
	return isHidden
}

// queryUncached prepares a query itself, so that it can also remove it. Behind a pooler, that needs a transaction.
func queryUncached(ctx context.Context, conn *sql.Conn, query string) ([]string, error) {
	prepared, err := conn.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer prepared.Close()
	return firstRow(prepared.QueryContext(ctx))
}

func runBare(ctx context.Context, conn bareConn, statement string, returnsRow bool) ([]string, error) {
	if !returnsRow {
		_, err := conn.ExecContext(ctx, statement, nil)
		return nil, err
	}

	rows, err := conn.QueryContext(ctx, statement, nil)
	if err != nil {
		return nil, err
	}
	values := make([]driver.Value, len(rows.Columns()))
	if err = rows.Next(values); err != nil {
		rows.Close()
		if err == io.EOF {
			err = nil
		}
		return nil, err
	}

	row := make([]string, len(values))
	for i, value := range values {
		if bytes, ok := value.([]byte); ok {
			row[i] = string(bytes)
		} else if value != nil {
			row[i] = fmt.Sprint(value)
		}
	}
	return row, rows.Close()
}
