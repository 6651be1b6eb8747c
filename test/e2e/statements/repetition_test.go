package statements

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// A batch that parses one unnamed statement again and again is answered as by the server, and each run is counted.
func TestRepeatedStatementInABatch(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", `catalog_interval = "1h"`)
	direct, through, other := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(through)
	bind := func(value string) *pgproto3.Bind { return &pgproto3.Bind{Parameters: [][]byte{[]byte(value)}} }
	divide := func(values ...string) (messages []pgproto3.FrontendMessage) {
		for i, value := range values {
			messages = append(messages, Script(Parse("", "SELECT 12 / $1::int"), bind(value))...)
			if i%2 == 1 {
				messages = append(messages, Script(DescribePortal(""))...)
			}
			messages = append(messages, Script(Execute("", 0))...)
		}
		return messages
	}
	for _, batch := range [][]pgproto3.FrontendMessage{
		divide("1", "2", "3", "4"),
		divide("1", "2", "0", "4"),
		slices.Concat(divide("1", "2"), Script(Run("SELECT 'other'")), divide("3", "4")),
		slices.Concat(Script(Run("BEGIN")), divide("1", "2", "3"), Script(Run("COMMIT")), divide("4")),
	} {
		for _, request := range [][]pgproto3.FrontendMessage{Script(batch, Sync), Script(bind("6"), Execute("", 0), Sync)} {
			want, err := direct.Exchange(1, request...)
			Must(t, err)
			through.Says(t, want, request...)
			other.Does(t, "SELECT 1") // The connection loses the unnamed statement.
		}
	}
	var counts []string
	for _, row := range l.Rows("SHOW QUERIES") {
		if strings.Contains(row["query"], "/") {
			counts = append(counts, row["calls"], row["errors"])
		}
	}
	Same(t, "calls and errors", strings.Join(counts, " "), "18 1")
}
