package endpolicy

import (
	"testing"

	"fencepost/internal/state"
)

func TestDecide(t *testing.T) {
	idle := func(s SessionState) SessionState {
		s.IsBetweenTransactions, s.IsIdle, s.RunsNothing = true, true, true
		return s
	}
	reasons := []Reason{AfterTransaction, Drain, LingerPing, Pause, ForcedPause}
	for _, c := range []struct {
		name    string
		session SessionState
		want    []Verdict
	}{
		{"in a transaction", SessionState{PinsAreUnchecked: true}, []Verdict{KeepSession, KeepSession, KeepSession, KeepSession, KeepSession}},
		{"waiting for a connection", SessionState{IsBetweenTransactions: true}, []Verdict{EndSession, EndSession, KeepSession, KeepSession, KeepSession}},
		{"idle", idle(SessionState{}), []Verdict{EndSession, EndSession, EndSession, KeepSession, EndSession}},
		{"new", idle(SessionState{JustConnected: true}), []Verdict{EndSession, EndSession, KeepSession, KeepSession, EndSession}},
		{"restorable", idle(SessionState{CanChangeBackend: true}), []Verdict{EndSession, EndSession, EndSession, ReleaseBackend, ReleaseBackend}},
		{"unchecked", idle(SessionState{PinsAreUnchecked: true, Pins: state.PinListen}), []Verdict{EndSession, CheckPins, CheckPins, CheckPins, EndSession}},
		{"advisory lock", idle(SessionState{Pins: state.PinAdvisoryLocks}), []Verdict{EndSession, KeepSession, KeepSession, KeepSession, EndSession}},
		{"held cursor", idle(SessionState{Pins: state.PinHeldCursors}), []Verdict{EndSession, KeepSession, KeepSession, KeepSession, EndSession}},
		{"failed check", idle(SessionState{Pins: state.PinInspectionFailed}), []Verdict{EndSession, KeepSession, KeepSession, KeepSession, EndSession}},
		{"temporary table", idle(SessionState{Pins: state.PinTempObjects}), []Verdict{EndSession, EndSession, KeepSession, KeepSession, EndSession}},
		{"listener", idle(SessionState{Listens: true}), []Verdict{EndSession, EndSession, KeepSession, KeepSession, EndSession}},
		{"listener in session mode", idle(SessionState{Pins: state.PinListen}), []Verdict{EndSession, EndSession, KeepSession, ReceiveOnly, EndSession}},
		{"notification arrives", SessionState{RunsNothing: true, Pins: state.PinListen}, []Verdict{KeepSession, KeepSession, KeepSession, ReceiveOnly, EndSession}},
		{"replication", idle(SessionState{IsReplication: true}), []Verdict{EndSession, EndSession, EndSession, ReceiveOnly, EndSession}},
		{"stream of WAL", SessionState{IsBetweenTransactions: true, IsReplication: true, OnlyStreamsWAL: true}, []Verdict{EndSession, EndSession, KeepSession, ReceiveOnly, ReceiveOnly}},
	} {
		for i, reason := range reasons {
			if got := Decide(reason, c.session); got != c.want[i] {
				t.Errorf("%s, reason %d: verdict %d, want %d", c.name, reason, got, c.want[i])
			}
		}
	}
}
