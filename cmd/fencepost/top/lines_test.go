package top

import (
	"strings"
	"testing"
)

func TestLostCommitsAreTheFirstLine(t *testing.T) {
	t.Parallel()
	for count, want := range map[string]string{"2": "LOST COMMITS of shard main", "0": "Fencepost m1", "": "Fencepost m1"} {
		m := &model{address: "m1", shards: []row{{"name": "main", "state": "healthy", "elected": "db2", "lost_tails": count}}}
		lines := m.lines(24)
		if len(lines) != 24 || !strings.Contains(lines[0].text, want) {
			t.Errorf("lost_tails %q: %d lines, beginning with %q", count, len(lines), lines[0].text)
		}
	}
}
