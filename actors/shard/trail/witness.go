package trail

import "fencepost/internal/role"

// strangers are the standbys whose positions are not of the primary's line.
func (t *Trail) strangers() map[role.Host]bool {
	hosts := map[role.Host]bool{}
	for _, s := range t.standbys {
		if h := s.last.Host; h != t.line.last.Host && t.Lag(s.last).Astray != "" {
			hosts[h] = true
		}
	}
	return hosts
}

// question counts against the fork whatever any standby has received of the former line, at an answer of the primary.
//
// The timeline that a standby shows may be an old one, so its positions have to say whose WAL it holds. It is the former primary's
// if the new one does not have that much, or if the standby is left behind without ever having been seen to follow.
func (t *Trail) question(primary role.Observation) {
	f, final := t.former, false
	// While the former primary answers, it knows better what its WAL holds.
	speaks := f.over || primary.Asked.Sub(f.last.Answered) < grace
	for _, s := range t.standbys {
		o := s.answeredBy(primary.Asked)
		if o.LSN == 0 || f.dismissed[o.Host] || o.SystemID != f.last.SystemID {
			continue
		}
		before, held := f.witnesses[o.Host], o.LSN
		if !o.Asked.Before(f.replaced) {
			if f.witnesses[o.Host] = o.LSN; speaks {
				held = min(held, f.last.Flushed)
			}
		}
		moves, stuck := before != 0 && o.LSN > before, s.told && o.LSN == before
		switch {
		case o.Timeline > f.last.Timeline, o.LSN > f.tail.Fork && (o.LSN == primary.Flushed || o.LSN < primary.Flushed && moves):
			f.dismissed[o.Host] = true // it follows
			continue
		case o.LSN <= f.tail.Fork, !exceeds(o.LSN, primary) && !stuck:
			continue
		case o.Host == f.last.Host:
			f.own = max(f.own, held)
		default:
			f.others = max(f.others, held)
		}
		if stuck && held == o.LSN {
			f.dismissed[o.Host], final = true, true
		}
	}
	t.tell(final)
}
