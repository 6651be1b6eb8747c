package lane

import (
	"cmp"
	"time"

	"fencepost/actors/lane/pool"
	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
)

// Stall says what the clients of a lane wait for. Unlike Row.Waiting, it also covers those that wait for a fence or in their login.
type Stall struct {
	Clients int
	Longest time.Duration
	// Why is the error that the client with the longest wait would get if its time were over. It is nil if nobody waits.
	Why *pgerr.Error
	// Limit names the limit at which that client waits, such as "max_db_connections". It is empty for the pool's own size.
	Limit string
	// LoginError is the error of the last login to that client's server, or nil if that login has succeeded.
	LoginError *pgerr.Error
	// SlowestLogin is the age of the oldest login to a server that is under way.
	SlowestLogin time.Duration
	// ClientsGiveUp says that several have lately cancelled or left after a wait. With short timeouts, Longest would never show that.
	ClientsGiveUp bool
}

// givingUpLasts is for how long a client that has given up is remembered.
const givingUpLasts = 10 * time.Second

// giveUps are the last moments at which clients gave up after a wait of quick.Slow, the newest first.
type giveUps [5]mono.Time

func (g *giveUps) note(now mono.Time) {
	copy(g[1:], g[:])
	g[0] = now
}

// clientsGiveUp leaves out those that gave up during a failover or a PAUSE that is over.
func (l *Lane) clientsGiveUp() bool {
	oldest := l.giveUps[len(l.giveUps)-1]
	return oldest > max(l.now().Add(-givingUpLasts), l.viewSince, l.resumed)
}

// Add merges the Stall of another lane of the same pool.
func (s *Stall) Add(other Stall) {
	s.Clients += other.Clients
	if other.Longest > s.Longest {
		s.Longest = other.Longest
		s.Why = other.Why
		s.Limit = other.Limit
	}
	s.LoginError = cmp.Or(s.LoginError, other.LoginError)
	s.SlowestLogin = max(s.SlowestLogin, other.SlowestLogin)
	s.ClientsGiveUp = s.ClientsGiveUp || other.ClientsGiveUp
}

func (l *Lane) stall() Stall {
	s := Stall{Clients: len(l.waiters.asked) + len(l.logins.pending), ClientsGiveUp: l.clientsGiveUp()}
	now := l.loop.Now()
	var at *hostPool
	var target Target
	consider := func(hp *hostPool, t Target, waited time.Duration) {
		if hp != nil && waited > s.Longest {
			s.Longest = waited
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
		// A failover that is over has made the wait longer, but it is not what the client waits for now.
		s.Why = l.whyLate(at, target, min(s.Longest, now.Sub(l.view.Since)))
		s.Limit = at.sharedLimit()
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
