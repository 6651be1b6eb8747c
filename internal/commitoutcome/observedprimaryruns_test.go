package commitoutcome

import (
	"testing"
	"time"

	"fencepost/internal/role"
)

// A second server on the timeline is taken for the restarted primary only if it has not run beside that one.
func TestRivalBehindThePrimarysAddress(t *testing.T) {
	answer := func(host role.Host, started, second int64) role.Observation {
		at := time.Unix(second, 0)
		return role.Observation{Host: host, Verdict: role.Writable, SystemID: 7, Timeline: 2, Started: time.Unix(started, 0), Asked: at, Answered: at}
	}
	for _, ranBeside := range []bool{false, true} {
		var w FailoverHistory
		if ranBeside {
			w.RecordProbe(answer("b", 2, 10), false)
		}
		lost, present := answer("a", 1, 11), answer("a", 2, 12)
		w.RecordProbe(lost, false)
		w.RecordProbe(present, false)
		if got := w.EvidenceFor(primaryRunOf(present), primaryRunOf(lost), lost.Asked).IsSameHost; got == ranBeside {
			t.Errorf("ran beside the primary: %t, taken for it: %t", ranBeside, got)
		}
	}
}
