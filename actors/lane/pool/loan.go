package pool

import (
	"slices"
	"time"

	"fencepost/internal/mono"
)

// loanPatience is how long a waiter counts on a lent backend.
const loanPatience = time.Second

// loan is the lease of an idle backend for a short query of Fencepost's own. The pool must keep the size that its clients give it. So a
// waiter counts on that backend instead of opening another, and the loan does not restart its idle timeout.
type loan struct {
	slot      *Slot // nil: there is no loan
	idleSince mono.Time
}

// Lend leases the backend that is idle longest, which clients are least likely to want. It returns nil if none is idle, or if one is lent
// already. Return ends the loan.
func (m *Machine) Lend(now mono.Time) *Slot {
	if len(m.idle) == 0 || m.loan.slot != nil {
		return nil
	}
	s := m.idle[0]
	m.loan = loan{slot: s, idleSince: s.since}
	m.dropIdle(s)
	m.enter(s, Leased, now)
	return s
}

// IsLent reports whether Lend has leased the backend, and Return has not come yet.
func (m *Machine) IsLent(s *Slot) bool { return s == m.loan.slot }

// lent is the number of backends that will soon be back from a loan.
func (m *Machine) lent(now mono.Time) int {
	if m.loan.slot == nil || now.Sub(m.loan.slot.since) >= loanPatience {
		return 0
	}
	return 1
}

func (m *Machine) endLoan(now mono.Time, s *Slot, c Condition) {
	if s != m.loan.slot { // It was lost meanwhile.
		return
	}
	idleSince := m.loan.idleSince
	m.loan = loan{}
	m.checkin(now, s, c)
	if s.state == Idle {
		s.since = idleSince
		m.dropIdle(s)
		m.idle = slices.Insert(m.idle, 0, s)
	}
	m.dial(now)
}
