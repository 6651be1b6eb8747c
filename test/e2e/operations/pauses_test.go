package operations

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// The pause of all databases and that of one, by PAUSE or by KILL, are independent. Clients wait until both have ended.
func TestPausesAreIndependent(t *testing.T) {
	t.Parallel()
	for commands, last := range map[string]string{
		"PAUSE; KILL transaction; RESUME":              "RESUME transaction",
		"PAUSE; KILL transaction; RESUME transaction":  "RESUME",
		"KILL; KILL transaction; RESUME":               "RESUME transaction",
		"PAUSE transaction; PAUSE; RESUME transaction": "RESUME",
		"PAUSE transaction; KILL; RESUME":              "RESUME transaction",
	} {
		t.Run(commands, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "18")
			MustLogin(t, l.Transaction()).Asks(t, "SELECT 1", "1")
			for command := range strings.SplitSeq(commands, "; ") {
				l.Command(command)
			}
			c := MustLogin(t, l.Transaction())
			Must(t, c.Send(Query("SELECT 1")))
			l.Waiting(1)
			l.Command(last)
			Must(t, c.Expect("T D[1] C[SELECT 1] Z[I]"))
		})
	}
}
