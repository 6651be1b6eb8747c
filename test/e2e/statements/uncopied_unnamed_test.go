package statements

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// A driver that sends Parse and Bind in two requests can run a statement of medium length for whose copy there is no room.
func TestUncopiedUnnamedStatementWaitsForItsBind(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", fmt.Sprint("max_prepared_bytes = ", MiB))
	other := MustLogin(t, l.Transaction())
	l.KnowsCatalog(other)
	other.Says(t, "1 Z[I]", Parse("half", LongSelect(1, MiB/2)), Sync)
	for _, size := range []int{200 << 10, 17 << 10} {
		c := MustLogin(t, l.Transaction())
		c.Says(t, "1 Z[I]", Parse("", "SELECT 0"), Sync) // A client's first Parse never takes the short way through the relay.
		c.Says(t, "1 Z[I]", Parse("", "SELECT 7"+strings.Repeat(" ", size)), Sync)
		Must(t, other.Send(Query("SELECT 1")))
		got, err := c.Exchange(1, Script(RunNamed(""), Sync)...)
		Check(t, fmt.Sprint(size, " bytes"), got, err, "2 D[7] C[SELECT 1] Z[I]")
		c.Terminate()
		Must(t, other.Expect("T D[1] C[SELECT 1] Z[I]"))
	}
}
