package hasim

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// The scenarios in which a copy of the primary takes writes by mistake, and what the oracle demands in them.

var copyScenarios = []scenario{
	{"promoted by mistake", (*process).promoteByMistake},
	{"promoted by mistake", (*process).promoteByMistake},
	{"clone", (*process).startClone},
	{"clone", (*process).startClone},
	{"a withdrawn copy boots", (*process).bootWithdrawnCopy},
	{"ACCEPT", (*process).acceptPromoted},
}

// promoteByMistake promotes a standby beside the healthy primary. The operator then keeps the primary, with the copy still running or not.
func (w *process) promoteByMistake() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) == 0 {
		return
	}
	copied := list[0]
	copied.promote(false)
	noticed := time.Second + w.upTo(4*time.Second)
	w.perhapsRestart(noticed)
	if w.rand.IntN(2) == 0 {
		w.in(noticed, func() { copied.crash(false) })
	}
	w.in(noticed+w.upTo(time.Second), func() { w.members[w.place].forget() })
	w.in(noticed+2*time.Second+w.upTo(3*time.Second), func() { copied.start(w.upTo(time.Second), true, primary.timeline()) })
	w.last(noticed + 2*time.Second)
}

// startClone starts a base backup without standby.signal at a standby's address. Later the primary restarts.
func (w *process) startClone() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) == 0 {
		return
	}
	clone, timeline := list[0], primary.timeline()
	clone.start(w.upTo(500*time.Millisecond), true, timeline)
	clone.change(func() { clone.id.InRecovery = false })
	w.restartBesideCopy(primary, clone, 2*time.Second+w.upTo(2*time.Second))
}

// bootWithdrawnCopy promotes a standby, stops it, runs FORGET and lets it boot again as it is. Later the primary restarts.
func (w *process) bootWithdrawnCopy() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) == 0 {
		return
	}
	copied := list[0]
	copied.promote(false)
	w.in(time.Second, func() { copied.crash(false) })
	w.in(1500*time.Millisecond, func() { w.members[w.place].forget() })
	w.in(3*time.Second, func() { copied.start(w.upTo(500*time.Millisecond), false, 0) })
	w.restartBesideCopy(primary, copied, 4*time.Second+w.upTo(2*time.Second))
}

// restartBesideCopy takes the primary away for a while, some time from now, and makes the copy a standby after that.
func (w *process) restartBesideCopy(primary, copied *server, after time.Duration) {
	back := after + w.upTo(3*time.Second)
	w.in(after, primary.shutdown)
	w.perhapsRestart(back)
	w.in(back, func() { primary.start(w.upTo(500*time.Millisecond), false, 0) })
	w.in(back+time.Second+w.upTo(2*time.Second), func() { copied.start(w.upTo(time.Second), true, primary.timeline()) })
	w.last(back + time.Second)
}

// perhapsRestart restarts this member within a time, in one history of three.
func (w *process) perhapsRestart(within time.Duration) {
	if w.rand.IntN(3) == 0 {
		w.in(w.upTo(within), func() { w.members[w.place].restart() })
	}
}

// acceptPromoted promotes a standby beside the living primary on purpose, and says so.
func (w *process) acceptPromoted() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) == 0 {
		return
	}
	list[0].promote(false)
	after := 500*time.Millisecond + w.upTo(2*time.Second)
	w.in(after, func() { w.members[w.place].accept(list[0]) })
	w.rejoin(primary, after+time.Second+w.upTo(2*time.Second))
	w.last(after + time.Second)
}

// accept is ACCEPT at this member alone, so the others have to follow it by themselves.
func (w *process) accept(s *server) {
	w.trace("event", "ACCEPT %s", s)
	w.mark(&s.accepted, 0)
	if there := w.at(s.addr); there != nil { // The command names an address, which may lead to another server by now.
		w.mark(&there.accepted, 0)
	}
	host := s.addr
	if s == w.heir {
		host = w.lost.addr // It is listed under the address that it has taken over.
	}
	w.system.Root.Send(w.shardPID, &shard.Accept{Host: host, Reply: make(chan shard.Accepted, 1)})
}

// copies is what a process has been shown about servers that must not get the writes. It is guarded by oracle.mu.
type copies struct {
	// primary is the last primary that the process has elected, as it answered then. Asked is zero if there was none.
	primary role.Observation
	// recalled is the floor of the state file, which stands for that primary until the first election or FORGET.
	recalled uint32
	// beside holds since when an address has answered as writable on that primary's timeline.
	beside map[string]role.Observation
	// lost holds the answers of servers that have lost against the primary or were withdrawn, with Answered as the time of that.
	lost map[string]role.Observation
	// forgotten are the servers that were on the floor at the last FORGET.
	forgotten []role.Observation
	// standbyRuns are the start times of the servers that have answered as standbys.
	standbyRuns map[int64]bool
}

func newCopies() copies {
	return copies{beside: map[string]role.Observation{}, lost: map[string]role.Observation{}, standbyRuns: map[int64]bool{}}
}

// observe notes an answer. A server has lost once the primary has answered after it, and it after the primary.
func (c *copies) observe(m role.Observation, v *shard.View) {
	host := string(m.Host)
	if m.Verdict != role.Writable || m.SystemID != ourCluster || m.SameServer(c.primary) && host != v.Elected {
		delete(c.beside, host)
	}
	switch {
	case m.Verdict == role.InRecovery:
		c.standbyRuns[m.Started.UnixMicro()] = true
		delete(c.lost, host)
		c.forgotten = slices.DeleteFunc(c.forgotten, func(o role.Observation) bool { return o.Host == m.Host })
	case m.Verdict != role.Writable || m.SystemID != ourCluster || v.Elected == "":
	case host == v.Elected:
		// The primary's address may lead to a copy by now. That server then has the writes, under any of its addresses.
		maps.DeleteFunc(c.lost, func(_ string, lost role.Observation) bool { return lost.SameServer(m) })
		for other, first := range c.beside {
			if m.Asked.After(first.Answered) && first.Asked.After(v.Since) && m.SameServer(c.primary) {
				first.Answered = time.Now()
				c.lost[other] = first
				delete(c.beside, other)
			}
		}
	case m.Timeline == v.Floor && !m.SameServer(c.primary) && c.beside[host].Asked.IsZero() && c.lost[host].Timeline != m.Timeline:
		c.beside[host] = m
	}
}

// noteMovedAddress notes a writer to which the primary's address has been moved. Whoever has done that has chosen it, for every
// process. With oracle.mu held.
func (o *oracle) noteMovedAddress(m role.Observation, v *shard.View) {
	if string(m.Host) != v.Elected || m.Verdict != role.Writable {
		return
	}
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	if s := o.w.answerer(m); s != nil && s != o.w.answerer(o.copies.primary) && !s.disturbed.IsZero() {
		s.accepted = time.Now()
	}
}

// inherit takes over what an earlier process has known for some time.
func (c *copies) inherit(old *copies, age time.Duration) {
	if time.Since(old.primary.Answered) > age {
		c.primary = old.primary
	}
	for host, o := range old.lost {
		if time.Since(o.Answered) > age {
			c.lost[host] = o
		}
	}
}

// forgetting notes a FORGET before the shard's actor obeys it. It may withdraw the servers on the floor. While nobody is elected it may
// also withdraw those that were promoted since the last primary was. With oracle.mu held.
func (o *oracle) forgetting(floor uint32) {
	lowest := floor
	if served := cmp.Or(o.copies.primary.Timeline, o.copies.recalled); served != 0 && o.last.Elected == "" {
		lowest = min(lowest, served+1)
	}
	o.copies.primary = role.Observation{}
	o.copies.recalled = 0
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	o.w.forgetStaleness()
	for _, s := range o.w.servers {
		mayBeMeant := s.id.Timeline >= max(lowest, 2) && s.id.Timeline <= floor
		if !s.id.InRecovery && mayBeMeant {
			s.withdrawn = s.id.Timeline
		}
	}
	for _, last := range o.shown {
		isOnFloor := last.SystemID == ourCluster && last.Timeline == floor
		if last.Verdict == role.Writable && isOnFloor && o.w.fleet == nil {
			o.copies.forgotten = append(o.copies.forgotten, last)
		}
	}
}

// isWithdrawn reports whether FORGET has met the server's present promotion, and no member has it as its primary. With world.mu held.
func (s *server) isWithdrawn() bool {
	elected := slices.ContainsFunc(s.w.members, func(p *process) bool { return s.w.routes[p.shard.View().Elected] == s })
	return !s.id.InRecovery && s.withdrawn == s.id.Timeline && !elected
}

// noteLookalike counts a server as withdrawn that nothing tells from a restart of a withdrawn one: it has that one's address and
// timeline, and the process has never seen it as a standby. With oracle.mu held.
func (o *oracle) noteLookalike(m role.Observation) {
	if !m.Verdict.OutOfRecovery() || o.copies.standbyRuns[m.Started.UnixMicro()] {
		return
	}
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	isWithdrawnThere := func(s *server) bool { return s.addr == string(m.Host) && s.withdrawn == m.Timeline }
	if s := o.w.answerer(m); s != nil && slices.ContainsFunc(o.w.servers, isWithdrawnThere) {
		s.withdrawn = m.Timeline
	}
}

// showsWithdrawn reports whether an answer may be that of a withdrawn server, which raises no floor.
func (w *world) showsWithdrawn(m role.Observation) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return m.Verdict.OutOfRecovery() && slices.ContainsFunc(w.servers, func(s *server) bool {
		return s.withdrawn == m.Timeline && s.truthAt(m.Asked).boots == m.Started.UnixMicro()
	})
}

// elects judges a view that has another primary than the one before. With oracle.mu held.
func (o *oracle) elects(v *shard.View) {
	c, answer := &o.copies, o.shown[v.Elected]
	c.recalled = 0
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	s := o.w.answerer(answer)
	if s == nil || answer.SystemID != ourCluster || answer.Timeline != v.Floor {
		c.primary = role.Observation{}
		return
	}
	if lost := c.lost[v.Elected]; lost.Timeline == answer.Timeline && !o.w.somebodySaidSo(s, lost.Answered) && !o.w.nowFollows(c.primary, s) {
		o.w.problem("%s is elected, a copy that has lost since %v: %s", v.Elected, lost.Answered.Sub(epoch), v.Why)
	}
	o.w.electsStale(s, v)
	if old := o.w.answerer(c.primary); old != nil && o.w.plan.holds && o.w.followsMistake(old, c.primary, s) {
		o.w.problem("%s is elected while the old primary %s takes writes: %s", v.Elected, old.addr, v.Why)
	}
	for _, promoted := range c.forgotten {
		if promoted.Timeline > answer.Timeline {
			promoted.Answered = time.Now()
			c.lost[string(promoted.Host)] = promoted
		}
	}
	delete(c.lost, v.Elected)
	clear(c.beside)
	answer.Answered = time.Now()
	o.w.formerPrimary = c.primary
	c.primary, c.forgotten = answer, nil
	s.chosen[o.w] = time.Now()
}

// nowFollows reports whether the last primary has been rebuilt as a standby of a server, which ends that one's bar. With world.mu held.
func (w *world) nowFollows(lastPrimary role.Observation, s *server) bool {
	old := w.answerer(lastPrimary)
	isStandby := old != nil && old.life == alive && old.id.InRecovery
	return isStandby && old.id.Timeline == s.id.Timeline && old.wal.reign == s.wal.reign
}

// answerer is the server that gave an answer, or nil. With world.mu held.
func (w *world) answerer(o role.Observation) *server {
	for _, s := range w.servers {
		if !o.Asked.IsZero() && slices.ContainsFunc(s.truth, func(t truth) bool { return t.boots == o.Started.UnixMicro() }) {
			return s
		}
	}
	return nil
}

// somebodySaidSo reports whether somebody has chosen a server since some time, or has run a FORGET that may mean it. With world.mu held.
func (w *process) somebodySaidSo(s *server, since time.Time) bool {
	return w.somebodyChose(s, since) || w.obeyed.After(since)
}

// somebodyChose reports whether ACCEPT, a cluster manager, a name or another member has spoken for a server since some time. With world.mu held.
func (w *process) somebodyChose(s *server, since time.Time) bool {
	for member := range s.chosen {
		if member != w {
			return true
		}
	}
	namesChanged := w.moved.After(since.Add(-10*time.Second)) || w.complete.IsZero() || w.complete.After(later(since, w.born))
	return s.accepted.After(since) || w.manager != nil || namesChanged
}

// followsMistake reports whether electing a promoted server is wrong under on_promotion = "hold", because the last primary has
// been healthy and within reach all the time. With world.mu held.
func (w *process) followsMistake(old *server, elected role.Observation, promoted *server) bool {
	timeline := elected.Timeline
	i := incident{process: w, on: old, since: promoted.promoted.Add(-settled)}
	if old == promoted || old.id.Timeline != timeline || promoted.id.Timeline <= timeline || !old.well(i.since) {
		return false
	}
	unasked := i.refused() || i.readdressed() || old.barred.After(i.since) || old.full.After(i.since)
	standbyMoved := slices.ContainsFunc(w.servers, func(s *server) bool {
		return s != promoted && slices.ContainsFunc(s.truth, func(t truth) bool { return t.id.InRecovery && t.id.Timeline == promoted.id.Timeline })
	})
	return !unasked && !standbyMoved && !w.fleetReplaced(elected) && !w.somebodySaidSo(promoted, i.since)
}

// fleetReplaced reports whether another member has elected a server on a later timeline since this one elected its last primary. That
// ended the hold for the whole fleet, so a further promotion replaces that server. With world.mu held.
func (w *process) fleetReplaced(last role.Observation) bool {
	for _, s := range w.servers {
		for member, at := range s.chosen {
			if member != w && at.After(last.Answered) && s.truthAt(at).id.Timeline > last.Timeline {
				return true
			}
		}
	}
	return false
}

// holdsForTheDead complains of writes that wait for an old primary which is down, as the process can see. With oracle.mu held.
func (o *oracle) holdsForTheDead(v *shard.View) {
	why := v.Explanation.Tell(time.Now())
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	for _, s := range o.w.servers {
		i := incident{process: o.w, on: s, since: time.Now().Add(-time.Second)}
		down := s.life == dead && s.truth[len(s.truth)-1].at.Before(i.since)
		if down && s.reached(i.since) && !i.readdressed() && strings.Contains(why, "the old primary "+s.addr) {
			o.w.problem("writes wait for %s, which is down: %s", s.addr, why)
		}
	}
}

// acceptable is a member whose clients are told to ACCEPT the primary that there is now; nil if there is none.
func (w *world) acceptable(p *server, since time.Time) *process {
	w.mu.Lock()
	mayHaveLost := p.mayHaveLost()
	w.mu.Unlock()
	for _, c := range w.clients {
		c.mu.Lock()
		hint, q := c.hint, c.p
		told := c.target == "" && c.hinted.After(since)
		c.mu.Unlock()
		candidate, _, _ := strings.Cut(hint[max(0, strings.LastIndex(hint, "To switch to ")):], " and give up")
		named := w.at(strings.TrimPrefix(candidate, "To switch to ")) == p
		if told && named && !q.dead.Load() && q.shard.View().Elected == "" && mayHaveLost {
			return q
		}
	}
	return nil
}

// mayHaveLost reports whether the server was withdrawn, or has had a rival on its timeline. Only then may it need an operator's word.
// With world.mu held.
func (s *server) mayHaveLost() bool {
	rival := func(other *server) bool {
		first := slices.IndexFunc(other.truth, func(t truth) bool { return !t.id.InRecovery && t.id.Timeline == s.id.Timeline })
		if first < 0 {
			return false
		}
		// A primary that is rebuilt on an earlier timeline and promoted again lacks its own commits.
		wasRebuilt := slices.ContainsFunc(other.truth[first:], func(t truth) bool { return t.id.Timeline < s.id.Timeline })
		return other != s || wasRebuilt
	}
	return s.withdrawn == s.id.Timeline || slices.ContainsFunc(s.w.servers, rival)
}
