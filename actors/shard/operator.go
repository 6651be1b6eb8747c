package shard

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/cluster"
	"fencepost/cluster/evidence"
)

// This file is what an operator orders: FORGET, a reload, SWITCHOVER, SHOW.

// forget begins a new generation.
func (a *decider) forget(now time.Time, m *Forget) {
	order := evidence.ForgetOrdered{Generation: a.election.View().Floor.Generation + 1, At: now}
	_, _ = rand.Read(order.Order[:]) // never fails: see crypto/rand
	a.mem.peers.ownOrderAt = now
	a.judge(now, order)
	if a.cfg.Fleet != nil {
		a.ctx.Send(a.cfg.Fleet, &cluster.ForgetOrdered{Shard: a.cfg.Shard.Name, ForgetOrdered: order})
	}
	a.cfg.Shard.setRecord(a.mem.record) // The console passes it to the other processes as soon as it has the answer.
	if m.Reply != nil {
		m.Reply <- a.election.View().Floor.Generation
	}
}

// configure replaces the settings. Hosts that stay keep what is known about them.
func (a *decider) configure(now time.Time, s Settings) {
	a.mem.settings = a.mem.notices.adopt(s, a.mem.settings.Hosts)
	a.sources.configure(now)
	a.elect(now, now, election.Configure{Config: s.Election})
	a.assess(now, health.Configure{Config: s.Health})
	a.watchNames()
	a.replaceHosts(now, "the settings changed")
	a.reconcileMonitors(now)
	a.stale = true
}

// describe makes a copy of all that is known.
func (a *decider) describe(now time.Time) Row {
	doubt, doubted := a.election.InDoubt()
	open, _, _ := a.health.Connections()
	v := *a.cfg.Shard.View()
	v.Standbys = slices.Clone(v.Standbys)
	row := Row{
		Name: a.cfg.Shard.Name, View: v, Floor: a.election.View().Floor,
		State: a.health.State(), StateReason: a.health.Reason(), StateSince: a.health.Since(),
		Connections: open, Transitions: slices.Clone(a.mem.history.transitions), Counts: a.mem.history.counts, Stories: &a.cfg.Shard.Stories,
		Sources: a.mem.notices.rules.Rows(now), Held: a.election.WriteHoldStatus(), HoldStart: a.mem.holdStart, LostCommits: a.mem.record.LostCommits.Unacknowledged(),
	}
	row.Questions.Primary, row.Questions.Standbys = a.cfg.Shard.Questions.Primary.Load(), a.cfg.Shard.Questions.Standbys.Load()
	if doubted {
		row.Doubt, row.DoubtSince = doubt, a.doubtSince
	}
	rows := a.election.Hosts(now)
	row.SignOfLife = a.signOfLife(now)
	why, _ := a.reads().objections(now, rows)
	for i, h := range rows {
		r := HostRow{HostRow: h, ReadsWhy: why[i], Lag: a.mem.trail.StandbyLag(h.Last), HasLoginOfURL: a.mem.settings.HasLoginOfURL}
		r.Reads = r.ReadsWhy == ""
		r.ExceedsMaxLag = a.reads().lagObjection(r.Lag) != ""
		if w := a.monitors.hosts[h.Host]; w != nil {
			r.Monitor, r.MonitorCode, r.MonitorErr, r.Late = w.kind, w.code, w.err, w.late
			r.MonitorCause = w.cause
			if w.banned(now) {
				r.BannedUntil = w.ban.until
			}
		}
		if err := a.mem.addresses.errs[h.Name]; err != nil && r.MonitorErr == "" {
			r.MonitorErr = err.Error()
			if standIn(election.HostConfig{Host: h.Host, Name: h.Name, Role: h.Role}) {
				r.MonitorCause = monitor.DNSLookupFailed
			}
		}
		row.Hosts = append(row.Hosts, r)
	}
	return row
}

func (a *decider) primaryLogin() monitor.Config {
	for _, h := range a.list {
		if h.Host == a.election.View().Elected {
			return a.monitors.config(h, a.mem.settings.login())
		}
	}
	return monitor.Config{}
}

func (a *decider) pauseWrites(now time.Time, m *PauseWrites) {
	v := a.electedServer()
	if o := a.election.Last(v.Elected); o.Verdict.OutOfRecovery() {
		v.Evidence = o // the server may have restarted since its election
	}
	a.endPause(now, a.mem.pause.over(now, v)) // its time may be over since before this process was frozen
	answer, began := a.mem.pause.request(now, m, v)
	if began {
		a.logTransition(now, zerolog.InfoLevel, "switchover", a.mem.pause.from, "writes wait for another primary")
		a.monitors.probeAll(a.ctx)
	}
	a.stale = true
	if m.Reply != nil {
		m.Reply <- answer
	}
}

func (a *decider) resumeWrites(now time.Time, m *ResumeWrites) {
	if p := &a.mem.pause; p.id == m.ID && p.active() {
		a.endPause(now, "ended: writes resume")
	}
}

// endPause ends a pause for a reason; "" for none.
func (a *decider) endPause(now time.Time, why string) {
	if why == "" {
		return
	}
	a.mem.pause.ended, a.stale = true, true
	a.logTransition(now, zerolog.InfoLevel, "switchover", a.election.View().Elected, why)
}
