package shard

import (
	"cmp"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/health"
)

// setPace tells the monitors how often to probe. Standbys are probed more often than the primary: that one was promoted while the old
// primary lives is seen nowhere else, and each write that the old one takes meanwhile is lost. Decision 0065 has the other reasons.
func (a *decider) setPace(now time.Time) {
	_, doubted := a.election.InDoubt()
	urgent := doubted || a.election.View().Elected == "" || a.health.State() != health.Healthy
	s := &a.mem.settings
	mode := a.pacer.mode(now, s.Interval, urgent)
	hasStandby, hasDetached := a.monitors.standbyKinds()
	measuresClosely := hasDetached || hasStandby && s.hasTightLagLimit()
	calm := !urgent && !measuresClosely && mode.Interval > monitor.StandbyInterval
	a.rest.step(a.ctx, now, calm, &a.monitors, a.list)
	a.stale = a.stale || a.rest.closed != a.cfg.Shard.View().Resting

	mode.Together = a.rest.quiet
	mode.Unused = a.rest.quiet && len(a.conns) == 0
	a.monitors.mode = mode
	measuresLag := hasStandby && s.MaxLagTime > 0 && !a.rest.quiet
	for _, h := range a.monitors.order {
		w, own := a.monitors.hosts[h.Host], mode
		isResting := w.rests && a.rest.quiet
		switch {
		case measuresClosely, w.standby && !isResting:
			own.Interval = min(own.Interval, monitor.StandbyInterval)
			own.Together = false
			own.Pings = calm && mode.Interval > monitor.PositionInterval
		case measuresLag:
			own.Interval = min(own.Interval, monitor.PositionInterval)
		}
		if w.pid != nil && own != w.mode {
			w.mode = own
			a.ctx.Send(w.pid, &own)
		}
	}
}

// standbyKinds reports whether any host is a standby, and whether any standby receives nothing.
func (m *monitors) standbyKinds() (hasStandby, hasDetached bool) {
	for _, w := range m.hosts {
		hasStandby = hasStandby || w.standby
		hasDetached = hasDetached || w.detached
	}
	return hasStandby, hasDetached
}

// hasTightLagLimit reports whether a standby could exceed a limit by more than a tenth between two probes at role_check_interval.
func (s *Settings) hasTightLagLimit() bool {
	return s.MaxLagBytes > 0 || s.MaxLagTime > 0 && s.MaxLagTime < 10*cmp.Or(s.Interval, defaultInterval)
}

// pacer decides how often monitors probe.
type pacer struct {
	urgentSince time.Time // zero: not urgent
	waited      time.Time // when a write waited last
}

// defaultInterval is role_check_interval where none is given.
const defaultInterval = time.Second

// waitKept is how long a write counts as waiting after the last Waiting.
const waitKept = 300 * time.Millisecond

func (p *pacer) writeWaits(now time.Time) bool {
	return !p.waited.IsZero() && now.Before(p.waited.Add(waitKept))
}

// mode is how often to probe; zero interval: the default. urgent: the shard is in doubt, not healthy or without a primary.
func (p *pacer) mode(now time.Time, interval time.Duration, urgent bool) monitor.Mode {
	if interval <= 0 {
		interval = defaultInterval
	}
	waits := p.writeWaits(now)
	switch {
	case !urgent && !waits:
		p.urgentSince = time.Time{}
	case p.urgentSince.IsZero():
		p.urgentSince = now
	}
	return monitor.Pace(interval, urgent, now.Sub(p.urgentSince), waits)
}
