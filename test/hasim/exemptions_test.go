package hasim

import (
	"bytes"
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
	logsNoErrors                            // what a cluster does is no error of Fencepost's

	looks  = seesPromotions | asksAfterStandstill
	grants = keepsItsPrimary | goesOnServing
	trusts = grants | sparesWork
)

// incident is a promise that was not kept.
type incident struct {
	*process           // by whom
	on       *server   // that it is about
	peer     *process  // that knew better
	began    time.Time // of the request
	since    time.Time // what happened before this is no reason
	target   string    // of the client
	standby  bool      // the server was one when it answered last
	mistaken bool      // an address has moved to the server, which is not the one that was elected there
	logged   []byte    // the line of the log
}

// exemptions are all that the oracle excuses, each with the sentence of docs/failover.md that tells users of it. They are called with world.mu held.
var exemptions = []struct {
	from   promise
	says   string
	covers func(incident) bool
}{
	{seesPromotions, "An old primary that is still running receives writes until Fencepost has seen the new one.", func(i incident) bool {
		return !i.on.answers(i.since) || !i.on.reached(i.since) || i.refused() || i.on.full.After(i.since) || i.born.After(i.since)
	}},
	{asksAfterStandstill, "If a promoted server gives no valid answer in that second, Fencepost misses the promotion", func(i incident) bool {
		then := i.on.truthAt(i.thawed.Add(bound))
		if !then.up { // it has crashed before it could mend its answers
			then = i.on.truthAt(i.thawed)
		}
		id := then.id
		senseless := time.Since(i.thawed) >= i.plan.base.Election.FirstWait && (id.Trouble != nil || id.Garbage != "")
		i.since = i.thawed
		return senseless || !i.on.link.clean() || i.on.link.justBack() || !i.on.truthAt(i.thawed).up || i.refused()
	}},
	{looks | trusts, "Fencepost notices such a move only when it opens a new connection", incident.readdressed},
	{keepsItsPrimary, "It then gives up the elected primary, even if the server that is now behind the address is healthy.", func(i incident) bool {
		return i.mistaken
	}},
	{refusesStrangers, "Hosts that were added later do not count, so that a blue/green switch can be prepared.", func(i incident) bool {
		return i.oracle.hostsWereAdded()
	}},
	{seesPromotions, "The promoted server's higher timeline no longer counts as a failover.", func(i incident) bool {
		return i.on.withdrawn == i.on.id.Timeline
	}},
	{looks | trusts | agrees, "Fencepost resolves names every 5 s, and before a monitor connects.", func(i incident) bool {
		return i.plan.named() && i.moved.After(i.since.Add(-10*time.Second))
	}},
	{looks | trusts | agrees, "Removing the primary from `hosts` acts like a failover with no new primary.", func(i incident) bool {
		return i.complete.IsZero() || i.complete.After(i.since) || i.on != nil && !i.plan.lists(i.on)
	}},
	{refusesReadOnly, "If a shard's only server stays read-only for `unhealthy_after`, Fencepost [sends clients to it anyway]", func(i incident) bool {
		shortened := i.complete.IsZero() || time.Since(i.complete) < slack || len(i.plan.full) == 1 // or all its addresses have one name
		return shortened && slices.ContainsFunc(i.on.truth, func(t truth) bool {
			return t.id.ReadOnly && time.Since(t.at) >= i.plan.base.Election.UnhealthyAfter
		})
	}},
	{heedsItsFleet, "A member that is cut off from its fleet knows only what it sees itself.", func(i incident) bool {
		q := i.peer
		return q.dead.Load() || q.frozen.Load() || q != i.process && (q.island != i.island || i.meeting(q).Add(contact).After(i.since))
	}},
	{leavesTheDeposed, "Fencepost closes its connections to an unresponsive standby after `unhealthy_after`", func(i incident) bool {
		return i.standby && time.Since(i.began) < i.plan.readLimit() // it was promoted unseen
	}},
	{trusts, "Fencepost remembers the highest timeline of any primary, and sends no writes to a server on a lower one.", func(i incident) bool {
		return i.rivalled(func(t truth, _ time.Time) bool { return t.id.Timeline > i.on.id.Timeline }) && i.knew(i.on.id.Timeline) != time.Time{} ||
			i.rivalled(func(t truth, until time.Time) bool { return t.id.Timeline > i.on.id.Timeline && until.After(i.since) })
	}},
	{trusts, "With `on_two_writers = \"refuse\"`, there is no primary until only one is left.", func(i incident) bool {
		return i.plan.base.Election.TwoWriters == election.Refuse && i.rivalled(func(t truth, until time.Time) bool {
			return t.id.Timeline == i.on.id.Timeline && !until.Before(i.began)
		})
	}},
	{trusts | seesPromotions, "`FORGET main` on the console makes Fencepost learn the shard's timeline and system identifier again", func(i incident) bool {
		return later(i.forgot, i.obeyed).After(i.since)
	}},
	{grants, "Once the last connection is closed, Fencepost cannot tell such a server from one that is down.", func(i incident) bool {
		return i.refused() && i.lockedOut.After(i.since)
	}},
	{grants, "Writes also wait during a `PAUSE` or a `SWITCHOVER`.", func(i incident) bool { return i.pausing.Load() || i.held.After(i.since) }},
	{trusts, "A wrong report from a cluster manager can stop writes to a healthy primary, for `source_ttl` at most.", func(i incident) bool {
		return i.manager.misleads() // see manager.bounded
	}},
	{keepsItsPrimary | sparesWork, "If the cluster manager names one of the two, that server gets the writes.", func(i incident) bool {
		return i.manager.namesRivalOf(i.on)
	}},
	{sparesWork | letsCommitsWait, "`KILL`, a shutdown of Fencepost and timeouts also interrupt work on a healthy primary.", func(i incident) bool {
		l, took := i.plan.limits, time.Since(i.began)
		return i.ended.After(i.since) || !i.began.IsZero() && (l.Query > 0 && took >= l.Query || l.Transaction > 0 && took >= l.Transaction)
	}},
	{trusts | seesPromotions | letsCommitsWait, "After an internal error, Fencepost ends the affected sessions and probes the hosts again.", func(i incident) bool {
		return later(i.panicked, i.restarted).After(i.since)
	}},
	{logsNoErrors, "After an internal error, Fencepost ends the affected sessions and probes the hosts again.", func(i incident) bool {
		return bytes.Contains(i.logged, []byte("shard: monitor ended")) // The injected panics have hit it ten times in a row.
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
	text := strings.Join(strings.Fields(string(page)), " ")
	for _, e := range exemptions {
		if !strings.Contains(text, e.says) {
			t.Errorf("docs/failover.md does not say: %s", e.says)
		}
	}
}
