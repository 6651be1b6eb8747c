package lane

import (
	"slices"
	"time"

	"fencepost/actors/lane/pool"
)

const (
	// vacancy outlasts the 5 s for which PostgreSQL waits for a database's other sessions to end.
	vacancy = 6 * time.Second
	// How long a login waits for a server to confirm what is remembered: while a connect is under way, and otherwise.
	dialPatience, permitPatience = 5 * time.Second, time.Second
)

// renew replaces the connections, because they stand in the way of a statement, or began before it.
func renew(l *Lane, m *Renew) {
	l.replaced = time.Now()
	if m.Subject.Vacates {
		vacateUntil(l, l.loop.Now().Add(vacancy))
	} else {
		l.params.doubted.Store(true)
	}
	l.all(func(hp *hostPool) {
		if hp.step(pool.Reconnect{}); !m.Subject.Vacates { // what kept us from logging in may have been mended
			hp.retryLogins()
		}
	})
}

func vacateUntil(l *Lane, end time.Time) {
	l.vacated = end
	l.all(func(hp *hostPool) {
		hp.step(pool.Configure{Config: l.limits(hp.host)})
		hp.setWarm()
	})
}

// greets reports whether a login can be answered. What is remembered may be of a database that is gone, if no connection holds that, and
// of settings that were changed. Then a server login comes first, unless none is to be had.
func (g *logins) greets(a *login) bool {
	target := g.targetOf(a.Attach)
	l, w := g.lane, g.params(target)
	if w == nil {
		return false
	}
	holds := func(hp *hostPool) bool { return hp.opened() > 0 || hp.machine.Elsewhere.Open > 0 }
	if !l.params.doubted.Load() && (slices.ContainsFunc(l.hostPools, holds) || !w.At.Before(a.since)) {
		return true
	}
	if a.at == nil {
		a.at = l.aim(target)
	}
	m, patience := a.at.machine, permitPatience
	opensNoConnections := a.at == l.unplaced || l.paused || l.draining
	if opensNoConnections || m.Failing() || l.place.Refuses(target) {
		return true
	}
	if m.Count(pool.Dialling) > 0 {
		patience = dialPatience
	}
	if now := l.loop.Now(); now.Sub(a.since) < patience && (a.Deadline.IsZero() || now.Add(busyTick).Before(a.Deadline)) {
		return false
	}
	l.params.doubted.Store(false) // or every login would wait while the pool is full
	return true
}
