// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"cmp"
	"database/sql"
	"database/sql/driver"
	"io"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// rows shows sql.Rows as the rows of a driver. If another statement needs their connection, they move into memory.
type rows struct {
	note     func(error) error // sees each error, and returns the one for the program
	callback *atomic.Int64     // of the Share; nil outside of a branch
	closed   func()            // can be nil
	types    []*sql.ColumnType
	targets  []any // of the running Scan

	mu      sync.Mutex // guards the rest
	live    *sql.Rows  // nil once the rows are in memory
	hasRow  bool       // live stands on a row
	isAtEnd bool       // live has passed the last row of its result

	row     []any
	results []result // the first one is the rest of the present result
	err     error    // follows the last of the results
	failure error    // that the driver has returned from a live result
	decoder reflect.Value
}

type result struct {
	types []*sql.ColumnType
	rows  [][]any
}

var _ driver.RowsColumnScanner = (*rows)(nil)

func newRows(live *sql.Rows, note func(error) error) (*rows, error) {
	types, err := live.ColumnTypes() // This fails only for closed rows.
	return &rows{live: live, types: types, note: note}, err
}

// readAhead reads all remaining rows, and so frees the connection of the loan. It needs r.mu.
func (r *rows) readAhead(l *loan) {
	if r.live == nil {
		return
	}
	read := func(types []*sql.ColumnType) []any {
		row := make([]any, len(types))
		r.err = cmp.Or(r.err, r.live.Scan(pointersTo(row)...))
		return row
	}

	if r.hasRow {
		r.row = read(r.types)
	}
	for next := (result{types: r.types}); ; {
		for !r.isAtEnd && r.live.Next() {
			next.rows = append(next.rows, read(next.types))
		}
		r.results = append(r.results, next)
		if !r.live.NextResultSet() {
			break
		}
		next, r.isAtEnd = result{}, false
		next.types, _ = r.live.ColumnTypes()
	}
	if r.err != nil {
		r.row, r.results = nil, nil
	}
	r.failure = cmp.Or(r.failure, r.live.Err(), r.live.Close())
	r.err = cmp.Or(r.err, r.failure)
	r.live, r.decoder = nil, callGetters(l.Conn, "Conn", "TypeMap", "Copy")
}

func pointersTo[T any](row []T) []any {
	pointers := make([]any, len(row))
	for i := range row {
		pointers[i] = &row[i]
	}
	return pointers
}

func (r *rows) Close() (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live != nil {
		err = r.live.Close()
		r.failure = cmp.Or(r.failure, err, r.live.Err())
	}
	r.live, r.results = nil, nil
	if r.closed != nil {
		r.closed()
	}
	return r.note(err)
}

// end returns the reason why no row or result follows.
func (r *rows) end() error {
	if r.live != nil {
		r.err = r.live.Err()
		r.failure = cmp.Or(r.failure, r.err)
	}
	return cmp.Or(r.note(r.err), io.EOF)
}

func (r *rows) NextRow() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live != nil {
		r.hasRow = r.live.Next()
		if r.isAtEnd = !r.hasRow; r.hasRow {
			return nil
		}
	} else if len(r.results) > 0 && len(r.results[0].rows) > 0 {
		r.row, r.results[0].rows = r.results[0].rows[0], r.results[0].rows[1:]
		return nil
	} else if len(r.results) > 1 {
		return io.EOF
	}
	return r.end()
}

// HasNextResultSet is called after the last row. sql.Rows close themselves then, unless another result follows.
func (r *rows) HasNextResultSet() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live == nil {
		return len(r.results) > 1
	}
	_, err := r.live.Columns()
	return err == nil
}

func (r *rows) NextResultSet() (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasRow, r.isAtEnd = false, false
	switch {
	case r.live != nil && r.live.NextResultSet():
		r.types, err = r.live.ColumnTypes()
	case r.live == nil && len(r.results) > 1:
		r.results = r.results[1:]
		r.types = r.results[0].types
	default:
		err = r.end()
	}
	return err
}

// ScanColumn gets all columns in their order. It scans them together, so that the real driver sees the program's own
// destinations. pgx can fill slices and structs.
func (r *rows) ScanColumn(ctx driver.ScanContext, index int, target any) error {
	if raw, ok := target.(*sql.RawBytes); ok { // The driver's buffer is reused after readAhead.
		target = (*[]byte)(raw)
	}
	if r.targets = append(r.targets[:index], target); len(r.targets) < len(r.types) {
		return nil
	}
	return r.scan(ctx, r.targets)
}

// Next is for a wrapper that does not know ScanColumn.
func (r *rows) Next(row []driver.Value) error {
	if err := r.NextRow(); err != nil {
		return err
	}
	values := make([]any, len(row))
	err := r.scan(driver.ScanContext{}, pointersTo(values))
	for i, value := range values {
		row[i] = value
	}
	return err
}

func (r *rows) scan(ctx driver.ScanContext, targets []any) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live != nil && r.callback != nil { // A target may have a Scan method.
		r.callback.Add(1)
		defer r.callback.Add(1)
	}
	if r.live != nil {
		return r.live.Scan(targets...)
	}
	if r.row == nil && r.err != nil {
		return r.note(r.err)
	}
	for i, target := range targets {
		if err := sql.ConvertAssign(ctx, target, r.row[i]); err != nil && !r.decode(i, target) {
			return err
		}
	}
	return nil
}

// decode lets pgx's map of types fill a destination that database/sql does not know. The package imports no driver.
func (r *rows) decode(i int, target any) bool {
	if _, hasOwnScan := target.(sql.Scanner); hasOwnScan || !r.decoder.IsValid() {
		return false
	}
	decoder, ok := r.decoder.Interface().(interface {
		Scan(oid uint32, format int16, text []byte, target any) error
	})
	var text []byte
	if !ok || sql.ConvertAssign(driver.ScanContext{}, &text, r.row[i]) != nil {
		return false
	}

	name := strings.ToLower(r.types[i].DatabaseTypeName())
	oid, _ := strconv.ParseUint(name, 10, 32) // A type that pgx does not know is named by its number.
	if found := r.decoder.MethodByName("TypeForName").Call([]reflect.Value{reflect.ValueOf(name)}); found[1].Bool() {
		oid = found[0].Elem().FieldByName("OID").Uint()
	}
	const textFormat = 0
	return decoder.Scan(uint32(oid), textFormat, text, target) == nil
}

func (r *rows) Columns() []string {
	names := make([]string, len(r.types))
	for i, column := range r.types {
		names[i] = column.Name()
	}
	return names
}

func (r *rows) ColumnTypeScanType(i int) reflect.Type               { return r.types[i].ScanType() }
func (r *rows) ColumnTypeDatabaseTypeName(i int) string             { return r.types[i].DatabaseTypeName() }
func (r *rows) ColumnTypeLength(i int) (int64, bool)                { return r.types[i].Length() }
func (r *rows) ColumnTypeNullable(i int) (bool, bool)               { return r.types[i].Nullable() }
func (r *rows) ColumnTypePrecisionScale(i int) (int64, int64, bool) { return r.types[i].DecimalSize() }
