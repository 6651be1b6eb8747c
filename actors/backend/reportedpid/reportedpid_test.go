package reportedpid

import (
	"testing"

	"fencepost/internal/monotime"
)

func TestAllowSignal(t *testing.T) {
	const pid, first, second, handover = 100, 1, 2, monotime.Time(50)
	passOn := func(p *Process) {
		p.EndLease()
		p.BeginLease(second, handover)
	}
	for name, test := range map[string]struct {
		history  func(*Process)
		listedAt monotime.Time
		want     bool
	}{
		"the only client that knows it holds it": {func(*Process) {}, 0, true},
		"it is idle":                             {func(p *Process) { p.EndLease() }, 0, false},
		"another client holds it":                {passOn, 0, false},
		"that client knows it too":               {func(p *Process) { passOn(p); p.NoteReport(false) }, 0, false},
		"a later session knows it":               {func(p *Process) { passOn(p); p.NoteReport(true) }, 0, true},
		"listed before the change of client":     {passOn, handover - 1, false},
		"listed after the change of client":      {passOn, handover + 1, true},
		"its connection is closed":               {func(p *Process) { passOn(p); p.Remove() }, 0, true},
	} {
		var r Registry
		test.history(r.Add(ClusterHash{}, pid, first))
		for _, id := range []uint32{pid, AnyProcess} {
			if got := r.AllowSignal(ClusterHash{}, id, test.listedAt); got != test.want {
				t.Errorf("%s: the signal for %d is allowed: %v", name, id, got)
			}
		}
		if !r.AllowSignal(ClusterHash{}, pid+1, 0) || !r.AllowSignal(ClusterHash{1}, pid, 0) {
			t.Errorf("%s: a signal for another process is refused", name)
		}
	}
}

func TestAllowedSignalEndsTheConnectionWithItsLease(t *testing.T) {
	var r Registry
	p := r.Add(ClusterHash{}, 100, 1)
	if p.EndLease() {
		t.Error("a signal is awaited before any was allowed")
	}
	p.BeginLease(1, 1)
	if !r.AllowSignal(ClusterHash{}, 100, 0) || !p.EndLease() {
		t.Error("the allowed signal is not awaited")
	}
}
