package diagnosis

import (
	"strings"
	"testing"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
)

// has checks that got contains each text, and none of those that begin with "!".
func has(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if part, absent := strings.CutPrefix(w, "!"); strings.Contains(got, part) == absent {
			t.Errorf("want %q in\n%.3000s", w, got)
		}
	}
}

func TestSlowPrimaryIsNamedBeforeTheHolders(t *testing.T) {
	t.Parallel()
	for took, isNamed := range map[time.Duration]bool{time.Millisecond: false, 400 * time.Millisecond: true} {
		var primary shard.HostRow
		primary.Host = "db1:5432"
		primary.Last.Asked = time.Now()
		primary.Last.Answered = primary.Last.Asked.Add(took)
		row := &shard.Row{Hosts: []shard.HostRow{primary}}
		row.View.Elected = "db1:5432"
		all := findings{{Shard: "main", Facts: []string{"The pool is full."}, queue: lane.PoolKey{Database: "app"}, blamesPoolSize: true}}
		all.blameSlowPrimary(&survey.Shard{Described: ask.Described{Name: "main", Row: row}})
		if first := all[0].Facts[0]; strings.HasPrefix(first, "The primary db1:5432 needed 400 ms") != isNamed {
			t.Errorf("after a probe of %v: %s", took, first)
		}
		if strings.HasSuffix(all[0].Headline, "the primary answers slowly") != isNamed {
			t.Errorf("after a probe of %v the headline is %q", took, all[0].Headline)
		}
	}
}
