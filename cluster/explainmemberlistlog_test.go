package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

func TestStallLeavesOneSentenceThatExpires(t *testing.T) {
	j := newJournal(zerolog.Nop())
	now := time.Unix(1e9, 0)
	j.now = func() time.Time { return now }
	lines := []string{
		"[WARN] memberlist: Refuting a suspect message (from: m2@0123456789abcdef)",
		"[WARN] memberlist: Refuting a dead message (from: m3@0123456789abcdef)",
		"[ERR] memberlist: Failed fallback TCP ping: timeout 1s: read tcp 10.0.0.1:5->10.0.0.2:7946: i/o timeout",
		"[ERR] memberlist: Failed to send ack: write: broken pipe from=10.0.0.2:5",
		"[WARN] memberlist: Was able to connect to m2 over TCP but UDP probes failed, network may be misconfigured",
	}
	for range 2 { // The second stall is counted from zero.
		for _, line := range lines {
			fmt.Fprint(j, line)
		}
		rows := j.rows()
		if len(rows) != 1 {
			t.Fatalf("%+v", rows)
		}
		if !strings.Contains(rows[0].What, "late or lost") || rows[0].Detail != "" || rows[0].Count != 5 {
			t.Errorf("%+v", rows)
		}
		now = now.Add(6 * time.Minute)
		if len(j.rows()) != 0 {
			t.Errorf("after six minutes: %+v", j.rows())
		}
	}
}

// A member that stops between its connect and its first byte leaves a stream without a label.
func TestEmptyLabelIsNoOtherFleet(t *testing.T) {
	for label, want := range map[string]string{"": "a member's timeout", "staging": "another name"} {
		got, _ := explainMemberlistLogLine(fmt.Sprintf("discarding stream with unacceptable label %q: from=10.0.0.2:5", label))
		if !strings.Contains(got, want) {
			t.Errorf("label %q: %s", label, got)
		}
	}
}

func TestLogExplainsALineOfMemberlist(t *testing.T) {
	var out strings.Builder
	newJournal(zerolog.New(&out)).noteLine([]byte("[WARN] memberlist: Refuting a suspect message (from: m1)"))
	if want := fmt.Sprintf(`"meaning":%q`, lateMessagesText); !strings.Contains(out.String(), want) {
		t.Errorf("%s lacks %s", out.String(), want)
	}
}
