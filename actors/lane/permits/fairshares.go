package permits

import (
	"time"

	"fencepost/internal/fairshare"
	"fencepost/internal/monotime"
)

const (
	// A pool's peak demand is remembered for between one and two times peakPeriod. In addition, a lane keeps reporting a demand for up to
	// two seconds after the demand has ended.
	peakPeriod = 750 * time.Millisecond
	// Computed shares stay valid for sharesTTL, plus sharesTTLPerPool for each pool. Computing them therefore takes about 1 % of a core,
	// however many pools there are.
	sharesTTL        = 2 * time.Millisecond
	sharesTTLPerPool = 20 * time.Microsecond
)

// recentPeak tracks a number together with its highest recent value.
type recentPeak struct {
	present           int
	period            int64
	current, previous int // the highest values in period and in the period before it
}

func (p *recentPeak) highest(now monotime.Time) int {
	period := int64(now) / int64(peakPeriod)
	switch period - p.period {
	case 0:
	case 1:
		p.previous = p.current
		p.current = p.present
	default:
		p.previous = p.present
		p.current = p.present
	}
	p.period = period
	return max(p.current, p.previous)
}

func (p *recentPeak) add(now monotime.Time, n int) {
	p.highest(now)
	p.present += n
	p.current = max(p.current, p.present)
}

func (s *LaneAccount) setDemand(demand int) {
	s.account.demand.add(s.ledger.now, demand-s.demand)
	s.demand = demand
}

// updateShares recomputes the pools' fair shares of the connection limits, if the shares have expired. It divides the limits among the
// pools in the order of limitScope (database, user, server and so on). What a pool gets of one limit is what it asks of the next.
func (v *serverLimits) updateShares() {
	now, all := v.ledger.now, v.fleet.accounts
	if now < v.sharesExpireAt {
		return
	}
	v.sharesExpireAt = now.Add(sharesTTL + sharesTTLPerPool*time.Duration(len(all)))
	for _, a := range all {
		a.fairShare = a.demand.highest(now)
		if own := a.poolLimit(); own.size != NoLimit {
			a.fairShare = min(a.fairShare, own.size+own.reserve)
		}
		a.fairShare += a.overflowConns
	}
	divideEachLimit(v.limits[:fleetScope])
	v.demand = fleetDemandOf(all)
	divideEachLimit(v.limits[fleetScope:])
	for _, a := range all {
		a.rerank()
	}
}

// fleetDemandOf returns how many connections this process asks of the fleet's limit: the pools' shares plus the headroom, the slots that
// are kept free of ordinary work. The headroom is added so that it does not take away any of the slots that a member with little work
// needs.
func fleetDemandOf(all []*poolAccount) int {
	var ordinary, extras, headroom int
	for _, a := range all {
		if a.fairShare > 0 {
			ordinary += a.fairShare
			extras += a.quickConns
			headroom = max(headroom, a.quickPoolSize)
		}
	}
	return ordinary + max(extras, headroom)
}

// divideEachLimit divides each limit among its pools, scope by scope, and stores the results in their fairShare. The limits of one scope
// may be taken in any order, because they have no pool in common.
func divideEachLimit(byScope []map[string]*limit) {
	var demands []int
	for _, limits := range byScope {
		for _, l := range limits {
			if l.size == NoLimit {
				continue
			}
			l.updatePoolStats()
			demands = demands[:0]
			for _, a := range l.accounts {
				demands = append(demands, a.fairShare)
			}
			for i, n := range fairshare.Divide(l.effectiveSize()-l.headroom(), demands) {
				l.accounts[i].fairShare = n
			}
		}
	}
}
