// SPDX-License-Identifier: Apache-2.0

package txpgx

import (
	"reflect"

	"github.com/jackc/pgx/v5"
)

// largeObjectsIn sets a private field, because pgx makes a LargeObjects only for a transaction that it has begun.
func largeObjectsIn(tx pgx.Tx) (objects pgx.LargeObjects) {
	field := reflect.ValueOf(&objects).Elem().FieldByName("tx")
	reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(tx))
	return objects
}
