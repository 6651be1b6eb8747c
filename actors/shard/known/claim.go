package known

import (
	"time"

	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// Claim is another member's sighting. Observer and Seq identify it in the gossip.
type Claim struct {
	Host       role.Host `json:"host"`
	SystemID   uint64    `json:"system_identifier,string"`
	Generation uint64    `json:"generation"`
	Timeline   uint32    `json:"timeline"`
	Seen       time.Time `json:"seen"`
	Member     string    `json:"member"`
	Observer   string    `json:"observer"`
	Seq        uint64    `json:"seq"`
}

// ClaimOf is a claim of the gossip as a Record has it.
func ClaimOf(c evidence.FloorClaim) Claim {
	r := c.Record
	return Claim{Host: role.Host(r.Host.String()), SystemID: r.Floor.SystemID, Generation: r.Floor.Generation, Timeline: r.Floor.Timeline,
		Seen: Stamp(r.At), Member: c.Member, Observer: r.Observer.String(), Seq: r.Seq}
}

// Evidence is the reverse of ClaimOf, for the shard of that name. It returns false if the gossip could not carry the claim.
func (c Claim) Evidence(shard string, now time.Time) (evidence.FloorClaim, bool) {
	observer, err := evidence.ParseBoot(c.Observer)
	floor := role.Floor{SystemID: c.SystemID, Generation: c.Generation, Timeline: c.Timeline}
	record, ok := evidence.NewClaimed(evidence.ShardOf(shard), observer, c.Seq, c.Host, floor, Past(now, c.Seen))
	return evidence.FloorClaim{Record: record, Member: c.Member, Kept: true}, ok && err == nil
}
