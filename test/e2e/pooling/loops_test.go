package pooling

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// Clients on four loops take turns on one server process, each with its own setting and its own statement under the same name.
func TestLoopsShareAConnection(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "event_loops = 4", "max_db_connections = 1")
	var all []*Raw
	for i := range 4 {
		c := MustLogin(t, l.Transaction())
		c.Says(t, "C[SET] Z[I]", Query(fmt.Sprintf("SET work_mem = '%dMB'", 10+i)))
		c.Says(t, "1 Z[I]", Parse("s", fmt.Sprintf("SELECT '%d ' || current_setting('work_mem')", i%2)), Sync)
		all = append(all, c)
	}
	for _, orders := range [][]string{nil, {"RELOAD"}, {"PAUSE", "RESUME"}, {"RECONNECT"}} {
		for _, order := range orders {
			l.Command(order)
		}
		for turn := range 12 {
			i := turn % 4
			all[i].Says(t, fmt.Sprintf("2 D[%d %dMB] C[SELECT 1] Z[I]", i%2, 10+i), Bind("", "s"), Execute("", 0), Sync)
		}
	}
	m := try.Get(l.Pooler.Metrics(t.Context()))
	if moves, dials := m.Sum("fencepost_pool_server_moves_total"), m.Sum("fencepost_pool_server_dials_total"); moves < 40 || dials < 3 || dials > 6 {
		t.Errorf("%v moves, %v server logins", moves, dials)
	}
}
