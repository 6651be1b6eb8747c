package state

import (
	"fmt"

	"fencepost/internal/sqltext"
)

// defaultSequencesFormat leaves out views, foreign tables and tables with rules, whose defaults an INSERT need not compute.
const defaultSequencesFormat = `SELECT sequence, (pg_catalog.pg_identify_object('1259', sequence, 0)).identity FROM (` +
	`SELECT attname, pg_catalog.rank() OVER (ORDER BY attnum) AS place, pg_catalog.to_regclass(` +
	`CASE WHEN attidentity OPERATOR(pg_catalog.<>) '' THEN pg_catalog.pg_get_serial_sequence(%[1]s, attname::pg_catalog.text)` +
	` ELSE pg_catalog.substring(pg_catalog.pg_get_expr(adbin, adrelid), '^nextval[(]''([^'']*)''::regclass[)]$') END) AS sequence` +
	` FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) c.oid` +
	` LEFT JOIN pg_catalog.pg_attrdef ON adrelid OPERATOR(pg_catalog.=) attrelid AND adnum OPERATOR(pg_catalog.=) attnum` +
	` WHERE c.oid OPERATOR(pg_catalog.=) pg_catalog.to_regclass(%[1]s)::pg_catalog.oid AND relkind OPERATOR(pg_catalog.=) ANY ('{r,p}')` +
	` AND NOT relhasrules AND attnum OPERATOR(pg_catalog.>) '0' AND NOT attisdropped) AS columns WHERE sequence IS NOT NULL` +
	` AND attname OPERATOR(pg_catalog.<>) ALL (ARRAY[%[2]s]::pg_catalog.name[])` +
	` AND place OPERATOR(pg_catalog.<>) ALL (ARRAY[%[3]s]::pg_catalog.int8[])`

// DefaultSequencesSQL returns a query for the sequences whose nextval() is the default of a column that an inserted row leaves out. Each
// row of its result has two spellings of a name: the shortest one, and the one with a schema.
func DefaultSequencesSQL(row sqltext.InsertedRow) string {
	table := quoteLiteralList([]string{row.Table})
	return fmt.Sprintf(defaultSequencesFormat, table, quoteLiteralList(row.GivenColumns), quoteLiteralList(row.GivenPositions))
}
