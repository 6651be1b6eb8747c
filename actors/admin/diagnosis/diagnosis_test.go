package diagnosis

import (
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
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

func shardsOf(row *shard.Row) []introspect.ShardStatus {
	row.Name = "main"
	return []introspect.ShardStatus{{ShardReply: ask.ShardReply{Name: row.Name, Row: row}}}
}

// foundBy runs one rule alone.
func foundBy(s *introspect.Snapshot, k ruleName) findings {
	return runRules(s, nil, slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return r.name != k }))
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
		held := introspect.ConnectionHolder{HolderRow: frontend.HolderRow{Pool: app}}
		full := &introspect.PoolStatus{Key: app, Spec: &introspect.PoolSettings{Shard: "main"}, Stall: introspect.PoolQueueStatus{Clients: 1, Longest: time.Minute}}
		all := foundBy(&introspect.Snapshot{Shards: shardsOf(row), Pools: []*introspect.PoolStatus{full}, Holders: []introspect.ConnectionHolder{held}}, "full pool")
		if first := all[0].Facts[0]; strings.HasPrefix(first, "The primary db1:5432 needed 400 ms") != isNamed {
			t.Errorf("after a probe of %v: %s", took, first)
		}
		if strings.HasSuffix(all[0].Headline, "the primary answers slowly") != isNamed {
			t.Errorf("after a probe of %v the headline is %q", took, all[0].Headline)
		}
	}
}
