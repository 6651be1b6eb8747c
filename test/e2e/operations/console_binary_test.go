package operations

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	. "fencepost/test/e2e"
)

// By default pgx requests numbers in the binary format. It must get the same fractions as psql.
func TestConsoleFractionsInBinaryFormat(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	MustLogin(t, l.Transaction()).Asks(t, "SELECT 1 FROM pg_sleep(0.01)", "1")
	Await(t, "the statement is counted", func() bool { return len(l.Rows("SHOW QUERIES")) > 0 })
	asText := l.Rows("SHOW QUERIES")[0]

	console, err := pgx.Connect(t.Context(), "postgres://ops:ops@"+l.Pooler.Addr+"/fencepost")
	Must(t, err)
	defer console.Close(t.Context())
	rows, err := console.Query(t.Context(), "SHOW QUERIES")
	Must(t, err)
	asBinary, err := pgx.CollectOneRow(rows, pgx.RowToMap)
	Must(t, err)

	for _, column := range []string{"server_ms", "share_percent"} {
		number, isNumeric := asBinary[column].(pgtype.Numeric)
		if !isNumeric {
			t.Fatalf("%s has the type %T", column, asBinary[column])
		}
		digits, err := number.MarshalJSON()
		Must(t, err)
		Same(t, column, string(digits), asText[column])
	}
}
