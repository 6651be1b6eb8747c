package operations

import (
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

func lacks(t *testing.T, what, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if strings.Contains(text, word) {
			t.Errorf("%s has %q:\n%s", what, word, text)
		}
	}
}

func startsCalmly(t *testing.T, f *product.Fencepost) {
	t.Helper()
	Await(t, "the log has the primary", func() bool { return len(f.Lines(time.Time{}, "shard: state", `"state":"healthy"`)) > 0 })
	var log string
	for _, line := range f.Lines(time.Time{}, `"shard: `) {
		log += line.Text + "\n"
	}
	Mentions(t, "the log", log, `"event":"shard: view","message":"looking for the primary of main`, "primary of main is now ")
	lacks(t, "the log", log, "no primary", "without one", "unhealthy")
}

func TestHealthyStart(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	startsCalmly(t, g.Pooler.Fencepost)
	var explained string
	Await(t, "explain finds nothing to do", func() bool {
		explained, _ = runProgram("explain", g.Pooler.File)
		return strings.Contains(explained, "Nothing.")
	})
	Mentions(t, "explain", explained, g.Node.Addr()+" is the primary", g.Nodes[1].Addr()+" is a standby")
	lacks(t, "explain", explained, "epoch", "floor", "doubt", "evidence", "elected", "system identifier", "timeline")
	if lines := strings.Count(strings.ReplaceAll(explained, "\n\n", "\n"), "\n"); lines > 8 {
		t.Errorf("explain has %d lines:\n%s", lines, explained)
	}
}

func TestHealthyStartOfAFleet(t *testing.T) {
	t.Parallel()
	for _, m := range StartFleet(t, fleet.Config{Members: 2}).Members {
		startsCalmly(t, m.Fencepost)
	}
}
