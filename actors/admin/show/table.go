package show

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"fencepost/internal/safetext"
	"fencepost/internal/wire"
)

// Table is the result set of a console command. Columns.BuildTable makes one.
type Table struct {
	columns []wire.Column
	rows    [][]string
}

func formatValue(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case null:
		return wire.Null
	case bool:
		if v {
			return "1"
		}
		return "0"
	case int:
		return strconv.Itoa(v)
	case int64:
		return strconv.FormatInt(v, 10)
	case uint64:
		return strconv.FormatUint(v, 10)
	}
	return fmt.Sprint(v)
}

// null is SQL's NULL.
type null struct{}

// NullIfEmpty returns s, or NULL if s is empty.
func NullIfEmpty(s string) any {
	if s == "" {
		return null{}
	}
	return s
}

// NullIfZero returns n, or NULL if n is 0. It is for values where 0 means unknown.
func NullIfZero(n uint64) any {
	if n == 0 {
		return null{}
	}
	return n
}

// nullUnless returns value if isKnown is true, and otherwise NULL.
func nullUnless(isKnown bool, value any) any {
	if !isKnown {
		return null{}
	}
	return value
}

// addSparseRow adds an exceptional row, such as the row of a shard that has not answered. The map's keys are column names, and a column
// without an entry is NULL.
func (t *Table) addSparseRow(values map[string]any) {
	row := make([]string, len(t.columns))
	for i, c := range t.columns {
		value, isNamed := values[c.Name]
		row[i] = formatValue(nullUnless(isNamed, value))
	}
	t.rows = append(t.rows, row)
}

// Encode appends the result as protocol messages.
func (t *Table) Encode(dst []byte, tag string) []byte {
	dst = wire.AppendRowDescription(dst, t.columns)
	for _, r := range t.rows {
		dst = wire.AppendDataRow(dst, safeValues(r))
	}
	return wire.AppendCommandComplete(dst, tag)
}

// safeValues makes a row safe for a terminal. Line feeds stay, because settings such as auth_query have them.
func safeValues(row []string) []string {
	safe := slices.Clone(row)
	for i, value := range row {
		if value != wire.Null {
			safe[i] = safetext.SanitizeLines(value)
		}
	}
	return safe
}

// formatTimestamp formats a time as PgBouncer does. It returns "" for the zero time.
func formatTimestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05 MST")
}

// formatIDAsPointer formats an ID for a column in which PgBouncer shows a memory address. It returns "" for 0.
func formatIDAsPointer(id uint64) string {
	if id == 0 {
		return ""
	}
	return "0x" + strconv.FormatUint(id, 16)
}

// wholeSeconds and subsecondMicros split a duration as PgBouncer's columns wait and wait_us do.
func wholeSeconds(d time.Duration) int    { return int(d / time.Second) }
func subsecondMicros(d time.Duration) int { return int(d % time.Second / time.Microsecond) }

// Row is a row of a Table, as a map from column name to value. NULL is "".
type Row map[string]string

// RowMaps returns the table's rows as maps by column name.
func (t *Table) RowMaps() (rows []Row) {
	for _, values := range t.rows {
		row := make(Row, len(values))
		for i, v := range values {
			if v == wire.Null {
				v = ""
			}
			row[t.columns[i].Name] = v
		}
		rows = append(rows, row)
	}
	return rows
}
