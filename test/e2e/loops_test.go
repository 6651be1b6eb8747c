package e2e

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/try"
)

// Clients on four loops take turns on one server process, each with its own setting and its own statement under the same name.
func TestLoopsShareAConnection(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "event_loops = 4", "max_db_connections = 1")
	var all []*raw
	for i := range 4 {
		c := mustLogin(t, l.transaction())
		c.says(t, "C[SET] Z[I]", query(fmt.Sprintf("SET work_mem = '%dMB'", 10+i)))
		c.says(t, "1 Z[I]", parse("s", fmt.Sprintf("SELECT '%d ' || current_setting('work_mem')", i%2)), sync_)
		all = append(all, c)
	}
	for _, orders := range [][]string{nil, {"RELOAD"}, {"PAUSE", "RESUME"}, {"RECONNECT"}} {
		for _, order := range orders {
			l.command(order)
		}
		for turn := range 12 {
			i := turn % 4
			all[i].says(t, fmt.Sprintf("2 D[%d %dMB] C[SELECT 1] Z[I]", i%2, 10+i), bind("", "s"), execute("", 0), sync_)
		}
	}
	m := try.Get(l.pooler.Metrics(t.Context()))
	if moves, dials := m.Sum("fencepost_pool_server_moves_total"), m.Sum("fencepost_pool_server_dials_total"); moves < 40 || dials < 3 || dials > 6 {
		t.Errorf("%v moves, %v server logins", moves, dials)
	}
}
