package show

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"fencepost/internal/safetext"
	"fencepost/internal/wire"
)

// Table is a result of SHOW. Columns is one letter per name, PgBouncer's: s text, i int4, q int8, N numeric.
type Table struct {
	Columns string
	Names   []string
	rows    [][]string
}

var oids = map[byte]uint32{'s': wire.OIDText, 'i': wire.OIDInt4, 'q': wire.OIDInt8, 'N': wire.OIDNumeric}

// Add adds a row; values are as the columns say: string, null, bool (0 or 1) or any integer.
func (t *Table) Add(values ...any) {
	if len(values) != len(t.Names) {
		panic(fmt.Sprintf("admin: %d values for %d columns", len(values), len(t.Names)))
	}
	row := make([]string, len(values))
	for i, v := range values {
		row[i] = text(v)
	}
	t.rows = append(t.rows, row)
}

func text(v any) string {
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

// OrNull is s, or NULL where s is empty.
func OrNull(s string) any {
	if s == "" {
		return null{}
	}
	return s
}

// OrNone is n, or NULL where n is 0 because it is not known.
func OrNone(n uint64) any {
	if n == 0 {
		return null{}
	}
	return n
}

// blank adds a row that has the values given by name and is NULL elsewhere.
func (t *Table) blank(values map[string]any) {
	row := make([]any, len(t.Names))
	for i, name := range t.Names {
		row[i] = null{}
		if v, ok := values[name]; ok {
			row[i] = v
		}
	}
	t.Add(row...)
}

// Encode appends the result as protocol messages.
func (t *Table) Encode(dst []byte, tag string) []byte {
	columns := make([]wire.Column, len(t.Names))
	for i, n := range t.Names {
		columns[i] = wire.Column{Name: n, Type: oids[t.Columns[i]]}
	}
	dst = wire.AppendRowDescription(dst, columns)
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
			safe[i] = safetext.Lines(value)
		}
	}
	return safe
}

// timestamp is a time as PgBouncer shows it.
func timestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05 MST")
}

// pointer stands where PgBouncer shows an address in memory.
func pointer(id uint64) string {
	if id == 0 {
		return ""
	}
	return "0x" + strconv.FormatUint(id, 16)
}

// whole and micros split a duration as PgBouncer's columns wait and wait_us do.
func whole(d time.Duration) int  { return int(d / time.Second) }
func micros(d time.Duration) int { return int(d % time.Second / time.Microsecond) }

// Row is a row of the console by column; NULL is "".
type Row map[string]string

// ByName returns the rows.
func (t *Table) ByName() (rows []Row) {
	for _, values := range t.rows {
		row := make(Row, len(values))
		for i, v := range values {
			if v == wire.Null {
				v = ""
			}
			row[t.Names[i]] = v
		}
		rows = append(rows, row)
	}
	return rows
}
