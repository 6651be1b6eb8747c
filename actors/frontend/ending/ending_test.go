package ending

import (
	"testing"

	"fencepost/internal/state"
)

func TestDecide(t *testing.T) {
	idle := func(s Session) Session {
		s.IsAtBoundary, s.IsIdle, s.RunsNothing = true, true, true
		return s
	}
	reasons := []Reason{Order, Drain, Ping, Pause, ForcedPause}
	for _, c := range []struct {
		name    string
		session Session
		want    []Verdict
	}{
		{"in a transaction", Session{PinsAreUnchecked: true}, []Verdict{Stay, Stay, Stay, Stay, Stay}},
		{"waiting for a connection", Session{IsAtBoundary: true}, []Verdict{End, End, Stay, Stay, Stay}},
		{"idle", idle(Session{}), []Verdict{End, End, End, Stay, End}},
		{"new", idle(Session{IsNew: true}), []Verdict{End, End, Stay, Stay, End}},
		{"restorable", idle(Session{CanMove: true}), []Verdict{End, End, End, Move, Move}},
		{"unchecked", idle(Session{PinsAreUnchecked: true, Pins: state.Channels}), []Verdict{End, CheckPins, CheckPins, CheckPins, End}},
		{"advisory lock", idle(Session{Pins: state.Locks}), []Verdict{End, Stay, Stay, Stay, End}},
		{"held cursor", idle(Session{Pins: state.Cursors}), []Verdict{End, Stay, Stay, Stay, End}},
		{"failed check", idle(Session{Pins: state.Unknown}), []Verdict{End, Stay, Stay, Stay, End}},
		{"temporary table", idle(Session{Pins: state.Temporary}), []Verdict{End, End, Stay, Stay, End}},
		{"listener", idle(Session{Listens: true}), []Verdict{End, End, Stay, Stay, End}},
		{"listener in session mode", idle(Session{Pins: state.Channels}), []Verdict{End, End, Stay, Mute, End}},
		{"notification arrives", Session{RunsNothing: true, Pins: state.Channels}, []Verdict{Stay, Stay, Stay, Mute, End}},
		{"replication", idle(Session{Replicates: true}), []Verdict{End, End, End, Mute, End}},
		{"stream of WAL", Session{IsAtBoundary: true, Replicates: true, OnlyStreams: true}, []Verdict{End, End, Stay, Mute, Mute}},
	} {
		for i, reason := range reasons {
			if got := Decide(reason, c.session); got != c.want[i] {
				t.Errorf("%s, reason %d: verdict %d, want %d", c.name, reason, got, c.want[i])
			}
		}
	}
}
