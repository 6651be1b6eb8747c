package show

import (
	"slices"

	"fencepost/internal/wire"
)

// ColumnType is the OID of a column's type.
type ColumnType uint32

// The console uses the same types as PgBouncer's.
const (
	Text    = ColumnType(wire.OIDText)
	Int4    = ColumnType(wire.OIDInt4)
	Int8    = ColumnType(wire.OIDInt8)
	Numeric = ColumnType(wire.OIDNumeric)
)

// Column defines one column of a table whose rows are made of values of type R.
type Column[R any] struct {
	Name string
	Type ColumnType
	// Value returns the column's value in a row: a string, NULL (see NullIfEmpty), a bool, which is shown as 0 or 1, or any integer.
	// Value may be nil if the table never has rows.
	Value func(row *R) any
}

// Columns define a table. Clients see the columns in this order.
type Columns[R any] []Column[R]

// BuildTable returns a table with a row for each element of rows, which it does not keep.
func (columns Columns[R]) BuildTable(rows []R) *Table {
	t := &Table{columns: make([]wire.Column, len(columns))}
	for i, c := range columns {
		t.columns[i] = wire.Column{Name: c.Name, Type: uint32(c.Type)}
	}
	for i := range rows {
		columns.addRow(t, &rows[i])
	}
	return t
}

// addRow appends a row to t, which must have been made of the same columns.
func (columns Columns[R]) addRow(t *Table, row *R) {
	values := make([]string, len(columns))
	for i, c := range columns {
		values[i] = formatValue(c.Value(row))
	}
	t.rows = append(t.rows, values)
}

// withoutColumn returns a copy that lacks the named column, because all requests share the original.
func (columns Columns[R]) withoutColumn(name string) Columns[R] {
	return slices.DeleteFunc(slices.Clone(columns), func(c Column[R]) bool { return c.Name == name })
}

// withFencepostColumns returns PgBouncer's columns, followed by the columns that only Fencepost has. Under like_pgbouncer it leaves out
// Fencepost's columns, because some tools infer PgBouncer's version from the number of columns.
func withFencepostColumns[R any](x *Request, pgbouncer, own Columns[R]) Columns[R] {
	if x.Process.Config().Fencepost.LikePgBouncer {
		return pgbouncer
	}
	return slices.Concat(pgbouncer, own)
}

// alwaysZero is the Value of a column that exists only for PgBouncer's tools, and has nothing to count in Fencepost.
func alwaysZero[R any](*R) any { return 0 }

// SingleValueTable returns a table with one column and one row.
func SingleValueTable(name string, typ ColumnType, value string) *Table {
	columns := Columns[string]{{name, typ, func(v *string) any { return *v }}}
	return columns.BuildTable([]string{value})
}

// namedValue is a row of a table with two columns, of which the first names the value in the second.
type namedValue struct {
	name  string
	value any
}
