package shardstate

import (
	"time"

	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// FloorClaim is another member's report that it saw a host as a primary on a timeline. Observer and Seq identify the claim in the gossip.
type FloorClaim struct {
	Host       role.Host `json:"host"`
	SystemID   uint64    `json:"system_identifier,string"`
	Generation uint64    `json:"generation"`
	Timeline   uint32    `json:"timeline"`
	SeenAt     time.Time `json:"seen"`
	Member     string    `json:"member"`
	Observer   string    `json:"observer"`
	Seq        uint64    `json:"seq"`
}

// FloorClaimFromGossip converts a claim from the gossip to the form in which a Record stores it.
func FloorClaimFromGossip(c evidence.FloorClaim) FloorClaim {
	r := c.Record
	return FloorClaim{Host: role.Host(r.Host.String()), SystemID: r.Floor.SystemID, Generation: r.Floor.Generation, Timeline: r.Floor.Timeline,
		SeenAt: WallTime(r.At), Member: c.Member, Observer: r.Observer.String(), Seq: r.Seq}
}

// ToGossip is the reverse of FloorClaimFromGossip, for the shard of that name. It returns false if a stored field is not valid for a gossip
// message.
func (c FloorClaim) ToGossip(shard string, now time.Time) (evidence.FloorClaim, bool) {
	observer, err := evidence.ParseBoot(c.Observer)
	floor := role.Floor{SystemID: c.SystemID, Generation: c.Generation, Timeline: c.Timeline}
	record, ok := evidence.NewClaimed(evidence.ShardOf(shard), observer, c.Seq, c.Host, floor, ToProcessClock(now, c.SeenAt))
	return evidence.FloorClaim{Record: record, Member: c.Member, Kept: true}, ok && err == nil
}
