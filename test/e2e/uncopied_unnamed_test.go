package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// A driver that sends Parse and Bind in two requests can run a statement of medium length for whose copy there is no room.
func TestUncopiedUnnamedStatementWaitsForItsBind(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", "default_pool_size = 1", fmt.Sprint("max_prepared_bytes = ", mib))
	other := mustLogin(t, l.transaction())
	l.knowsCatalog(other)
	other.says(t, "1 Z[I]", parse("half", longSelect(1, mib/2)), sync_)
	for _, size := range []int{200 << 10, 17 << 10} {
		c := mustLogin(t, l.transaction())
		c.says(t, "1 Z[I]", parse("", "SELECT 0"), sync_) // A client's first Parse never takes the short way through the relay.
		c.says(t, "1 Z[I]", parse("", "SELECT 7"+strings.Repeat(" ", size)), sync_)
		must(t, other.send(query("SELECT 1")))
		got, err := c.exchange(1, script(runNamed(""), sync_)...)
		check(t, fmt.Sprint(size, " bytes"), got, err, "2 D[7] C[SELECT 1] Z[I]")
		c.close()
		must(t, other.expect("T D[1] C[SELECT 1] Z[I]"))
	}
}
