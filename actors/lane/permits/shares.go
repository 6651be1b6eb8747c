package permits

import (
	"time"

	"fencepost/internal/mono"
	"fencepost/internal/share"
)

const (
	// A demand is remembered for between one and two times peakPeriod. A lane itself reports it for up to two seconds after it has ended.
	peakPeriod = 750 * time.Millisecond
	// Shares hold for sharesLast, plus sharesLastPerPool for each pool. So dividing takes about 1 % of a core, however many pools there are.
	sharesLast        = 2 * time.Millisecond
	sharesLastPerPool = 20 * time.Microsecond
)

// peak is a number with its highest recent value.
type peak struct {
	present           int
	period            int64
	current, previous int // the highest values of that period and the one before
}

func (p *peak) highest(now mono.Time) int {
	period := int64(now) / int64(peakPeriod)
	switch period - p.period {
	case 0:
	case 1:
		p.previous, p.current = p.current, p.present
	default:
		p.previous, p.current = p.present, p.present
	}
	p.period = period
	return max(p.current, p.previous)
}

func (p *peak) add(now mono.Time, n int) {
	p.highest(now)
	p.present += n
	p.current = max(p.current, p.present)
}

func (s *Seat) setDemand(demand int) {
	s.account.demand.add(s.ledger.now, demand-s.demand)
	s.demand = demand
}

// divide brings the shares up to date. What a pool gets of one limit is its demand at the next.
func (v *server) divide() {
	now, all := v.ledger.now, v.fleet.accounts
	if now < v.divideAt {
		return
	}
	v.divideAt = now.Add(sharesLast + sharesLastPerPool*time.Duration(len(all)))
	for _, a := range all {
		a.share = a.demand.highest(now)
		if own := a.own(); own.size != NoLimit {
			a.share = min(a.share, own.size+own.reserve)
		}
		a.share += a.beyond
	}
	divideEach(v.limits[:ofFleet])
	v.demand = demandOf(all)
	divideEach(v.limits[ofFleet:])
	for _, a := range all {
		a.rerank()
	}
}

// demandOf adds the headroom to the shares, so that it costs a member with little work none of the places that it needs.
func demandOf(all []*account) int {
	var ordinary, extras, headroom int
	for _, a := range all {
		if a.share > 0 {
			ordinary += a.share
			extras += a.extras
			headroom = max(headroom, a.quick)
		}
	}
	return ordinary + max(extras, headroom)
}

// divideEach may take the limits of one scope in any order, because they have no pool in common.
func divideEach(byScope []map[string]*limit) {
	var demands []int
	for _, limits := range byScope {
		for _, l := range limits {
			if l.size == NoLimit {
				continue
			}
			l.countTenancy()
			demands = demands[:0]
			for _, a := range l.accounts {
				demands = append(demands, a.share)
			}
			for i, n := range share.Divide(l.places()-l.headroom(), demands) {
				l.accounts[i].share = n
			}
		}
	}
}
