package hasim

import (
	"flag"
	"testing"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/cluster/evidence"
	"fencepost/role"
)

var withinFlag = flag.Int("within", 0, "switch each rule off in turn: it is to be missed within so many histories")

// rule is one of those that keep acknowledged writes, with what switches it off: by what the actors are told, never in them.
type rule struct {
	name string
	told func(*process, any) any // what the shard's actor hears instead of a message; nil: the message
	seen func(*shard.View) bool  // changes a copy of what the lanes see; false: nothing is to be changed
	plan func(*plan)
}

const (
	noExpiry  = "a gap of the process's own clock is a start"
	noWaiting = "a member waits for its fleet"
	noRoll    = "who orders a switchover knows whom it does not hear"
	noMemory  = "an accepted floor outlives who has seen it"
)

var rules = []rule{
	{name: "a later generation that merely arrives lowers no floor", told: func(_ *process, m any) any {
		if g, ok := m.(*cluster.Generation); ok {
			return &cluster.ForgetOrdered{Shard: g.Shard, ForgetOrdered: evidence.ForgetOrdered{Generation: g.Generation, Order: evidence.Order{byte(g.Generation)}, At: time.Now()}}
		}
		return m
	}},
	{name: noMemory},
	{name: noWaiting},
	{name: "the identifier is what all hosts agree on", told: observing(func(p *process, o *role.Observation) {
		if o.Verdict == role.InRecovery && time.Since(p.born) < 5*time.Second {
			o.SystemID = 0 // only writable servers have a say at first
		}
	})},
	{name: "of two promoted at once all members have the same one", told: func(_ *process, m any) any {
		if o, ok := m.(*cluster.PeerObserved); ok {
			c := *o
			c.PeerObserved.Record.Seat = 0
			return &c
		}
		return m
	}},
	{name: "the loss of a monitor's connection confirms no shutdown", told: func(_ *process, m any) any {
		if l, ok := m.(*monitor.Lost); ok && l.Code == "57P01" {
			return &monitor.Refused{Host: l.Host, Kind: monitor.Closed, Asked: l.At, At: l.At}
		}
		return m
	}},
	{name: "the newest connection to an address is believed", told: observing(func(_ *process, o *role.Observation) { o.Dialled = time.Time{} })},
	{name: "a silent standby is left", seen: func(v *shard.View) bool {
		was := len(v.Silent) > 0 || v.Late
		v.Silent, v.Late = nil, false
		return was
	}},
	{name: "leases on an outranked primary end", seen: func(v *shard.View) (was bool) {
		was, v.Outranked = v.Outranked, false
		return was
	}},
	{name: noRoll},
	{name: noExpiry, plan: func(p *plan) { p.base.Election.TTL = time.Hour }},
}

// observing changes what the shard's actor is told of hosts.
func observing(change func(*process, *role.Observation)) func(*process, any) any {
	return func(p *process, message any) any {
		switch m := message.(type) {
		case *monitor.Observed:
			c := *m
			change(p, &c.Observation)
			return &c
		case *shard.Observed:
			c := *m
			change(p, &c.Observation)
			return &c
		case *shard.Connected:
			if m.Observation != nil {
				c, o := *m, *m.Observation
				change(p, &o)
				c.Observation = &o
				return &c
			}
		}
		return message
	}
}

// off reports whether a rule is switched off.
func (w *world) off(name string) bool { return w.without != nil && w.without.name == name }

// Each rule is missed: with it switched off something goes wrong that the oracle sees.
func TestRules(t *testing.T) {
	for i := range rules {
		t.Run(rules[i].name, func(t *testing.T) {
			t.Parallel()
			for n := range *withinFlag {
				if r := play(t, setup{seed: *firstFlag + uint64(n), without: &rules[i]}, false); len(r.problems) > 0 {
					t.Logf("missed after %d histories: %s", n+1, r.problems[0])
					return
				}
			}
			if *withinFlag > 0 {
				t.Errorf("not missed within %d histories", *withinFlag)
			}
		})
	}
}
