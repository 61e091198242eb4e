// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"reflect"
)

// A guardedStmt is a driver's prepared statement that asks the Guard of its branch.
type guardedStmt struct {
	driver.Stmt
	loan *loan
	text string
}

func (s guardedStmt) CheckNamedValue(value *driver.NamedValue) error {
	if stmt, ok := s.Stmt.(driver.NamedValueChecker); ok {
		return stmt.CheckNamedValue(value)
	}
	return s.loan.CheckNamedValue(value)
}

func (s guardedStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return guarded(ctx, s.loan.guard, s.text, func() (driver.Result, error) {
		if stmt, ok := s.Stmt.(driver.StmtExecContext); ok {
			return stmt.ExecContext(ctx, args)
		}
		return withoutContext(ctx, args, s.Stmt.Exec)
	})
}

func (s guardedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.loan.guard.rows(guarded(ctx, s.loan.guard, s.text, func() (driver.Rows, error) {
		if stmt, ok := s.Stmt.(driver.StmtQueryContext); ok {
			return stmt.QueryContext(ctx, args)
		}
		return withoutContext(ctx, args, s.Stmt.Query)
	}))
}

// guarded runs a statement, unless the Guard refuses it.
func guarded[T any](ctx context.Context, g *Guard, text string, run func() (T, error)) (result T, err error) {
	if ctx.Value(sharedKey{}) != nil { // Its Handle has read the text.
		err = g.BeforePrepare("")
	} else {
		err = g.Before(text)
	}
	if err != nil {
		return result, err
	}
	if result, err = run(); err == driver.ErrSkip { // database/sql then prepares the statement.
		return result, err
	}
	return result, g.After(err)
}

// withoutContext calls the method of an older driver, as database/sql would.
func withoutContext[T any](ctx context.Context, args []driver.NamedValue,
	run func([]driver.Value) (T, error)) (result T, err error) {
	values := make([]driver.Value, len(args))
	for i, arg := range args {
		if arg.Name != "" {
			return result, errors.New("txcoord: the driver takes no named arguments")
		}
		values[i] = arg.Value
	}
	if err = ctx.Err(); err != nil {
		return result, err
	}
	return run(values)
}

// rows watches the result of a query in MariaDB or MySQL, where a deadlock can come after the first rows.
func (g *Guard) rows(rows driver.Rows, err error) (driver.Rows, error) {
	if err != nil || g.branch.dialect == "postgresql" {
		return rows, err
	}
	return guardedRows{rows, g}, nil
}

// guardedRows has the defaults of database/sql for each method that the driver lacks.
type guardedRows struct {
	driver.Rows
	guard *Guard
}

func (r guardedRows) note(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return r.guard.After(err)
}

func (r guardedRows) Next(row []driver.Value) error { return r.note(r.Rows.Next(row)) }
func (r guardedRows) Close() error                  { return r.note(r.Rows.Close()) }

func (r guardedRows) HasNextResultSet() bool {
	rows, ok := r.Rows.(driver.RowsNextResultSet)
	return ok && rows.HasNextResultSet()
}

func (r guardedRows) NextResultSet() error {
	if rows, ok := r.Rows.(driver.RowsNextResultSet); ok {
		return r.note(rows.NextResultSet())
	}
	return io.EOF
}

func (r guardedRows) ColumnTypeScanType(i int) reflect.Type {
	if rows, ok := r.Rows.(driver.RowsColumnTypeScanType); ok {
		return rows.ColumnTypeScanType(i)
	}
	return reflect.TypeFor[any]()
}

func (r guardedRows) ColumnTypeDatabaseTypeName(i int) string {
	if rows, ok := r.Rows.(driver.RowsColumnTypeDatabaseTypeName); ok {
		return rows.ColumnTypeDatabaseTypeName(i)
	}
	return ""
}

func (r guardedRows) ColumnTypeLength(i int) (int64, bool) {
	if rows, ok := r.Rows.(driver.RowsColumnTypeLength); ok {
		return rows.ColumnTypeLength(i)
	}
	return 0, false
}

func (r guardedRows) ColumnTypeNullable(i int) (bool, bool) {
	if rows, ok := r.Rows.(driver.RowsColumnTypeNullable); ok {
		return rows.ColumnTypeNullable(i)
	}
	return false, false
}

func (r guardedRows) ColumnTypePrecisionScale(i int) (int64, int64, bool) {
	if rows, ok := r.Rows.(driver.RowsColumnTypePrecisionScale); ok {
		return rows.ColumnTypePrecisionScale(i)
	}
	return 0, 0, false
}
