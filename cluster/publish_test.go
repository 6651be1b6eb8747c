package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// TestForgetDespiteAFlood: generations of any number of shards that nobody has leave room for those of the shards there are.
func TestForgetDespiteAFlood(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(29), 3, nil)
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
		for i := range 2 * evidence.DefaultLimits.Shards {
			r, _ := evidence.NewGeneration(evidence.ShardOf(fmt.Sprint("nobody's ", i)), 1)
			proxies[0].send(&received{evidence.Append(append([]byte{evidenceMessage}, evidence.Header()...), time.Now(), r), time.Now()})
			if i%1000 == 0 {
				synctest.Wait()
			}
		}
		time.Sleep(20 * time.Second) // a push/pull tells all
		proxies[1].send(forgetNow("main", 1))
		time.Sleep(time.Second)
		for _, p := range []*proxy{proxies[0], proxies[2]} {
			if !has(p.shard, func(f *ForgetOrdered) bool { return f.ForgetOrdered.Generation == 1 }) {
				t.Errorf("%s does not hear of it", p.cfg.Member)
			}
		}
		closeAll(proxies)
	})
}

// A member can hear of a new generation before the FORGET that began it, and claims its floor again in that generation. The order then
// voids the claim, which other members are still passing on.
func TestOwnClaimComesBackAfterForget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(30), 3, nil)
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
		claimant := proxies[0]
		claimant.send(&PublishFloorClaim{Shard: "main", Host: "10.0.0.1:5432", Floor: role.Floor{SystemID: 7, Generation: 1, Timeline: 2}, At: time.Now()})
		proxies[1].send(forgetNow("main", 1))
		time.Sleep(time.Minute)
		if problem, ok := claimant.problem("another process sent host checks under this member's name"); ok {
			t.Errorf("a false alarm: %v", problem)
		}
		closeAll(proxies)
	})
}

// A shard gets its earlier name back, and passes on the claim that it has kept under the other name.
func TestOwnClaimComesBackAfterARename(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(30), 2, nil)
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
		claimant, floor := proxies[0], role.Floor{SystemID: 7, Timeline: 2}
		for _, name := range []string{"main", "other"} {
			claimant.send(&PublishFloorClaim{Shard: name, Host: "10.0.0.1:5432", Floor: floor, At: time.Now()})
		}
		kept, _ := evidence.NewClaimed(evidence.ShardOf("main"), claimant.cfg.Boot, 2, "10.0.0.1:5432", floor, time.Now())
		renamed := proxies[1].system.Root.Spawn(actor.PropsFromFunc(func(actor.Context) {}))
		proxies[1].send(&Subscribe{Shard: "main", To: renamed, Claims: []evidence.Record{kept}})
		time.Sleep(time.Minute)
		if problem, ok := claimant.problem("another process sent host checks under this member's name"); ok {
			t.Errorf("a false alarm: %v", problem)
		}
		closeAll(proxies)
	})
}

// A claim from before a FORGET is void, so the same claim with a later sighting is news.
func TestClaimIsRepeatedWithALaterSighting(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, _ *memnet, proxies []*proxy) {
		for range 2 {
			seen := time.Now()
			proxies[0].send(&PublishFloorClaim{Shard: "main", Host: "10.0.0.1:5432", Floor: role.Floor{SystemID: 7, Timeline: 2}, At: seen})
			time.Sleep(5 * time.Second)
			if !has(proxies[1].shard, func(c *PeerFloorClaim) bool { return seen.Sub(c.FloorClaim.Record.At) < time.Second }) {
				t.Errorf("the sighting of %s has not arrived", seen)
			}
		}
	})
}
