package lane

import (
	"cmp"
	"time"

	"fencepost/actors/lane/pool"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
)

// WaitDiagnosis describes what the clients of a lane are waiting for. Unlike Row.Waiting, it also covers clients that wait for a fence or
// in their login.
type WaitDiagnosis struct {
	WaitingClients int
	LongestWait    time.Duration
	// TimeoutError is the error that the longest-waiting client would get if it timed out now. It is nil if no client waits.
	TimeoutError *pgerr.Error
	// LimitName names the shared limit that keeps the longest-waiting client from a connection, such as "max_db_connections". It is empty
	// if there is none, as when the pool has reached its own size.
	LimitName string
	// LoginError is the error of the last login to the server of the longest-waiting client, or nil if that login succeeded. Merge keeps
	// the first error of any lane.
	LoginError *pgerr.Error
	// SlowestLogin is the age of the oldest login to a server that is under way.
	SlowestLogin time.Duration
	// ClientsGiveUp is true if several clients have recently cancelled or disconnected after a wait. If clients have short timeouts,
	// LongestWait alone would never show the problem.
	ClientsGiveUp bool
}

// giveUpWindow is how long the lane remembers that a waiting client cancelled or disconnected.
const giveUpWindow = 10 * time.Second

// recentGiveUps holds the latest times at which a client cancelled or disconnected after waiting for priority.SlowThreshold. The newest
// comes first.
type recentGiveUps [5]monotime.Time

func (g *recentGiveUps) record(now monotime.Time) {
	copy(g[1:], g[:])
	g[0] = now
}

// clientsGiveUp reports whether enough clients to fill recentGiveUps have given up waiting within giveUpWindow. It ignores clients that
// gave up during a failover or a PAUSE that is over.
func (l *Lane) clientsGiveUp() bool {
	oldest := l.giveUps[len(l.giveUps)-1]
	return oldest > max(l.now().Add(-giveUpWindow), l.viewSince, l.resumed)
}

// Merge adds the diagnosis of another lane of the same pool.
func (s *WaitDiagnosis) Merge(other WaitDiagnosis) {
	s.WaitingClients += other.WaitingClients
	if other.LongestWait > s.LongestWait {
		s.LongestWait = other.LongestWait
		s.TimeoutError = other.TimeoutError
		s.LimitName = other.LimitName
	}
	s.LoginError = cmp.Or(s.LoginError, other.LoginError)
	s.SlowestLogin = max(s.SlowestLogin, other.SlowestLogin)
	s.ClientsGiveUp = s.ClientsGiveUp || other.ClientsGiveUp
}

func (l *Lane) diagnoseWaits() WaitDiagnosis {
	s := WaitDiagnosis{WaitingClients: len(l.waiters.asked) + len(l.logins.pending), ClientsGiveUp: l.clientsGiveUp()}
	now := l.loop.Now()
	var at *hostPool
	var target Target
	consider := func(hp *hostPool, t Target, waited time.Duration) {
		if hp != nil && waited > s.LongestWait {
			s.LongestWait = waited
			at = hp
			target = t
		}
	}
	for _, co := range l.waiters.asked {
		consider(co.at, co.Target, l.now().Sub(co.Enqueued))
	}
	for _, a := range l.logins.pending {
		consider(a.at, a.Target, now.Sub(a.since))
	}
	if at != nil {
		// A finished failover may have made the wait longer, but it is not what the client is waiting for at present.
		s.TimeoutError = l.whyLate(at, target, min(s.LongestWait, now.Sub(l.view.Since)))
		s.LimitName = at.sharedLimit()
		if at.refusal != nil {
			s.LoginError = at.whyNoLogin()
		}
	}
	l.all(func(hp *hostPool) {
		hp.entries(func(e *entry) {
			if e.State() == pool.Dialling {
				s.SlowestLogin = max(s.SlowestLogin, now.Sub(e.dialled))
			}
		})
	})
	return s
}
