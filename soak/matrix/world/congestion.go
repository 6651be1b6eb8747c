package world

import (
	"errors"
	"time"

	"fencepost/soak/rig/relay"
)

var (
	shortDelay = relay.Late{Min: 5 * time.Millisecond, Max: 25 * time.Millisecond}
	longDelay  = relay.Late{Min: 40 * time.Millisecond, Max: 100 * time.Millisecond}
	walDelay   = relay.Late{Min: 80 * time.Millisecond, Max: 160 * time.Millisecond}
)

// congest slows the primary's network down, so that its loss finds commits at every stage. On loopback hardly any would be under way.
func (c *course) congest() {
	c.do(c.old, DidSlow, func() error {
		if c.Name == KindCrash || c.Name == KindLate {
			// The WAL is slower than the answers, so the pooler knows transaction IDs that no standby has.
			c.old.clients.SetLate(shortDelay, shortDelay)
			c.old.peers.SetLate(longDelay, walDelay)
			return nil
		}
		// The answers are slower than the WAL, so the standbys have commits that the pooler has not heard of.
		c.old.clients.SetLate(shortDelay, longDelay)
		c.old.peers.SetLate(longDelay, relay.Late{})
		return nil
	})
	c.hold(c.timing.Congested)
}

func (s *Server) endCongestion() {
	for _, r := range s.relays {
		r.SetLate(relay.Late{}, relay.Late{})
	}
}

// loseAbruptly is lose for a crash. After congestion, it drops what the server's relays have not yet delivered.
func (c *course) loseAbruptly(what string, kill func() error) {
	if c.timing.Congested == 0 {
		c.lose(what, kill)
		return
	}
	c.lose(what, func() error {
		cutErr := c.old.cut()
		killErr := kill()
		for _, r := range c.old.relays {
			r.Reset()
		}
		c.old.heal()
		return errors.Join(cutErr, killErr)
	})
}
