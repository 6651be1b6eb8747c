package pool

import (
	"slices"
	"time"

	"fencepost/internal/monotime"
)

// expectedLoanTime is how long a waiter counts on the return of a backend from LendForInternalQuery, instead of opening a new one.
const expectedLoanTime = time.Second

// internalLoan is the lease of an idle backend for a short internal query. A loan must not change the size that the clients' load gives the
// pool. A waiter therefore waits for the lent backend instead of opening another, and the loan does not restart the backend's idle timeout.
type internalLoan struct {
	slot      *Slot // nil: there is no loan
	idleSince monotime.Time
}

// LendForInternalQuery leases the backend that has been idle longest, which clients are least likely to want. It returns nil if no backend is idle, or
// if one is lent already. The event Return ends the loan.
func (m *Machine) LendForInternalQuery(now monotime.Time) *Slot {
	if len(m.idle) == 0 || m.loan.slot != nil {
		return nil
	}
	s := m.idle[0]
	m.loan = internalLoan{slot: s, idleSince: s.since}
	m.dropIdle(s)
	m.enter(s, Leased, now)
	return s
}

// IsLentForInternalQuery reports whether LendForInternalQuery has leased the backend, and that loan has not ended yet.
func (m *Machine) IsLentForInternalQuery(s *Slot) bool { return s == m.loan.slot }

// dueBackFromLoan is the number of backends that will soon be back from a loan.
func (m *Machine) dueBackFromLoan(now monotime.Time) int {
	if m.loan.slot == nil || now.Sub(m.loan.slot.since) >= expectedLoanTime {
		return 0
	}
	return 1
}

func (m *Machine) endLoan(now monotime.Time, s *Slot, c Condition) {
	if s != m.loan.slot { // The backend was lost meanwhile.
		return
	}
	idleSince := m.loan.idleSince
	m.loan = internalLoan{}
	m.checkin(now, s, c)
	if s.state == Idle {
		s.since = idleSince
		m.dropIdle(s)
		m.idle = slices.Insert(m.idle, 0, s)
	}
	m.dial(now)
}
