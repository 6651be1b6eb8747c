package shard

import (
	"cmp"
	"fmt"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/story"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
	"fencepost/internal/tracing"
)

// recordView gives the shard's stories a view. It comes before the view is published, so that the first grant finds the election there.
func recordView(a *decider, now time.Time, v *View, rows []election.HostRow) {
	hosts := make([]story.Host, len(rows))
	for i := range rows {
		r := &rows[i]
		hosts[i] = story.Host{Addr: string(r.Host), Said: stateOf(&r.Last), Asked: r.Last.Asked, LSN: r.Last.LSN}
		if r.Failure.At.After(r.Last.Asked) {
			hosts[i].Failure = r.Failure.Why
		} else if w := a.monitors.hosts[r.Host]; w != nil && w.late {
			hosts[i].Failure = "its probe is late"
		}
	}
	why := v.Why
	if v.Elected != string(a.mem.view.Elected) { // a pause or the fleet hides the primary
		why = v.Explanation.Tell(now)
	}
	_, doubted := a.election.InDoubt()
	p := story.Primary{Host: v.Elected, Timeline: v.Floor, SystemID: v.SystemID, Generation: a.mem.view.Floor.Generation}
	if s := a.cfg.Shard.Stories.Decided(now, p, why, doubted, hosts); s != nil && a.cfg.Tracer != nil {
		traceStory(a.cfg.Tracer, s)
	}
	if v.Why == WhySwitchover {
		a.cfg.Shard.Stories.NotePlanned()
	}
}

func recordReport(b *story.Book, now time.Time, m *evidence.PeerObserved) {
	if m.Record.Kind == evidence.Noticed { // no look at the host; the doubt that it causes is in the story
		return
	}
	b.Reported(now, m.Member, m.Record.Host.String(), stateOf(&m.Record.Observation), m.Record.Seat != 0)
}

func stateOf(o *role.Observation) story.State {
	switch o.Verdict {
	case role.Writable:
		return story.State{Tone: story.Writes, Label: "writable", Timeline: o.Timeline}
	case role.ReadOnly:
		return story.State{Tone: story.Reads, Label: "read-only", Timeline: o.Timeline}
	case role.InRecovery:
		return story.State{Tone: story.Reads, Label: "standby"}
	}
	return story.State{Tone: story.Away, Label: "unknown"}
}

// traceStory sends a failover as a span with one child for each phase. A promotion begins a timeline, which every member sees, so all
// of them derive the same trace from it without a message.
func traceStory(t *tracing.Tracer, s *story.Story) {
	var trace tracing.Context
	if s.To.Timeline > s.From.Timeline {
		trace = tracing.Derived(fmt.Sprint(s.Shard, " ", s.To.SystemID, s.To.Generation, s.To.Timeline))
	}
	span := tracing.Span{Parent: trace, Name: "failover", Start: s.Began, End: cmp.Or(s.FirstWrite, s.Elected), Attributes: tracing.Attributes{
		"fencepost.shard": s.Shard, "fencepost.failover.id": s.ID, "fencepost.from": s.From.Host, "fencepost.to": s.To.Host,
		"fencepost.timeline": int(s.To.Timeline), "fencepost.requests.waited": s.Clients.Served, "fencepost.requests.refused": s.Clients.Refused}}
	for _, e := range s.Events {
		if e.Member == "" {
			span.Events = append(span.Events, tracing.Event{At: e.At, Name: e.Kind, Attributes: tracing.Attributes{"fencepost.host": e.Host, "fencepost.reason": e.Text}})
		}
	}
	root, times := t.Send(span), []time.Time{s.Began, s.Lost, s.Elected, s.FirstWrite}
	for i, name := range []string{"first signs", "no primary", "first write"} {
		if times[i+1].After(times[i]) {
			t.Send(tracing.Span{Parent: root, Name: name, Start: times[i], End: times[i+1]})
		}
	}
}
