package operations

import (
	"testing"

	. "fencepost/test/e2e"
)

// Another pool's idle connections have the places that the check for locks needs.
func TestLockCheckAtAFullServer(t *testing.T) {
	t.Parallel()
	l := newLockLab(t, BareLab(t).Node, Settings{})
	l.Whole(l.Session(), 2)
	l.lockRow(l.Direct())
	l.crowd()
	l.Eventually(3, "wait_event_type = 'Lock'")
	l.SQL("ALTER DATABASE " + l.DB + " CONNECTION LIMIT 6")
	l.says("SHOW EXPLANATIONS", blockingShape)
}
