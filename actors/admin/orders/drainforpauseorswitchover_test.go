package orders

import (
	"testing"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
)

// A connection to another host, or of another shard, is nobody's write on the primary. One that is being cleaned may still run a write.
func TestLeases(t *testing.T) {
	const oldPrimary, newPrimary = "10.0.0.1:5433", "10.0.0.2:5433"
	rows := []lane.Row{{}, {Spec: &lane.PoolSpec{Shard: shard.NewShard("main")}, Backends: []lane.BackendRow{
		{ID: 1, State: pool.Leased, Host: oldPrimary}, {ID: 2, State: pool.Cleaning, Host: oldPrimary}, {ID: 3, State: pool.Leased, Host: newPrimary},
		{ID: 4, State: pool.Idle, Host: oldPrimary}, {ID: 5, State: pool.Closing, Host: oldPrimary}, {ID: 6, State: pool.Dialling, Host: oldPrimary},
	}}}
	if got, _ := backendsInUseOnHost(rows, ask.ShardRef{Name: "renamed", FormerNames: []string{"main"}}, oldPrimary); len(got) != 2 {
		t.Errorf("under its former name: %d", len(got))
	}
	for _, c := range []struct {
		shard, host string
		want        int
	}{{"main", oldPrimary, 2}, {"main", newPrimary, 1}, {"other", oldPrimary, 0}} {
		if got, _ := backendsInUseOnHost(rows, ask.ShardRef{Name: c.shard}, c.host); len(got) != c.want {
			t.Errorf("%+v: %d", c, len(got))
		}
	}
}
