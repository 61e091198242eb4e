// SPDX-License-Identifier: Apache-2.0

package txpgx

// The package must not make a program upgrade pgx, so it works with each version from 5.3. This file has what these
// versions offer in different ways, or not at all.

import (
	"reflect"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// field returns a field of one of pgx's structures, whether this version exports it or not.
func field(structure any, name string) reflect.Value {
	found := reflect.ValueOf(structure).Elem().FieldByNameFunc(func(own string) bool {
		return strings.EqualFold(own, name) || name == "SQL" && own == "query"
	})
	return reflect.NewAt(found.Type(), found.Addr().UnsafePointer()).Elem()
}

// A query is an element of a batch.
type query struct {
	text string
	args []any
	read func(pgx.BatchResults) error // can be nil
}

func queriesOf(batch *pgx.Batch) []query {
	var queries []query
	for _, queued := range field(batch, "QueuedQueries").Interface().([]*pgx.QueuedQuery) {
		read := field(queued, "Fn").Convert(reflect.TypeFor[func(pgx.BatchResults) error]())
		queries = append(queries, query{field(queued, "SQL").String(), field(queued, "Arguments").Interface().([]any),
			read.Interface().(func(pgx.BatchResults) error)})
	}
	return queries
}

// largeObjectsIn is needed because pgx makes a LargeObjects only for a transaction that it has begun itself.
func largeObjectsIn(tx pgx.Tx) (objects pgx.LargeObjects) {
	field(&objects, "tx").Set(reflect.ValueOf(tx))
	return objects
}

// copyTypes returns a copy of the types of a result, or nil if its query has failed.
func copyTypes(rows pgx.Rows) *pgtype.Map {
	var own *pgtype.Map
	if typed, ok := rows.(interface{ TypeMap() *pgtype.Map }); ok {
		own = typed.TypeMap()
	} else if conn := rows.Conn(); conn != nil {
		own = conn.TypeMap()
	}
	if own == nil {
		return nil
	}

	var types *pgtype.Map
	if copier, ok := any(own).(interface{ Copy() *pgtype.Map }); ok {
		types = copier.Copy()
	} else {
		types = pgtype.NewMap()
		for _, known := range field(own, "oidToType").Interface().(map[uint32]*pgtype.Type) {
			types.RegisterType(known)
		}
	}
	types.TryWrapScanPlanFuncs = own.TryWrapScanPlanFuncs
	return types
}
