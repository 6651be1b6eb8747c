package lane

import (
	"cmp"
	"time"

	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

// Stall says what the clients of a lane wait for. Unlike Row.Waiting, it also covers those that wait for a fence or in their login.
type Stall struct {
	Clients int
	Longest time.Duration
	// Why is the error that the client with the longest wait would get if its time were over. It is nil if nobody waits.
	Why *pgerr.Error
	// LoginError is the error of the last login to that client's server, or nil if that login has succeeded.
	LoginError *pgerr.Error
	// SlowestLogin is the age of the oldest login to a server that is under way.
	SlowestLogin time.Duration
}

// Add merges the Stall of another lane of the same pool.
func (s *Stall) Add(other Stall) {
	s.Clients += other.Clients
	if other.Longest > s.Longest {
		s.Longest = other.Longest
		s.Why = other.Why
	}
	s.LoginError = cmp.Or(s.LoginError, other.LoginError)
	s.SlowestLogin = max(s.SlowestLogin, other.SlowestLogin)
}

func (l *Lane) stall() Stall {
	s := Stall{Clients: len(l.waiters.asked) + len(l.logins.pending)}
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
