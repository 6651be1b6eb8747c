package diagnosis

import (
	"slices"
	"time"

	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/cluster"
)

// This file compares the load of a member that has run out of room with that of the others.

const (
	// A member is overloaded if it has at least leastOverload clients, and overloadFactor times the average of the others.
	leastOverload  = 20
	overloadFactor = 4
	// ordinaryHold is the longest use of a server connection that a larger share of the pools would make up for.
	ordinaryHold = 3 * time.Second
)

// isOrdinaryLoad reports whether connections change hands, and no application crowds out the others.
func (c *Crowd) isOrdinaryLoad() bool {
	if c.cause != slow && c.cause != lengthy {
		return c.cause == tooSmall && c.limit == ""
	}
	main, _ := c.mainApplication()
	hasVictims := main != "" && slices.ContainsFunc(c.waiters, func(w frontend.WaiterRow) bool { return w.Application != main })
	return c.culprits[0].Held < ordinaryHold && !hasVictims
}

// compareLoad runs after blameSettings, because a stricter limit is the likelier cause.
func (all *findings) compareLoad(s *survey.Survey, others []member) {
	own, total, members := countClients(s.Fleet)
	isOverloaded := members > 1 && own >= leastOverload && own*(members-1) >= overloadFactor*(total-own)
	if !isOverloaded {
		return
	}
	const spread = "Check why the other members get so few clients: the load balancer's weights, health checks and stickiness, " +
		"or the hosts in the clients' connection strings. Then have the application renew its connections gradually."
	for _, f := range *all {
		if !f.lacksRoom || slices.ContainsFunc(others, func(m member) bool { return m.has(f) }) {
			continue
		}
		f.fact("This member has %d of the fleet's %d clients.", own, total)
		if !f.isOrdinaryLoad || f.difference != "" {
			f.step(spread)
			continue
		}
		f.Headline = "This member gets far more clients than the others. " + f.Headline
		f.Steps = slices.Insert(f.Steps, 0, spread)
	}
}

// countClients counts at the members that take clients. d is nil without a fleet.
func countClients(d *cluster.Description) (own, total, members int) {
	if d == nil {
		return 0, 0, 0
	}
	for i := range d.Members {
		m := &d.Members[i]
		if m.State != cluster.Alive || m.Draining {
			continue
		}
		members++
		total += int(m.Clients)
		if m.Self {
			own = int(m.Clients)
		}
	}
	return own, total, members
}
