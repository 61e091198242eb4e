// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// storedRows are a result in memory, which leaves its connection to the next statement.
type storedRows struct {
	fields []pgconn.FieldDescription
	types  *pgtype.Map
	tag    pgconn.CommandTag
	row    [][]byte
	rest   [][][]byte
	err    error
	late   error // follows the rest
}

// read returns the error of the query, which the caller passes to fail.
func (r *storedRows) read(rows pgx.Rows) error {
	r.fields = slices.Clone(rows.FieldDescriptions())
	for rows.Next() {
		row := slices.Clone(rows.RawValues())
		for i, value := range row {
			row[i] = bytes.Clone(value)
		}
		r.rest = append(r.rest, row)
	}
	if len(r.fields) == 0 { // pgx may learn them only with the first row.
		r.fields = slices.Clone(rows.FieldDescriptions())
	}
	rows.Close()
	r.tag = rows.CommandTag()
	if own := rows.TypeMap(); own != nil { // The result of a failed query has none.
		r.types = own.Copy() // A map is for one goroutine at a time.
		r.types.TryWrapScanPlanFuncs = own.TryWrapScanPlanFuncs
	}
	return rows.Err()
}

// fail returns nil if rows come before the error.
func (r *storedRows) fail(err error) error {
	if r.late = err; len(r.rest) == 0 {
		r.err = err
	}
	return r.err
}

func (r *storedRows) Close() { r.row, r.rest, r.err = nil, nil, cmp.Or(r.err, r.late) }

func (r *storedRows) Err() error                                   { return r.err }
func (r *storedRows) CommandTag() pgconn.CommandTag                { return r.tag }
func (r *storedRows) FieldDescriptions() []pgconn.FieldDescription { return r.fields }
func (r *storedRows) RawValues() [][]byte                          { return r.row }
func (r *storedRows) Conn() *pgx.Conn                              { return nil }
func (r *storedRows) TypeMap() *pgtype.Map                         { return r.types }

func (r *storedRows) Next() bool {
	if r.err != nil || len(r.rest) == 0 {
		r.Close()
		return false
	}
	r.row, r.rest = r.rest[0], r.rest[1:]
	return true
}

func (r *storedRows) Scan(targets ...any) (err error) {
	type rowScanner interface{ ScanRow(pgx.Rows) error }
	var scanner rowScanner
	if len(targets) == 1 {
		scanner, _ = targets[0].(rowScanner)
	}
	if scanner != nil {
		err = scanner.ScanRow(r)
	} else {
		err = pgx.ScanRow(r.types, r.fields, r.row, targets...)
	}
	r.err = cmp.Or(r.err, err)
	return err
}

func (r *storedRows) Values() ([]any, error) {
	values := make([]any, len(r.row))
	for i, raw := range r.row {
		field := r.fields[i]
		known, isKnown := r.types.TypeForOID(field.DataTypeOID)
		switch {
		case raw == nil:
		case isKnown:
			if values[i], r.err = known.Codec.DecodeValue(r.types, field.DataTypeOID, field.Format, raw); r.err != nil {
				return nil, r.err
			}
		case field.Format == pgx.TextFormatCode:
			values[i] = string(raw)
		default:
			values[i] = raw
		}
	}
	return values, r.err
}

// A row is the first one of a result.
type row struct{ rows pgx.Rows }

func firstRow(rows pgx.Rows, _ error) pgx.Row { return row{rows} } // The rows have the error, too.

func (r row) Scan(targets ...any) error {
	scan := func(found pgx.CollectableRow) (any, error) { return nil, found.Scan(targets...) }
	_, err := pgx.CollectOneRow(r.rows, scan)
	return err
}

// A storedBatch has the results of a batch in memory.
type storedBatch struct {
	queries []*pgx.QueuedQuery
	results []*storedRows
	next    int
	failure error // of the batch as a whole
}

// storeBatch reads all results of a batch. explain can be nil, or replaces each error.
func storeBatch(queries []*pgx.QueuedQuery, results pgx.BatchResults, explain func(error) error) *storedBatch {
	if explain == nil {
		explain = func(err error) error { return err }
	}
	stored := &storedBatch{queries: queries}
	for range queries {
		rows, _ := results.Query() // The rows have the error, too.
		result := new(storedRows)
		result.fail(explain(result.read(rows)))
		stored.results = append(stored.results, result)
		stored.failure = cmp.Or(stored.failure, result.late)
	}
	stored.failure = cmp.Or(stored.failure, explain(results.Close()))
	return stored
}

func (b *storedBatch) Query() (pgx.Rows, error) {
	if b.next == len(b.results) {
		err := errors.New("the batch has no more results")
		return &storedRows{err: err}, err
	}
	b.next++
	return b.results[b.next-1], b.results[b.next-1].err
}

func (b *storedBatch) Exec() (pgconn.CommandTag, error) {
	rows, _ := b.Query() // The rows have the error, too.
	rows.Close()
	return rows.CommandTag(), rows.Err()
}

func (b *storedBatch) QueryRow() pgx.Row { return firstRow(b.Query()) }
func (b *storedBatch) Tx() pgx.Tx        { return nil }

// Close calls the functions of the queries whose results were not read.
func (b *storedBatch) Close() (err error) {
	for at := b.next; at < len(b.queries) && err == nil; at++ {
		if b.next = at; b.queries[at].Fn != nil {
			err = b.queries[at].Fn(b)
		} else {
			err = b.results[at].late
		}
	}
	b.next, b.failure = len(b.results), cmp.Or(err, b.failure)
	return b.failure
}
