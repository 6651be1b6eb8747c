package hasim

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/cluster"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

var withinFlag = flag.Int("within", 0, "look for each rule in so many histories of any scenario, not in its own")

// rule is one of those that keep acknowledged writes, with what switches it off: by what the actors are told, never in them.
type rule struct {
	name string
	told func(*process, any) any // what the shard's actor hears instead of a message; nil: the message
	seen func(*shard.View) bool  // changes a copy of what the lanes see; false: nothing is to be changed
	plan func(*plan)

	// The history that misses it: its scenario, its seed, and a part of what the oracle says.
	only   string
	seed   uint64
	fresh  bool
	copies bool
	holds  bool
	shows  string
}

const (
	noExpiry  = "a gap of the process's own clock is a start"
	noWaiting = "a member waits for its fleet"
	noRoll    = "who orders a switchover knows whom it does not hear"
	noBarrier = "a read sees what was acknowledged before it"
	noMemory  = "an accepted floor outlives who has seen it"

	noInheritance = "a renamed shard knows what the old one knew"
	noSharing     = "the processes of an upgrade tell each other what they know"
	noLateFile    = "a state file counts although it is read late"
)

var rules = []rule{
	{name: "a later generation that merely arrives lowers no floor", only: "promoted unseen", seed: 5, shows: "knew of the later timeline", told: func(_ *process, m any) any {
		if g, ok := m.(*cluster.Generation); ok {
			return &cluster.ForgetOrdered{Shard: g.Shard, ForgetOrdered: evidence.ForgetOrdered{Generation: g.Generation, Order: evidence.Order{byte(g.Generation)}, At: time.Now()}}
		}
		return m
	}},
	{name: noMemory, only: "promoted unseen", seed: 83, shows: "knew of the later timeline"},
	{name: noWaiting, only: "promoted unseen", seed: 3, shows: "the fleet was not heard yet"},
	{name: "the identifier is what all hosts agree on", only: "start among strangers", seed: 1, shows: "belongs to another cluster", told: observing(func(p *process, o *role.Observation) {
		if o.Verdict == role.InRecovery && time.Since(p.born) < 5*time.Second {
			o.SystemID = 0 // only writable servers have a say at first
		}
	})},
	{name: "of two promoted at once all members have the same one", only: "two promoted", seed: 9, shows: "two primaries", told: func(_ *process, m any) any {
		if o, ok := m.(*cluster.PeerObserved); ok {
			c := *o
			c.PeerObserved.Record.Seat = 0
			return &c
		}
		return m
	}},
	{name: "the loss of a monitor's connection confirms no shutdown", only: "idle sessions are ended", seed: 5, shows: "was given up", told: func(_ *process, m any) any {
		if l, ok := m.(*monitor.Lost); ok && l.Code == "57P01" {
			return &monitor.Refused{Host: l.Host, Kind: monitor.Closed, Asked: l.At, At: l.At}
		}
		return m
	}},
	{name: "the newest connection to an address is believed", only: "moved address", seed: 93, shows: "is not served", told: observing(func(_ *process, o *role.Observation) { o.Dialled = time.Time{} })},
	{name: "a silent standby is left", only: "frozen standby", seed: 50, shows: "a read took", seen: func(v *shard.View) bool {
		was := len(v.Silent) > 0 || v.Late
		v.Silent, v.Late = nil, false
		return was
	}},
	{name: "leases on an outranked primary end", only: "two promoted", seed: 38, shows: "was acknowledged although", seen: func(v *shard.View) (was bool) {
		was, v.Outranked = v.Outranked, false
		return was
	}},
	{name: "a claim about a host that is not listed counts", only: "promoted unlisted", seed: 5, shows: "knew of the later timeline", told: func(p *process, m any) any {
		if c, ok := m.(*cluster.PeerFloorClaim); ok && !p.oracle.listed(c.FloorClaim.Record.Host.String()) {
			return &cluster.Generation{Shard: c.Shard}
		}
		return m
	}},
	{name: "writes wait while a promotion is contested", only: "promoted by mistake", copies: true, shows: "while the old primary", plan: func(p *plan) {
		p.base.Election.OnPromotion = election.FollowPromotion
	}},
	{name: "a clone that has lost is not elected", only: "clone", copies: true, shows: "a copy that has lost", told: observing(func(p *process, o *role.Observation) {
		// The shard is told that the clone is a standby as long as it has a primary, which hides the conflict from it.
		if elected := p.shard.View().Elected; elected != "" && elected != string(o.Host) && o.Verdict == role.Writable && o.Timeline == p.shard.View().Floor {
			o.Verdict = role.InRecovery
		}
	})},
	{name: "a stale server stays held while the primary is away", only: "a standby is promoted behind", seed: 18, copies: true, holds: true, shows: "that it lacks the commit",
		told: observing(func(_ *process, o *role.Observation) { o.Ended = 0 })}, // no commit is seen, so none is missed
	{name: "a hold ends when the standbys have gone over", only: "the standbys go over", seed: 1, copies: true, holds: true, shows: "all standbys follow",
		told: observing(func(_ *process, o *role.Observation) { o.Receiver, o.LagKnown = 0, false })}, // no standby is seen to stream
	{name: "a read-only primary is not served while clients would wait", only: "full disk", seed: 1, shows: "it said that it cannot write", plan: func(p *plan) {
		p.base.Election.LongestClientWait = p.wait / 2
	}},
	{name: "a read-only primary is served when clients wait no longer", only: "full disk", seed: 2, shows: "has long been read-only", plan: func(p *plan) {
		p.base.Election.LongestClientWait = 0
	}},
	{name: noInheritance, only: "renamed shard", seed: 1, copies: true, shows: "knew of the later timeline"},
	{name: noSharing, only: "upgrade", seed: 68, copies: true, shows: "the other process has rejected"},
	{name: noLateFile, only: "late state file", seed: 22, copies: true, shows: "knew of the later timeline"},
	{name: noBarrier, only: "reset", seed: 1, fresh: true, shows: "a stale read"},
	{name: noRoll, only: "SWITCHOVER of a fleet in two parts", seed: 9, shows: "paused at every member"},
	{name: noExpiry, only: "frozen process", seed: 65, shows: "it stood still", plan: func(p *plan) { p.base.Election.TTL = time.Hour }},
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

// spare is how many seeds are tried behind a rule's own: a change of the product moves every history a little.
const spare = 300

// Each rule is missed: with it switched off something goes wrong that the oracle sees, in a history that is clean with it.
func TestRules(t *testing.T) {
	for i := range rules {
		rule := &rules[i]
		t.Run(rule.name, func(t *testing.T) {
			t.Parallel()
			s, tries := setup{seed: rule.seed, only: rule.only, fresh: rule.fresh, noCopies: !rule.copies, without: rule}, 1+spare
			if *withinFlag > 0 {
				s, tries = setup{seed: *firstFlag, fresh: rule.fresh, without: rule}, *withinFlag
			}
			s.resolves, s.withHolds = rule.holds, rule.holds
			s.withHandovers = slices.ContainsFunc(handoverScenarios, func(h scenario) bool { return h.name == rule.only })
			for n := range tries {
				problems := play(t, s, false).problems
				if i := slices.IndexFunc(problems, func(p string) bool { return strings.Contains(p, rule.shows) }); i >= 0 {
					t.Logf("missed after %d histories, with seed %d: %s", n+1, s.seed, problems[i])
					s.without = nil
					with := play(t, s, false)
					with.report(t)
					return
				}
				s.seed++
			}
			t.Errorf("not missed within %d histories", tries)
		})
	}
}
