package failover

import (
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// A process that was frozen while a standby was promoted beside the living primary grants no write on the old one when it goes
// on: what it knew is void, and the hosts are asked first.
func TestTimedFrozenProcess(t *testing.T) {
	l := StartFleet(t, fleet.Config{Members: 1, Alone: true, Follows: true,
		Change: Sharded(product.Section{"role_check_interval": "500ms", "evidence_ttl": "1s"})})
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	for round := range 3 {
		if round > 0 {
			Must(t, l.Mend(t.Context()))
			old, next = next, old
		}
		w := WriteAll(t, l, 8, old)[0]
		began := time.Now()
		holders := l.Write("session", 4, m.Addr)
		t.Cleanup(holders.End)
		Must(t, holders.Await(t.Context(), old.Port, began))
		Freeze(t, m)
		stopped := time.Now()
		Must(t, next.Promote(t.Context()))
		select {
		case <-t.Context().Done():
		case <-time.After(time.Until(stopped.Add(1500 * time.Millisecond))):
		}
		thawed := time.Now()
		Must(t, m.Signal(syscall.SIGCONT))
		Should(t, w.Await(t.Context(), next.Port, thawed))
		Should(t, holders.Await(t.Context(), next.Port, thawed))
		w.End()
		holders.End()
		n, last := Late(w, old, stopped)
		Same(t, "writes that the old primary acknowledged after the thaw", n, 0)
		n, _ = Late(holders, old, stopped)
		Same(t, "writes of sessions that held a connection through it", n, 0)
		t.Logf("the last of them began after %s; errors %v", last, w.Codes())
	}
}
