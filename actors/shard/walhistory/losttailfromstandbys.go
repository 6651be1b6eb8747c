package walhistory

import "fencepost/internal/role"

// nonFollowingStandbys returns the standbys that do not replay the primary's WAL.
func (t *History) nonFollowingStandbys() map[role.Host]bool {
	hosts := map[role.Host]bool{}
	for _, s := range t.standbys {
		if h := s.last.Host; h != t.primary.last.Host && t.StandbyLag(s.last).Astray != "" {
			hosts[h] = true
		}
	}
	return hosts
}

// measureTailFromStandbys measures the lost tail, which is the former primary's WAL that never reached the new primary. It uses how much of
// that WAL the standbys have received beyond the position where the timelines fork. It runs at each answer of the current primary.
//
// The timeline that a standby shows may be out of date, so its positions have to show whose WAL it holds. The WAL is the former primary's
// if the new primary does not have that much, or if the standby is left behind without ever having been seen to follow the new primary.
func (t *History) measureTailFromStandbys(primary role.Observation) {
	f, final := t.formerPrimary, false
	// While the former primary answers, its own flush position limits how much of its WAL a standby can hold.
	trustsFormerPrimary := f.isFinal || primary.Asked.Sub(f.last.Answered) < followGracePeriod
	for _, s := range t.standbys {
		o := s.observationAsOf(primary.Asked)
		if o.LSN == 0 || f.ignoredHosts[o.Host] || o.SystemID != f.last.SystemID {
			continue
		}
		before, held := f.standbyLSNs[o.Host], o.LSN
		if !o.Asked.Before(f.replacedAt) {
			f.standbyLSNs[o.Host] = o.LSN
			if trustsFormerPrimary {
				held = min(held, f.last.Flushed)
			}
		}
		moves, stuck := before != 0 && o.LSN > before, s.reportedLeftBehind && o.LSN == before
		switch {
		case o.Timeline > f.last.Timeline, o.LSN > f.reportedTail.ForkLSN && (o.LSN == primary.Flushed || o.LSN < primary.Flushed && moves):
			f.ignoredHosts[o.Host] = true // it follows the new primary
			continue
		case o.LSN <= f.reportedTail.ForkLSN, !isAheadOfPrimary(o.LSN, primary) && !stuck:
			continue
		case o.Host == f.last.Host:
			f.ownStandbyLSN = max(f.ownStandbyLSN, held)
		default:
			f.receivedByOthers = max(f.receivedByOthers, held)
		}
		if stuck && held == o.LSN {
			f.ignoredHosts[o.Host], final = true, true
		}
	}
	t.reportLostTail(final)
}
