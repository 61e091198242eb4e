// SPDX-License-Identifier: Apache-2.0

package txcoord

// The package imports no driver. This file has what it knows of the connections of pgx and lib/pq.

import (
	"context"
	"reflect"
	"sync"
)

// A pgxWire is a *pgconn.PgConn.
type pgxWire interface {
	PID() uint32
	TxStatus() byte
	ParameterStatus(name string) string
	Close(context.Context) error
}

// pgxWireOf returns nil unless conn is a connection of pgx.
func pgxWireOf(conn any) pgxWire {
	if value := callGetters(conn, "Conn", "PgConn"); value.IsValid() {
		wire, _ := value.Interface().(pgxWire)
		return wire
	}
	return nil
}

// callGetters calls each method on the result of the previous one, beginning with the driver's own connection. The
// result is not valid if a method is missing.
func callGetters(conn any, names ...string) reflect.Value {
	own, _ := belowWrappers(conn)
	value := reflect.ValueOf(own)
	for _, name := range names {
		getter := methodOf(value, name)
		if !getter.IsValid() || getter.Type().NumIn() != 1 || getter.Type().NumOut() != 1 {
			return reflect.Value{}
		}
		value = getter.Call([]reflect.Value{value})[0]
	}
	return value
}

type methodKey struct {
	receiver reflect.Type
	name     string
}

var methods sync.Map // saves the slow search by name

// methodOf returns a method as a function whose first argument is the receiver. The result is not valid if the method
// is missing.
func methodOf(value reflect.Value, name string) reflect.Value {
	key := methodKey{value.Type(), name}
	known, ok := methods.Load(key)
	if !ok {
		method, _ := key.receiver.MethodByName(name)
		known, _ = methods.LoadOrStore(key, method.Func)
	}
	return known.(reflect.Value)
}

// runOnWire sends a text with PostgreSQL's simple protocol, and returns the first row of the last result that has one.
// pgx itself would prepare a query and keep it in its cache, although each of txcoord's texts is used only once.
func runOnWire(ctx context.Context, wire pgxWire, text string) (row []string, err error) {
	conn := reflect.ValueOf(wire)
	reader := methodOf(conn, "Exec").Call([]reflect.Value{conn, reflect.ValueOf(ctx), reflect.ValueOf(text)})[0]
	return readAll(reader)
}

// pipeOnWire sends statements in one round trip, without joining them. The server stops at the first error.
func pipeOnWire(ctx context.Context, wire pgxWire, statements []string) error {
	conn := reflect.ValueOf(wire)
	send := methodOf(conn, "ExecBatch")
	batch := reflect.New(send.Type().In(2).Elem())
	for _, text := range statements {
		batch.Interface().(interface {
			ExecParams(text string, values [][]byte, types []uint32, formats, resultFormats []int16)
		}).ExecParams(text, nil, nil, nil, nil)
	}
	_, err := readAll(send.Call([]reflect.Value{conn, reflect.ValueOf(ctx), batch})[0])
	return err
}

// readAll takes a *pgconn.MultiResultReader.
func readAll(reader reflect.Value) (row []string, err error) {
	read := methodOf(reader, "ReadAll").Call([]reflect.Value{reader})
	if !read[1].IsNil() {
		return nil, read[1].Interface().(error)
	}
	for _, result := range read[0].Seq2() {
		if rows := result.Elem().FieldByName("Rows").Interface().([][][]byte); len(rows) > 0 {
			row = row[:0]
			for _, value := range rows[0] {
				row = append(row, string(value))
			}
		}
	}
	return row, nil
}

// pqField returns a field of a connection of lib/pq, which has no methods for them. The result is not valid if own is
// another driver's connection.
func pqField(own any, name string) reflect.Value {
	value := reflect.Indirect(reflect.ValueOf(own))
	if value.Kind() != reflect.Struct || value.Type().PkgPath() != "github.com/lib/pq" {
		return reflect.Value{}
	}
	return value.FieldByName(name)
}

// idleTest returns a function that tells whether the driver sees no transaction, or nil if the driver hides that.
func idleTest(conn any) func() bool {
	const idle = 'I' // in PostgreSQL's protocol
	own, _ := belowWrappers(conn)
	if wire := pgxWireOf(own); wire != nil {
		return func() bool { return wire.TxStatus() == idle }
	}
	if value := reflect.Indirect(reflect.ValueOf(own)); value.Kind() == reflect.Struct {
		if status := value.FieldByName("txnStatus"); status.Kind() == reflect.Uint8 {
			return func() bool { return status.Uint() == idle }
		}
	}
	return nil
}

// pidOf returns the process id that a driver of PostgreSQL got at its login. With it, the program commits its branch
// itself. The result is 0 if the driver hides the id.
func pidOf(own any) int {
	if wire := pgxWireOf(own); wire != nil {
		return int(wire.PID())
	}
	if pid := pqField(own, "pid"); pid.CanInt() {
		return int(pid.Int())
	}
	return 0
}
