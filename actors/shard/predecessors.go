package shard

import (
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/shardstate"
)

// primariesOf returns the primaries that earlier shards were serving when they passed on their records. The shards may be of this process,
// before a reload, or of the process that this one takes the port from.
func primariesOf(earlier []SharedRecord) (primaries []election.Vouched) {
	now := time.Now()
	for _, k := range earlier {
		if r := k.Record; !k.LacksPrimary && r.Primary.Value.Timeline == r.Floor.Timeline {
			primaries = append(primaries, election.Vouched{Primary: r.Primary.Value, At: shardstate.ToProcessClock(now, r.Floor.Seen)})
		}
	}
	return primaries
}
