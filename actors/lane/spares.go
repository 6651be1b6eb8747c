package lane

import (
	"slices"
	"time"
)

// sparesFor is how long a pool counts as in use after its last client. A failover ends all sessions at once, and their successors need the spares.
const sparesFor = time.Minute

// spares decides whether failover_warm holds for every standby, all the time. It does in a session pool that is in use: there each client needs a
// server login of its own after a failover, and so many take longer than the promotion.
type spares struct {
	used   time.Time // when the lane last had a client
	wanted bool
}

// keep opens the spare connections, or leaves them to server_idle_timeout.
func (s *spares) keep(l *Lane) {
	applies := l.view.Warm > 0 && l.spec.Session && !l.key.Listens && l.key.Replication == nil && !l.draining
	if !applies && !s.wanted {
		return
	}
	now := l.loop.Now()
	if l.clients > 0 || l.key.hasLoginSettings() && l.write.busy() > 0 {
		s.used = now
	}
	if s.wanted = applies && now.Sub(s.used) < sparesFor; s.wanted {
		for _, host := range l.view.Standbys {
			l.hostPool(host)
		}
	}
	l.all((*hostPool).setWarm)
}

// at reports whether a host keeps its connections. The primary does too: the spares of a promoted standby have been idle for long, and
// server_idle_timeout would close them before their clients are back.
func (s *spares) at(hp *hostPool) bool {
	return s.wanted && hp.host != "" && (hp == hp.lane.write || slices.Contains(hp.lane.view.Standbys, hp.host))
}
