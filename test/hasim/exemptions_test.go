package hasim

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard/election"
)

// promise is something that Fencepost does, but for the exemptions.
type promise uint16

const (
	seesPromotions      promise = 1 << iota // a process comes to know of a promoted server
	asksAfterStandstill                     // … before it passes on a write, if it stood still
	heedsItsFleet                           // what one member knows, all act on
	leavesTheDeposed                        // nobody goes on waiting for a server that was overtaken
	refusesRivals                           // … and no write is acknowledged there
	keepsItsPrimary                         // a healthy primary stays elected
	goesOnServing                           // … and writes for it are not refused
	sparesWork                              // … and what runs on it is not cut
	letsCommitsWait                         // a commit that waits for a standby is not cancelled for a client that has left
	refusesReadOnly                         // a server that is read-only by its own settings gets no writes
	agrees                                  // members that hear each other have one primary
	refusesStrangers                        // a server gets no writes while several other hosts belong to another cluster
	electsTheFollowed                       // the server that all standbys follow is elected without an operator

	looks  = seesPromotions | asksAfterStandstill
	grants = keepsItsPrimary | goesOnServing
	trusts = grants | sparesWork
)

// incident is a promise that was not kept.
type incident struct {
	*process           // by whom
	on       *server   // that it is about
	host     string    // the address at which the process has that server
	peer     *process  // that knew better
	began    time.Time // of the request
	since    time.Time // what happened before this is no reason
	target   string    // of the client
	standby  bool      // the server was one when it answered last
	mistaken bool      // an address has moved to the server, which is not the one that was elected there
}

// exemptions are all that the oracle excuses. They are called with world.mu held.
var exemptions = []struct {
	from   promise
	limit  string // the first words of the row that tells users of it, in docs/limits.md or the limits of docs/failover.md
	covers func(incident) bool
}{
	{seesPromotions, "A standby is promoted while Fencepost cannot reach it", func(i incident) bool {
		return !i.on.answers(i.since) || !i.on.reached(i.since) || i.refused() || i.on.full.After(i.since) || i.born.After(i.since)
	}},
	{asksAfterStandstill, "A standby is promoted while Fencepost cannot reach it", func(i incident) bool {
		i.since = i.thawed
		if i.wasDown() || i.refused() {
			return true
		}
		// A member or a manager that has not noticed the promotion either may have vouched for the old primary.
		mayBeVouchedFor := i.plan.members > 1 || i.manager != nil
		hasWaited := mayBeVouchedFor || time.Since(i.thawed) >= i.plan.base.Election.UnhealthyAfter
		id := i.on.truthAt(i.thawed.Add(bound)).id
		return hasWaited && (id.Trouble != nil || id.Garbage != "" || !i.on.link.clean() || i.on.link.justBack())
	}},
	{looks | trusts, "A virtual IP address or a Kubernetes Service moves", incident.readdressed},
	{keepsItsPrimary, "A virtual IP address or a Kubernetes Service moves", func(i incident) bool {
		return i.mistaken
	}},
	{electsTheFollowed, "A member is killed, and the primary restarts at a new address", func(i incident) bool {
		return i.mayWriteElsewhere()
	}},
	{refusesStrangers, "At the first start, only a server of another cluster answers", func(i incident) bool {
		return i.oracle.hostsWereAdded()
	}},
	{looks, "You reject a promoted server with `FORGET`", func(i incident) bool {
		return i.on.withdrawn == i.on.id.Timeline
	}},
	{looks | trusts | agrees, "A DNS name moves", func(i incident) bool {
		return i.plan.named() && i.moved.After(i.since.Add(-10*time.Second))
	}},
	{looks | trusts | agrees, "You remove the primary from `hosts`", func(i incident) bool {
		return i.complete.IsZero() || i.complete.After(i.since) || i.on != nil && !i.plan.lists(i.on)
	}},
	{refusesReadOnly, "A shard's only server is read-only", func(i incident) bool {
		shortened := i.complete.IsZero() || time.Since(i.complete) < slack || len(i.plan.full) == 1 // or all its addresses have one name
		return shortened && slices.ContainsFunc(i.on.truth, func(t truth) bool {
			return t.id.ReadOnly && time.Since(t.at) >= i.plan.base.Election.UnhealthyAfter
		})
	}},
	{refusesReadOnly, "The primary stays read-only", func(i incident) bool { return i.oracle.mayServeReadOnly(i.host) }},
	{heedsItsFleet, "A member is cut off from its fleet", func(i incident) bool {
		q := i.peer
		return q.dead.Load() || q.frozen.Load() || q != i.process && (q.island != i.island || i.meeting(q).Add(contact).After(i.since))
	}},
	{leavesTheDeposed, "A standby hangs", func(i incident) bool {
		return i.standby && time.Since(i.began) < i.plan.readLimit() // it was promoted unseen
	}},
	{trusts, "A promoted server is stopped again", func(i incident) bool {
		return i.rivalled(func(t truth, _ time.Time) bool { return t.id.Timeline > i.on.id.Timeline }) && i.knew(i.on.id.Timeline) != time.Time{} ||
			i.rivalled(func(t truth, until time.Time) bool { return t.id.Timeline > i.on.id.Timeline && until.After(i.since) })
	}},
	{trusts, "Two servers are [writable on one timeline]", func(i incident) bool {
		return i.plan.base.Election.TwoWriters == election.Refuse && i.rivalled(func(t truth, until time.Time) bool {
			return t.id.Timeline == i.on.id.Timeline && !until.Before(i.began)
		})
	}},
	{trusts | seesPromotions, "A command or a timeout interrupts work", func(i incident) bool {
		return later(i.forgot, i.obeyed).After(i.since)
	}},
	{grants, "The primary refuses new connections", func(i incident) bool {
		return i.refused() && i.lockedOut.After(i.since)
	}},
	{grants, "A command or a timeout interrupts work", func(i incident) bool { return i.pausing.Load() || i.held.After(i.since) }},
	{trusts, "The cluster manager is wrong", func(i incident) bool {
		return i.manager.misleads() // see manager.bounded
	}},
	{keepsItsPrimary | sparesWork, "Two servers are [writable on one timeline]", func(i incident) bool {
		return i.manager.namesRivalOf(i.on)
	}},
	{sparesWork | letsCommitsWait, "A command or a timeout interrupts work", func(i incident) bool {
		l, took := i.plan.limits, time.Since(i.began)
		return i.ended.After(i.since) || !i.began.IsZero() && (l.Query > 0 && took >= l.Query || l.Transaction > 0 && took >= l.Transaction)
	}},
	{trusts | seesPromotions | letsCommitsWait, "Fencepost has an internal error", func(i incident) bool {
		return later(i.panicked, i.restarted).After(i.since)
	}},
}

// excused reports whether an exemption covers an incident of this process. With world.mu held.
func (w *process) excused(broken promise, i incident) bool {
	i.process = w
	for _, e := range exemptions {
		if e.from&broken != 0 && e.covers(i) {
			return true
		}
	}
	return false
}

// exempt is excused without world.mu held.
func (w *process) exempt(broken promise, i incident) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.excused(broken, i)
}

// refused reports whether the server has refused connects.
func (i incident) refused() bool {
	i.on.link.mu.Lock()
	defer i.on.link.mu.Unlock()
	return i.on.link.refuses.After(i.since)
}

// wasDown reports whether the server has been down at any time.
func (i incident) wasDown() bool {
	return !i.on.truthAt(i.since).up || slices.ContainsFunc(i.on.truth, func(t truth) bool { return t.at.After(i.since) && !t.up })
}

// readdressed reports whether the server's address leads elsewhere, or one has moved to it or from it.
func (i incident) readdressed() bool {
	return i.on.w.routes[i.on.addr] != i.on || i.on.disturbed.After(i.since)
}

// rivalled reports whether another server was ever out of recovery in a certain way, and until some time.
func (i incident) rivalled(so func(t truth, until time.Time) bool) bool {
	return slices.ContainsFunc(i.servers, func(s *server) bool {
		for n, t := range s.truth {
			until := time.Now()
			if n+1 < len(s.truth) {
				until = s.truth[n+1].at
			}
			if s != i.on && !t.id.InRecovery && so(t, until) {
				return true
			}
		}
		return false
	})
}

// What the oracle excuses, users are told.
func TestExemptionsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/failover.md")
	if err != nil {
		t.Fatal(err)
	}
	_, limits, _ := strings.Cut(string(page), "\n## Limits\n")
	serious, err := os.ReadFile("../../docs/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	limits += string(serious)
	for _, e := range exemptions {
		if !strings.Contains(limits, "\n| "+e.limit) {
			t.Errorf("docs/limits.md and the limits of docs/failover.md have no row that begins with %q", e.limit)
		}
	}
}
