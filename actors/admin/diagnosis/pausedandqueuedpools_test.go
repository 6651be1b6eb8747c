package diagnosis

import (
	"strings"
	"testing"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
)

func TestPauseIsOneFindingForEachDatabase(t *testing.T) {
	t.Parallel()
	s := &introspect.Snapshot{Shards: make([]introspect.ShardStatus, 1)}
	s.Shards[0].Name = "main"
	for _, key := range []lane.PoolKey{{Database: "a", ServerUser: "x"}, {Database: "a", ServerUser: "y"}, {Database: "b", ServerUser: "x"}} {
		s.Pools = append(s.Pools, &introspect.PoolStatus{Key: key, Spec: &introspect.PoolSettings{Shard: "main"}, Paused: true})
	}
	if got := headlinesOf(s); strings.Count(got, "is paused") != 2 {
		t.Error(got)
	}
}
