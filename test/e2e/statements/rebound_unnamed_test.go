package statements

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// An unnamed statement whose text is not kept can be executed again and again, also if it changes the session.
func TestUncopiedUnnamedStatementIsBoundAgain(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 2", fmt.Sprint("max_prepared_bytes = ", MiB))
	other := MustLogin(t, l.Transaction())
	l.KnowsCatalog(other)
	other.Says(t, "1 Z[I]", Parse("half", LongSelect(1, MiB/2)), Sync)
	for _, sql := range []string{"SELECT 77", "SELECT left(set_config('work_mem', '77', false), 2)"} {
		for _, size := range []int{17 << 10, 2 * MiB} {
			c := MustLogin(t, l.Transaction())
			c.Says(t, "1 Z[I]", Parse("", "SELECT 0"), Sync) // A client's first Parse never takes the short way through the relay.
			c.Says(t, "1 2 D[77] C[SELECT 1] Z[I]", Script(Run(sql+strings.Repeat(" ", size)), Sync)...)
			for range 2 {
				other.Asks(t, "SHOW work_mem", "4MB")
				got, err := c.Exchange(1, Script(RunNamed(""), Sync)...)
				Check(t, fmt.Sprint(sql, ", ", size, " bytes"), got, err, "2 D[77] C[SELECT 1] Z[I]")
			}
			c.Does(t, "SELECT 1")
			Await(t, "a Query has ended the hold", func() bool { return len(l.Rows("SHOW HOLDERS")) == 0 })
		}
	}
}
