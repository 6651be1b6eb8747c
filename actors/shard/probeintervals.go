package shard

import (
	"cmp"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/health"
)

// updateProbeIntervals tells the monitors how often to probe. Standbys are probed more often than the primary. Only a probe shows that a
// standby was promoted while the old primary still runs, and each write that the old primary takes meanwhile is lost. Decision 0065 has the
// other reasons.
func (a *decider) updateProbeIntervals(now time.Time) {
	_, doubted := a.election.InDoubt()
	urgent := doubted || a.election.View().Elected == "" || a.health.State() != health.Healthy
	s := &a.mem.settings
	mode := a.pacer.probeMode(now, s.Interval, urgent)
	hasStandby, hasDetached := a.monitors.standbyKinds()
	measuresClosely := hasDetached || hasStandby && s.hasTightLagLimit()
	calm := !urgent && !measuresClosely && mode.Interval > monitor.StandbyInterval
	a.rest.updateRestingStandbys(a.ctx, now, calm, &a.monitors, a.list)
	a.stale = a.stale || a.rest.isResting != a.cfg.Shard.View().Resting

	a.hurryPrimaryNames(now)

	mode.Together = a.rest.mayProbeSlowly
	mode.Unused = a.rest.mayProbeSlowly && len(a.conns) == 0
	a.monitors.mode = mode
	measuresLag := hasStandby && s.MaxLagTime > 0 && !a.rest.mayProbeSlowly
	for _, h := range a.monitors.order {
		w, own := a.monitors.hosts[h.Host], mode
		isResting := w.rests && a.rest.mayProbeSlowly
		switch {
		case measuresClosely, w.standby && !isResting:
			own.Interval = min(own.Interval, monitor.StandbyInterval)
			own.Together = false
			own.Pings = calm && mode.Interval > monitor.PositionInterval
		case measuresLag, !a.rest.mayProbeSlowly && a.monitors.hasUnlistedStandby(w):
			own.Interval = min(own.Interval, monitor.PositionInterval)
		}
		if w.pid != nil && own != w.mode {
			w.mode = own
			a.ctx.Send(w.pid, &own)
		}
	}
}

// standbyKinds reports whether any host is a standby, and whether any standby cannot tell its lag, as when it receives no WAL.
func (m *monitors) standbyKinds() (hasStandby, hasDetached bool) {
	for _, w := range m.hosts {
		hasStandby = hasStandby || w.standby
		hasDetached = hasDetached || w.detached
	}
	return hasStandby, hasDetached
}

// hasUnlistedStandby reports whether a primary has more WAL senders than the shard has standbys. The loss of a sender is then the only sign
// of a promotion, after which the primary's address may move.
func (m *monitors) hasUnlistedStandby(primary *watched) bool {
	senders := primary.primarySenders
	for _, w := range m.hosts {
		if w.standby {
			senders--
		}
	}
	return senders > 0
}

// hasTightLagLimit reports whether a standby could exceed a configured lag limit by more than a tenth between two probes at
// role_check_interval.
func (s *Settings) hasTightLagLimit() bool {
	return s.MaxLagBytes > 0 || s.MaxLagTime > 0 && s.MaxLagTime < 10*cmp.Or(s.Interval, defaultProbeInterval)
}

// probePacer decides how often monitors probe.
type probePacer struct {
	urgentSince     time.Time // zero unless probing is urgent or a write waits
	lastWriteWaitAt time.Time // when a write last waited
}

// defaultProbeInterval is the default of role_check_interval.
const defaultProbeInterval = time.Second

// writeWaitTTL is how long a write counts as waiting after the last Waiting message.
const writeWaitTTL = 300 * time.Millisecond

func (p *probePacer) isWriteWaiting(now time.Time) bool {
	return !p.lastWriteWaitAt.IsZero() && now.Before(p.lastWriteWaitAt.Add(writeWaitTTL))
}

// probeMode returns how often the monitors should probe. An interval of zero selects defaultProbeInterval. urgent says that the shard is in
// doubt, is not healthy or has no primary.
func (p *probePacer) probeMode(now time.Time, interval time.Duration, urgent bool) monitor.Mode {
	if interval <= 0 {
		interval = defaultProbeInterval
	}
	waits := p.isWriteWaiting(now)
	switch {
	case !urgent && !waits:
		p.urgentSince = time.Time{}
	case p.urgentSince.IsZero():
		p.urgentSince = now
	}
	return monitor.Pace(interval, urgent, now.Sub(p.urgentSince), waits)
}
