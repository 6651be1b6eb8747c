package permits

import (
	"slices"
	"time"

	"fencepost/internal/monotime"
)

// LaneCallbacks is implemented by the owner of a LaneAccount. Its methods are called on any goroutine, and must not block.
type LaneCallbacks interface {
	// OnPermitOffered is called when a permit has been set aside for the lane. The lane must call Acquire or DeclineOffer.
	OnPermitOffered()
	// OnReclaimRequested is called when other lanes need permits. The lane must pass its idle connections to MustCloseForOthers, and each
	// of its other connections when that becomes idle.
	OnReclaimRequested()
}

// PermitRequest describes why a lane needs a permit.
type PermitRequest struct {
	// Demand is how many connections the lane wants in all, including those for its waiting clients. It is 0 if no client needs this
	// connection, as for min_pool_size. The lane then takes only a free slot, and does not wait.
	Demand int
	// NeedsLogin says that none of the pool's open connections would help.
	NeedsLogin bool
	// IsDelayed says that a client has waited for BusyClientGap.
	IsDelayed bool
	// HasWaitedLong says that a client has waited for PoolStuckAfter.
	HasWaitedLong bool
	// MayUseReservePool allows the permit to come from reserve_pool_size.
	MayUseReservePool bool
}

// LaneAccount is a lane's access to the account of its pool. Permits belong to the pool's account, so one lane may release a permit that
// another lane has acquired.
type LaneAccount struct {
	ledger        *Ledger
	account       *poolAccount
	lane          LaneCallbacks
	quickWaiter   *LaneAccount // a second account that waits for the lane's quick connections; it is not in account.lanes
	isQuickWaiter bool         // this account is the quickWaiter of another

	demand        int
	slowLeaseTime time.Duration
	longLeases    LongLeases // as last reported
	pendingLogins int        // logins that are under way
	unusedConns   int        // connections that have been idle for UnusedAfter, as last reported
	closingConns  int        // connections that the lane is closing because MustCloseForOthers said so
	isReclaiming  bool       // the lane passes its connections to MustCloseForOthers

	request       PermitRequest
	waitsAt       *limit // the limit in whose queue the account waits, or nil
	queueIndex    int    // the position in waitsAt.queue
	rank          waitRank
	rankedAt      monotime.Time // when the account got its rank
	isOffered     bool
	reservedAt    []*limit
	reservedUntil monotime.Time
}

// OpenLaneAccount creates a lane's account for a pool, and applies the given limits.
func (g *Ledger) OpenLaneAccount(p PoolKey, c PoolLimits, lane LaneCallbacks) *LaneAccount {
	g.lock()
	defer g.unlock()
	a := g.server(p.Host).account(p, c.DBName)
	s := &LaneAccount{ledger: g, account: a, lane: lane}
	s.quickWaiter = &LaneAccount{ledger: g, account: a, lane: lane, isQuickWaiter: true}
	a.lanes = append(a.lanes, s)
	a.configure(c)
	return s
}

// Configure applies the settings of a reload.
func (s *LaneAccount) Configure(c PoolLimits) {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.configure(c)
}

// Close removes the account from the ledger. The lane must have released its permits. A second call does nothing.
func (s *LaneAccount) Close() {
	s.ledger.lock()
	defer s.ledger.unlock()
	a := s.account
	if !slices.Contains(a.lanes, s) {
		return
	}
	s.quickWaiter.dequeue()
	s.stopWaiting()
	s.quickWaiter.declineOffer()
	s.declineOffer()
	s.setDemand(0)
	s.setPendingLogins(0)
	s.addClosing(-s.closingConns)
	a.lanes = without(a.lanes, s)
	if len(a.lanes) == 0 {
		a.close()
	}
}

// Acquire takes a permit, which is the right to one server connection, and reports whether one was available. If none was and want.Demand
// is above 0, the account waits in a queue until OnPermitOffered is called or the lane calls StopWaiting.
func (s *LaneAccount) Acquire(want PermitRequest) bool {
	s.ledger.lock()
	defer s.ledger.unlock()
	if s.isOffered {
		s.isOffered = false
		return true
	}
	if want.Demand == 0 && s.waitsAt != nil {
		return false
	}
	s.request = want
	s.setDemand(max(s.demand, want.Demand))
	s.account.refreshHeadroom()
	full := s.fullLimit()
	switch {
	case full == nil:
		s.takePermit()
		s.account.server.fleet.requestReclaim() // An overdue listener may have exceeded the fleet's limit.
	case want.Demand > 0:
		s.waitAt(full)
	}
	return full == nil
}

// StopWaiting withdraws the request of a lane whose clients no longer wait. If a connection is already being closed to give the pool its
// fair share, the lane is still offered that permit.
func (s *LaneAccount) StopWaiting() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.starvedSince = 0
	isOnItsWay := s.waitsAt != nil && s.rank == belowShare && s.waitsAt.closing > 0
	if !isOnItsWay {
		s.stopWaiting()
	}
}

// HasFairShareOffer reports whether the lane has been offered a permit for its pool's fair share. The lane should use that permit even if
// no client waits at this moment. Otherwise the pool that gave it up would log in again, only to lose the connection at the next short
// wait.
func (s *LaneAccount) HasFairShareOffer() bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return s.isOffered && s.rank == belowShare
}

// DeclineOffer passes on a permit that was offered and not acquired.
func (s *LaneAccount) DeclineOffer() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.declineOffer()
}

func (s *LaneAccount) declineOffer() {
	if s.isOffered {
		s.isOffered = false
		s.addPermits(-1)
		offerFreeSlots(s.account.limits...)
	}
}

// addPermits adds n permits to the pool's account. If s is a lane's second account (isQuickWaiter), they are for the connections of
// quick_pool_size, which come on top of the pool's size. Otherwise they count against the pool's size.
func (s *LaneAccount) addPermits(n int) {
	if s.isQuickWaiter {
		s.account.addQuickConns(n)
		return
	}
	s.account.addPermits(n)
}

// Release gives a permit back.
func (s *LaneAccount) Release() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.noteProgress(s.ledger.now)
	s.addClosing(-min(s.closingConns, 1)) // Even if this is not the connection that was to be closed, one fewer needs closing.
	s.account.addPermits(-1)
	offerFreeSlots(s.account.limits...)
}

// LaneUsage is a lane's report of how it uses its connections.
type LaneUsage struct {
	Demand         int
	UnusedConns    int           // connections that have been idle for UnusedAfter
	LastProgressAt monotime.Time // when an ordinary connection last became idle
	SlowLeaseTime  time.Duration // how long the lane's slower leases last, up to MaxSlowLeaseTime
	LongLeases     LongLeases
}

// LongLeases describes the connections that have been leased to one client for at least PoolStuckAfter. The connections of quick_pool_size
// are left out.
type LongLeases struct {
	Count       int
	NewestStart monotime.Time // when the latest of these leases began
}

// ReportUsage is called by a lane about once a second while it has connections, and more often while it waits.
func (s *LaneAccount) ReportUsage(u LaneUsage) {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.setDemand(u.Demand)
	s.longLeases = u.LongLeases
	s.unusedConns = u.UnusedConns
	s.slowLeaseTime = u.SlowLeaseTime
	if u.LastProgressAt > s.account.lastProgressAt {
		s.account.noteProgress(u.LastProgressAt)
	}
	if s.ledger.now >= s.reservedUntil {
		offerFreeSlots(s.dropReservedSlots()...)
	}
	for _, l := range s.account.limits {
		l.growLearnedLimit()
	}
	s.restoreHeadroom()
	enforceLimits(s.account.limits...)
}

// SetPendingLogins tells the ledger how many of the lane's permits are for logins that are under way.
func (s *LaneAccount) SetPendingLogins(n int) {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.setPendingLogins(n)
}

func (s *LaneAccount) setPendingLogins(n int) {
	if a := s.account; !a.pool.IsListener {
		a.server.pendingLogins += n - s.pendingLogins
		s.pendingLogins = n
	}
}

// BlockingLimitName returns the name of a shared limit that has no slot for the lane's last request. It returns "" if there is none, or if
// the pool's own size is what blocks the request.
func (s *LaneAccount) BlockingLimitName() string {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	if full := s.fullLimit(); full != nil {
		return limitNames[full.scope]
	}
	return ""
}

// PoolUsed is the number of connections that count against the pool's size.
func (s *LaneAccount) PoolUsed() int {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return s.account.wholePoolLimit().used
}

// UsedWithOtherLoginSettings is the part of PoolUsed that belongs to the pool's other accounts.
func (s *LaneAccount) UsedWithOtherLoginSettings() int {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return s.account.wholePoolLimit().used - s.account.poolLimit().used
}
