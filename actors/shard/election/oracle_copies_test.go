package election

import (
	"fmt"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// What the oracle knows of the rules in banrivalwriters.go, banpromotedafterforget.go and detectwrongcluster.go.

// copies checks that the machine bars only servers against which the history has something, and never elects one.
type copies struct {
	writers   map[WritableServerID]bool // every server that has answered as writable
	forgotten uint32                    // the highest floor that a FORGET has met
	withdrawn map[WritableServerID]bool // at any time
	barred    losers                    // at the last step
}

type losers []shardstate.ElectionBan

func (l losers) find(o role.Observation) *shardstate.ElectionBan {
	for i := range l {
		if l[i].WritableServerID == serverIDOf(o) {
			return &l[i]
		}
	}
	return nil
}

func newCopies() *copies {
	return &copies{writers: map[WritableServerID]bool{}, withdrawn: map[WritableServerID]bool{}}
}

func (c *copies) note(o role.Observation) {
	if o.Verdict.OutOfRecovery() {
		c.writers[serverIDOf(o)] = true
	}
}

func (c *copies) judge(barred losers, v View) error {
	c.barred = barred
	for _, loser := range barred {
		c.withdrawn[loser.WritableServerID] = c.withdrawn[loser.WritableServerID] || loser.PromotionWithdrawn
		switch {
		case loser.Host == v.Elected && loser.WritableServerID == serverIDOf(v.Evidence):
			return fmt.Errorf("%s is elected and barred", loser.Host)
		case loser.PromotionWithdrawn && loser.Timeline > c.forgotten:
			return fmt.Errorf("%v is withdrawn, and no FORGET has met its timeline", loser.WritableServerID)
		case !loser.PromotionWithdrawn && !c.hadRival(loser.WritableServerID):
			return fmt.Errorf("%v is barred, and no other host was writable on its timeline", loser.WritableServerID)
		}
	}
	return nil
}

func (c *copies) hadRival(server WritableServerID) bool {
	for other := range c.writers {
		if other.Host != server.Host && other.SystemID == server.SystemID && other.Timeline == server.Timeline {
			return true
		}
	}
	return false
}

// outnumbered reports whether two hosts have last named another cluster than the shard's, which the settings do not name.
func (o *oracle) outnumbered(v View) bool {
	others := 0
	for _, f := range o.facts {
		var last role.Observation
		for _, ob := range f.foreign {
			if !ob.Asked.Before(last.Asked) {
				last = ob
			}
		}
		if last.SystemID != 0 && last.SystemID != v.Floor.SystemID {
			others++
		}
	}
	return others > 1 && o.cfg.SystemID == 0
}
