package frontend

import (
	"testing"

	"fencepost/actors/backend"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Almost every client has an application_name, and with it settings that a reset leads back to: its ordinary statements cost no memory for that.
func TestHomewardAllocatesNothing(t *testing.T) {
	f := &Frontend{backend: new(backend.Backend)}
	f.backend.Tracker.Reset()
	f.own.home = state.MakeSettings([]state.Setting{{Name: applicationName, Value: "x"}})
	p := wire.AppendQuery(nil, "SELECT abalance FROM pgbench_accounts WHERE aid = 1;")
	if n := testing.AllocsPerRun(100, func() {
		if ed := (edit{own: &f.own, b: f.backend}); ed.homeward(p, nil) != nil || ed.wait {
			t.Error("an ordinary statement is held or changed")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
