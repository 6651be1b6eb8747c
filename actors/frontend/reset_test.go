package frontend

import (
	"testing"

	"fencepost/actors/backend"
	"fencepost/internal/request"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Almost every client has an application_name, and with it settings that a reset leads back to. Its ordinary statements must cost no
// memory for that.
func TestRedirectResetAllocatesNothing(t *testing.T) {
	l := &lease{backend: new(backend.Backend), session: new(sessionState)}
	l.backend.Conversation().Reset()
	l.session.startupSettings = state.MakeSettings([]state.Setting{{Name: applicationName, Value: "x"}})
	p := wire.AppendQuery(nil, "SELECT abalance FROM pgbench_accounts WHERE aid = 1;")
	m, _ := request.First(p)
	if n := testing.AllocsPerRun(100, func() {
		r := relayPass{lease: l, chunk: p}
		r.redirectReset(m)
		if r.hasStopped() {
			t.Error("an ordinary statement is held or changed")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
