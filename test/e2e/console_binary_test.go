package e2e

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// By default pgx requests numbers in the binary format. It must get the same fractions as psql.
func TestConsoleFractionsInBinaryFormat(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18")
	mustLogin(t, l.transaction()).asks(t, "SELECT 1 FROM pg_sleep(0.01)", "1")
	await(t, "the statement is counted", func() bool { return len(l.rows("SHOW QUERIES")) > 0 })
	asText := l.rows("SHOW QUERIES")[0]

	console, err := pgx.Connect(t.Context(), "postgres://ops:ops@"+l.pooler.addr+"/fencepost")
	must(t, err)
	defer console.Close(t.Context())
	rows, err := console.Query(t.Context(), "SHOW QUERIES")
	must(t, err)
	asBinary, err := pgx.CollectOneRow(rows, pgx.RowToMap)
	must(t, err)

	for _, column := range []string{"server_ms", "share_percent"} {
		number, isNumeric := asBinary[column].(pgtype.Numeric)
		if !isNumeric {
			t.Fatalf("%s has the type %T", column, asBinary[column])
		}
		digits, err := number.MarshalJSON()
		must(t, err)
		same(t, column, string(digits), asText[column])
	}
}
