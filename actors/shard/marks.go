package shard

import (
	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/cluster"
	"fencepost/cluster/roll"
)

// This file passes the marks of the fleet's members between the monitors and the fleet's actor, which judges them.

// remarkTime is how long the monitors of other members may take to give up a lost connection and to mark a new one.
const remarkTime = monitor.DefaultUnanswered

var listMarks = &monitor.ListMarks{}

func (a *decider) lookForMarks() {
	for _, w := range a.monitors.hosts {
		if w.kind == monitor.Up {
			a.ctx.Send(w.pid, listMarks)
		}
	}
}

func (a *decider) marksListed(m *monitor.Marks) {
	view := a.election.View()
	look := roll.Look{Shard: a.cfg.Shard.Name, At: m.Asked, Marks: m.Marks, Elected: view.Since}
	hasOnlyReplicas := true
	for _, h := range a.list.first() {
		w := a.monitors.hosts[h.Host]
		if h.Role == election.Replica || w == nil {
			continue
		}
		hasOnlyReplicas = false
		if w.isSilent() {
			look.HasSilentHost = true
			look.HasSilentPrimary = look.HasSilentPrimary || !w.standby
		}
	}
	if w := a.monitors.hosts[m.Host]; w != nil {
		mayHaveRestarted := w.wasLost && m.Asked.Sub(w.since) < remarkTime
		isFenced := a.mem.peers.isolated != "" // A firewall may be refusing the way to a promoted standby, and a write-off would lift the fence.
		look.IsOfPrimary = (m.Host == view.Elected || hasOnlyReplicas) && !mayHaveRestarted && !isFenced
	}
	a.ctx.Send(a.cfg.Fleet, &cluster.MarksSeen{Look: look})
}

// isSilent reports whether a server may be running at the host, although its monitor gets no answer.
func (w *watched) isSilent() bool {
	switch w.kind {
	case monitor.Up:
		return w.late
	case monitor.Closed, monitor.Reset, monitor.Starting:
		return false
	default:
		return true
	}
}

// HasMark reports whether this member's monitor took its mark at its last login to a host. No other pooler is in between then.
func (s *Shard) HasMark(host string) bool {
	_, isMarked := s.marked.Load(host)
	return isMarked
}

func (a *decider) noteMark(m *monitor.State) {
	switch {
	case m.LacksMark:
		a.cfg.Shard.marked.Delete(string(m.Host))
	case m.Kind == monitor.Up && a.cfg.Mark != 0:
		a.cfg.Shard.marked.Store(string(m.Host), true)
	}
}

// tellMarking tells the fleet if a server that this member uses would not show its mark.
func (a *decider) tellMarking() {
	var lacksMark, isRejected, isAdmitted bool
	for _, w := range a.monitors.hosts {
		lacksMark = lacksMark || w.lacksMark
		isRejected = isRejected || w.kind == monitor.Rejected
		isAdmitted = isAdmitted || w.kind == monitor.Up
	}
	if isRejected && !isAdmitted && a.cfg.Mark != 0 { // The first client can still log in, and write.
		lacksMark = true
	}
	if lacksMark != a.mem.peers.lacksMark {
		a.mem.peers.lacksMark = lacksMark
		a.ctx.Send(a.cfg.Fleet, &cluster.SetMarking{Shard: a.cfg.Shard.Name, LacksMark: lacksMark})
	}
}
