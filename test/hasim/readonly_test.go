package hasim

import (
	"flag"
	"slices"
	"time"

	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// A primary that stays read-only: the scenario, and the oracle's rules for when clients are sent to it.

var noFullDisksFlag = flag.Bool("no-full-disks", false, "as in the tests of past histories: no primary stays read-only for long")

var fullDiskScenario = scenario{"full disk", (*process).fillDisk}

// fillDisk makes the primary read-only for longer than clients wait. Then it becomes writable again, or a standby is promoted.
func (w *world) fillDisk() {
	p := w.primary()
	if p == nil {
		return
	}
	p.readOnly(true)
	d := w.plan.wait + w.upTo(2*followedLimit)
	w.last(d + time.Second)
	if w.rand.IntN(2) == 0 {
		w.in(d, func() { p.readOnly(false) })
		return
	}
	w.failover(d, false)
	w.rejoin(p, d+w.upTo(3*time.Second))
}

// readOnlyAnswers is what a shard's actor was told that decides about a read-only primary. It is guarded by oracle.mu.
type readOnlyAnswers struct {
	// last is each host's latest answer, and since is when it began to answer as read-only.
	last  map[string]role.Observation
	since map[string]time.Time
	// unservedSince is when a read-only primary became due to be served, while it is not. It is zero otherwise.
	unservedSince time.Time
}

func newReadOnlyAnswers() readOnlyAnswers {
	return readOnlyAnswers{last: map[string]role.Observation{}, since: map[string]time.Time{}}
}

func (a *readOnlyAnswers) note(o role.Observation) {
	host := string(o.Host)
	if !o.Asked.Before(a.last[host].Asked) {
		a.last[host] = o
	}
	switch {
	case o.SystemID == otherCluster: // The address leads elsewhere for a while, which says nothing about our server.
	case o.Verdict == role.ReadOnly && a.since[host].IsZero():
		a.since[host] = o.Asked
	case o.Verdict == role.InRecovery, o.Verdict == role.Writable && o.Source == role.Probe && o.Asked.After(a.since[host]):
		delete(a.since, host)
	}
}

// hasLasted reports whether a host has answered as read-only for some time.
func (a *readOnlyAnswers) hasLasted(host string, d time.Duration) bool {
	return !a.since[host].IsZero() && time.Since(a.since[host]) >= d
}

// isStandby reports whether a host's last answer was that of a standby of our cluster, and was asked for after a time.
func (a *readOnlyAnswers) isStandby(host string, after time.Time) bool {
	last := a.last[host]
	return last.Verdict == role.InRecovery && last.SystemID == ourCluster && last.Asked.After(after)
}

// mayServeReadOnly reports whether a host has been read-only for query_wait_timeout, and all other hosts answer as its standbys or were
// rejected with FORGET. With oracle.mu and world.mu held.
func (o *oracle) mayServeReadOnly(host string) bool {
	w, answers := o.w, &o.readOnly
	if !answers.hasLasted(host, w.plan.wait) {
		return false
	}
	primary := answers.last[host]
	recently := primary.Asked.Add(-w.plan.base.Election.UnhealthyAfter)
	hasOtherList := w.complete.IsZero() || time.Since(w.complete) < slack || w.plan.named() && time.Since(w.moved) < 10*time.Second
	return hasOtherList || !slices.ContainsFunc(w.servers, func(s *server) bool {
		last := answers.last[s.addr]
		isRejected := last.Verdict.OutOfRecovery() && s.withdrawn == last.Timeline
		return w.plan.lists(s) && !last.SameServer(primary) && !answers.isStandby(s.addr, recently) && !isRejected
	})
}

// mustServeReadOnly returns the read-only primary that a process has to serve, or nil. With oracle.mu and world.mu held.
func (o *oracle) mustServeReadOnly(v *shard.View) *server {
	w, answers := o.w, &o.readOnly
	i := slices.IndexFunc(w.servers, func(s *server) bool { return s.id.ReadOnly && !s.id.InRecovery })
	if i < 0 || w.manager != nil { // The oracle does not know whether a manager's last report has announced a change.
		return nil
	}
	p, recently := w.servers[i], time.Now().Add(-freshAnswer)
	answersAsPrimary := answers.last[p.addr].Asked.After(recently) && answers.hasLasted(p.addr, w.plan.wait)
	if !answersAsPrimary || p.mayHaveLost() || floorExcludes(v, p.id.Timeline) {
		return nil
	}
	for _, s := range w.servers {
		follows := answers.isStandby(s.addr, recently) && answers.last[s.addr].Timeline <= p.id.Timeline
		if s != p && !follows {
			return nil
		}
	}
	return p
}

// awaitsWritablePrimary complains of a member that keeps its clients from a read-only primary when waiting no longer helps them. With
// oracle.mu held.
func (o *oracle) awaitsWritablePrimary(v *shard.View) {
	w, now := o.w, time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	p, since := o.mustServeReadOnly(v), o.readOnly.unservedSince
	// An actor that was restarted or replaced counts the time anew.
	hasJustBegun := now.Sub(later(w.restarted, w.shardReplaced)) < w.plan.wait
	switch {
	case p == nil, v.Elected != "", hasJustBegun:
		o.readOnly.unservedSince = time.Time{}
	case since.IsZero(), since.Before(w.thawed):
		o.readOnly.unservedSince = now
	case now.Sub(since) > settled && !w.excused(keepsItsPrimary, incident{on: p, began: since, since: since.Add(-w.plan.wait)}):
		w.problem("all other hosts are standbys of %s, and it is not served although it has long been read-only: %s", p.addr, v.Explanation.Tell(now))
		o.readOnly.unservedSince = time.Time{}
	}
}
