package lane

import (
	"slices"
	"time"

	"fencepost/actors/lane/pool"
)

const (
	// keepDatabaseFreeFor is how long the lane keeps out of the way of a statement such as DROP DATABASE. It outlasts the 5 s for which
	// PostgreSQL waits for a database's other sessions to end.
	keepDatabaseFreeFor = 6 * time.Second
	// How long a client's login waits for a server login to confirm the cached startup parameters. The first limit applies while a
	// connection is being opened, and the second at other times.
	paramRefreshDialWait, paramRefreshPermitWait = 5 * time.Second, time.Second
)

// reconnectForDDL replaces the lane's connections, either because they would block a statement such as DROP DATABASE, or because they
// logged in before a statement that changes logins. After a change of the privilege CONNECT, the server is asked first.
func reconnectForDDL(l *Lane, m *Renew) {
	switch {
	case m.Subject.NeedsUnusedDatabase:
		keepDatabaseFreeUntil(l, l.loop.Now().Add(keepDatabaseFreeFor))
		l.replaced = time.Now()
		l.all(func(hp *hostPool) { hp.step(pool.Reconnect{}) })
	case m.Subject.ChangesOnlyConnect:
		l.all((*hostPool).doubtConnectPrivilege)
	default:
		replaceAfterLoginChange(l)
	}
}

func replaceAfterLoginChange(l *Lane) {
	l.replaced = time.Now()
	l.params.doubted.Store(true)
	l.all(func(hp *hostPool) {
		hp.step(pool.Reconnect{})
		hp.clearLoginFailures() // The statement may have fixed the cause of failed logins.
	})
}

func keepDatabaseFreeUntil(l *Lane, end time.Time) {
	l.vacated = end
	l.all(func(hp *hostPool) {
		hp.step(pool.Configure{Config: l.limits(hp.host)})
		hp.setWarm()
	})
}

// canUseCachedParams reports whether a login can be answered from the cached startup parameters. They may be stale after DDL that changes
// logins. They may also be stale if no connection is open, since the database may have been dropped. The client then waits a limited time
// for a new server login, if one is possible.
func (g *logins) canUseCachedParams(a *login) bool {
	target := g.loginTarget(a.Attach)
	l, w := g.lane, g.params(target)
	if w == nil {
		return false
	}
	if !l.params.doubted.Load() && (slices.ContainsFunc(l.hostPools, (*hostPool).hasOpenConnections) || !w.At.Before(a.since)) {
		return true
	}
	if a.at == nil {
		a.at = l.aim(target)
	}
	m, patience := a.at.machine, paramRefreshPermitWait
	opensNoConnections := a.at == l.unplaced || l.paused || l.draining
	if opensNoConnections || m.Failing() || l.place.Refuses(target) {
		return true
	}
	if m.Count(pool.Dialling) > 0 {
		patience = paramRefreshDialWait
	}
	if now := l.loop.Now(); now.Sub(a.since) < patience && (a.Deadline.IsZero() || now.Add(busyTick).Before(a.Deadline)) {
		return false
	}
	l.params.doubted.Store(false) // Otherwise every login would wait while the pool is full.
	return true
}
