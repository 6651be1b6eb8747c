package election

import (
	"fmt"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// What the oracle knows of the rules in losers.go, withdrawal.go and standing.go.

// copies checks that the machine bars only servers against which the history has something, and never elects one.
type copies struct {
	writers   map[Copy]bool // every server that has answered as writable
	forgotten uint32        // the highest floor that a FORGET has met
	withdrawn map[Copy]bool // at any time
	barred    losers        // at the last step
}

type losers []known.Bar

func (l losers) find(o role.Observation) *known.Bar {
	for i := range l {
		if l[i].Copy == copyOf(o) {
			return &l[i]
		}
	}
	return nil
}

func newCopies() *copies { return &copies{writers: map[Copy]bool{}, withdrawn: map[Copy]bool{}} }

func (c *copies) note(o role.Observation) {
	if o.Verdict.OutOfRecovery() {
		c.writers[copyOf(o)] = true
	}
}

func (c *copies) judge(barred losers, v View) error {
	c.barred = barred
	for _, loser := range barred {
		c.withdrawn[loser.Copy] = c.withdrawn[loser.Copy] || loser.Withdrawn
		switch {
		case loser.Host == v.Elected && loser.Copy == copyOf(v.Evidence):
			return fmt.Errorf("%s is elected and barred", loser.Host)
		case loser.Withdrawn && loser.Timeline > c.forgotten:
			return fmt.Errorf("%v is withdrawn, and no FORGET has met its timeline", loser.Copy)
		case !loser.Withdrawn && !c.hadRival(loser.Copy):
			return fmt.Errorf("%v is barred, and no other host was writable on its timeline", loser.Copy)
		}
	}
	return nil
}

func (c *copies) hadRival(server Copy) bool {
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
