package hasim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/internal/role"
)

// What the members of a fleet know together, and what a write that was acknowledged has to do with it.

// written is a transaction that a server has committed.
type written struct {
	on       *server
	timeline uint32
	sent     time.Time // by the process that the client is connected to
	// transaction is nil without resolve_commits.
	transaction *transaction
}

func (c written) String() string { return fmt.Sprintf("%s on timeline %d", c.on.addr, c.timeline) }

// lesson says when a process came to know of a timeline of our cluster.
type lesson struct {
	timeline uint32
	at       time.Time
}

// bound is how long after any living member knew better the old primary may have a write acknowledged; contact is how long
// two members that begin to hear each other may take to tell each other everything.
const (
	bound   = 500 * time.Millisecond
	contact = time.Second
)

// learn notes the floor of a view. With world.mu held.
func (w *process) learn(floor uint32) {
	if n := len(w.lessons); n == 0 || w.lessons[n-1].timeline < floor {
		w.lessons = append(w.lessons, lesson{floor, time.Now()})
	}
}

// knew is since when a process knows of a later timeline; zero: it does not. With world.mu held.
func (w *process) knew(timeline uint32) time.Time {
	for _, l := range w.lessons {
		if l.timeline > timeline {
			return l.at
		}
	}
	return time.Time{}
}

// overtaken is a server that was promoted beyond a timeline, and was neither put back nor withdrawn; nil if there is none. With world.mu held.
func (w *world) overtaken(c written) *server {
	for _, s := range w.servers {
		if s != c.on && !s.id.InRecovery && s.id.Timeline > c.timeline && !s.isWithdrawn() {
			return s
		}
	}
	return nil
}

// asleep says who was promoted while a process stood still for long, if it lets a client write on the old primary since: it was to ask
// all hosts before.
func (w *process) asleep(c written) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.overslept(c)
}

// overslept is asleep with world.mu held.
func (w *process) overslept(c written) string {
	by := w.overtaken(c)
	if by == nil || w.stood <= longest || !c.sent.After(w.thawed) || by.promoted.After(w.thawed.Add(-bound)) || w.excused(asksAfterStandstill, incident{on: by, since: time.Now()}) {
		return ""
	}
	return by.addr
}

// truthAt is what held of the server at that time. With world.mu held.
func (s *server) truthAt(at time.Time) (then truth) {
	for _, t := range s.truth {
		if !t.at.After(at) {
			then = t
		}
	}
	return then
}

// longest is the longest evidence_ttl there is.
const longest = 3 * time.Second

// deposed says why a process must have left a server by now, which another one has overtaken; "": it need not. With world.mu held.
func (w *process) deposed(c written, limit time.Duration) string {
	now, by := time.Now(), w.overtaken(c)
	if by == nil || c.on == w.foreign {
		return ""
	}
	for _, q := range w.members {
		if w.excused(heedsItsFleet, incident{peer: q, since: now.Add(-limit)}) {
			continue
		}
		// Before by was promoted, what q knew was another server's timeline, or an earlier promotion that was undone.
		if knew := q.knew(c.timeline); !knew.IsZero() && now.Sub(later(knew, by.promoted)) > limit {
			return fmt.Sprintf("%sknew of the later timeline of %s since %v", q.name, by.addr, knew.Sub(epoch))
		}
		if since := now.Add(-settled - limit); by.promoted.Before(since) && !q.excused(seesPromotions, incident{on: by, since: since}) {
			return fmt.Sprintf("%scould see the later timeline of %s since %v", q.name, by.addr, by.promoted.Sub(epoch))
		}
	}
	return ""
}

// grace is how long it may take to leave a server. A lane that is not told of a view sees it at its next tick; in a process that is
// not simulated all are told.
func (w *process) grace() time.Duration {
	if time.Since(time.Unix(0, w.lossyAt.Load())) < slack {
		return slack
	}
	return bound
}

// acknowledged: a client was told by a process that its write is done.
func (w *process) acknowledged(text, target string) {
	now, problem := time.Now(), ""
	v := w.shard.View()
	outranked := v.Elected == "" && now.Sub(v.Since) > w.grace() && !w.stands(now)
	w.mu.Lock()
	wrote := w.standingCommits(text)
	w.mu.Unlock()
	for _, c := range wrote {
		if w.isRejectedBySibling(c) {
			problem = fmt.Sprintf("%s was acknowledged by %s, which the other process has rejected", text, c)
		}
		standby := w.oracle.lastAnswer(c.on.addr).Verdict == role.InRecovery
		w.mu.Lock()
		if outranked && strings.Contains(v.Why, "commits that "+c.on.addr+" has acknowledged since") && w.routes[c.on.addr] == c.on {
			problem = text + " was acknowledged although " + v.Why
		}
		if w.ignoresLateBar(c) {
			problem = fmt.Sprintf("%s was acknowledged by %s, which the state file bars", text, c)
		}
		if by := w.overslept(c); by != "" {
			problem = fmt.Sprintf("%s was acknowledged by %s: it stood still while %s was promoted", text, c, by)
		}
		if c.on == w.promised.on && c.timeline == w.promised.timeline && c.on.id.Started == w.promisedStart && now.Before(w.paused) {
			problem = fmt.Sprintf("%s was acknowledged by %s while writes are paused at every member", text, c)
		}
		if why := w.deposed(c, w.grace()); why != "" && !w.excused(refusesRivals, incident{on: c.on, target: target, standby: standby, since: now.Add(-bound)}) {
			problem = fmt.Sprintf("%s was acknowledged by %s, and %s", text, c, why)
		}
		w.mu.Unlock()
	}
	if problem != "" {
		w.problem("target %q: %s", target, problem)
	}
}

// inherit has a process know what one before it has known for some time.
func (w *process) inherit(old *process, age time.Duration) {
	w.mu.Lock()
	for _, l := range old.lessonsOlderThan(age) {
		w.lessons = append(w.lessons, lesson{l.timeline, time.Now().Add(contact)}) // the file has to be read, and the hosts asked
	}
	w.stale.inherit(&old.stale, age)
	w.mu.Unlock()
	old.oracle.mu.Lock()
	defer old.oracle.mu.Unlock()
	maps.Copy(w.oracle.heard, old.oracle.heard)
	w.oracle.copies.inherit(&old.oracle.copies, age)
	w.oracle.chosen = old.oracle.chosen
	w.oracle.chosenAmong = old.oracle.chosenAmong
}

// lessonsOlderThan needs world.mu held.
func (w *process) lessonsOlderThan(age time.Duration) []lesson {
	return slices.DeleteFunc(slices.Clone(w.lessons), func(l lesson) bool { return time.Since(l.at) <= age })
}

// stands reports whether a process does not run, or has begun to a moment ago.
func (w *process) stands(now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dead.Load() || w.frozen.Load() || now.Sub(w.thawed) < slack
}
