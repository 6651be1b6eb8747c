package shard

import (
	"slices"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/cluster"
	"fencepost/cluster/membership"
)

// This file passes the liveness locks of the fleet's members from the monitors to the fleet's actor, which evaluates them. A liveness lock
// is an advisory lock on a server that shows that its member is still running.

// livenessRelockTime is how long the monitors of other members may take to give up a lost connection and to take their liveness lock on a
// new one. That is the advisory lock by which a member shows its presence on a server.
const livenessRelockTime = monitor.DefaultUnanswered

var listLivenessLocksRequest = &monitor.ListMarks{}

func (a *decider) requestLivenessLocks() {
	for _, w := range a.monitors.hosts {
		if w.kind == monitor.Up {
			a.ctx.Send(w.pid, listLivenessLocksRequest)
		}
	}
}

func (a *decider) forwardLivenessLocks(m *monitor.Marks) {
	view := a.election.View()
	look := membership.LockScan{Shard: a.cfg.Shard.Name, At: m.Asked, LockKeys: m.Marks, PrimaryElectedAt: view.Since}
	if m.Host == view.Elected {
		a.mem.peers.membersOnPrimary = len(slices.Compact(slices.Sorted(slices.Values(m.Marks))))
	}
	hasOnlyReplicas := true
	for _, h := range a.list.uniqueHosts() {
		w := a.monitors.hosts[h.Host]
		if h.Role == election.RoleReplica || w == nil {
			continue
		}
		hasOnlyReplicas = false
		if w.mayBeRunningUnreachable() {
			look.HasUnreachableHost = true
			look.HasUnreachablePrimary = look.HasUnreachablePrimary || !w.standby
		}
	}
	if w := a.monitors.hosts[m.Host]; w != nil {
		mayHaveRestarted := w.wasLost && m.Asked.Sub(w.since) < livenessRelockTime
		// A firewall may be refusing connections to a promoted standby. Declaring the missing members dead would then let this isolated
		// member write again.
		isIsolated := a.mem.peers.isolated != ""
		look.IsOfEstablishedPrimary = (m.Host == view.Elected || hasOnlyReplicas) && !mayHaveRestarted && !isIsolated
	}
	a.ctx.Send(a.cfg.Fleet, &cluster.MarksSeen{Look: look})
}

// mayBeRunningUnreachable reports whether a server may be running at the host, although its monitor gets no answer.
func (w *watched) mayBeRunningUnreachable() bool {
	switch w.kind {
	case monitor.Up:
		return w.late
	case monitor.Closed, monitor.Reset, monitor.Starting:
		return false
	default:
		return true
	}
}

// HoldsLivenessLock reports whether this member's monitor took its liveness lock, the advisory lock that shows its presence to other
// members, at its last login to a host. If it did, there is no other pooler between Fencepost and that host.
func (s *Shard) HoldsLivenessLock(host string) bool {
	_, isMarked := s.marked.Load(host)
	return isMarked
}

func (a *decider) trackOwnLivenessLock(m *monitor.State) {
	switch {
	case m.LacksMark:
		a.cfg.Shard.marked.Delete(string(m.Host))
	case m.Kind == monitor.Up && a.cfg.Mark != 0:
		a.cfg.Shard.marked.Store(string(m.Host), true)
	}
}

// publishLivenessLockStatus tells the fleet's actor whether this member may be using a server on which it holds no liveness lock, the
// advisory lock that shows its presence to other members.
func (a *decider) publishLivenessLockStatus() {
	var lacksMark, isRejected, isAdmitted bool
	for _, w := range a.monitors.hosts {
		lacksMark = lacksMark || w.lacksMark
		isRejected = isRejected || w.kind == monitor.Rejected
		isAdmitted = isAdmitted || w.kind == monitor.Up
	}
	if isRejected && !isAdmitted && a.cfg.Mark != 0 { // The monitors cannot log in, but the first client still can, and may write.
		lacksMark = true
	}
	if lacksMark != a.mem.peers.lacksMark {
		a.mem.peers.lacksMark = lacksMark
		a.ctx.Send(a.cfg.Fleet, &cluster.SetMarking{Shard: a.cfg.Shard.Name, LacksMark: lacksMark})
	}
}
