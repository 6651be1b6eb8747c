package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/role"
)

// A stray is a server that was promoted by hand while another one holds the manager's lock and takes writes. The manager will rewind
// it, so following its timeline would lose writes. This is the one place where a source keeps the floor down, and a late source would
// do the very same for a deposed primary. So it takes a read of the lock itself, asked for after the promotion was seen.
type stray struct {
	host      role.Host
	timeline  uint32
	since     time.Time
	confirmed bool
}

// confirmWithin is how long writes wait for that read. Without it the floor rises.
const confirmWithin = 2 * time.Second

type strays struct {
	list     []stray
	stranded time.Time // since when only the floor of a rewound stray is in the way; zero: it is not
	forgot   time.Time // the last ForgetDue
}

func (s *strays) has(h *host) bool {
	return slices.ContainsFunc(s.list, func(x stray) bool { return x.host == h.Host })
}

func (s *strays) unconfirmed() bool {
	return slices.ContainsFunc(s.list, func(x stray) bool { return !x.confirmed })
}

// awaited reports whether the first election waits for a lock, as it does for a host.
func (s *Sources) awaited() bool {
	return !s.cfg.Hint && slices.ContainsFunc(s.reports, func(r *report) bool { return r.Lock && r.heard.IsZero() && r.failure == "" })
}

// screen finds the strays before the floor rises. false: the floor waits for the first election, since a stray may answer before
// the holder and the lock do.
func (s *Sources) screen(m *Machine) bool {
	var lock *report
	for _, r := range s.reports {
		switch {
		case !r.Lock || s.cfg.Hint || s.dispute.overruled:
		case m.elected == nil && m.last == "" && m.Waiting():
			return false
		case s.Obeyed(m, r.Name) && r.Stance != Abstains && (lock == nil || r.outranks(lock)):
			lock = r
		}
	}
	if lock == nil {
		s.strays = strays{forgot: s.strays.forgot}
		return true
	}
	holder := lock.holder(m)
	if holder != nil && lock.failure == "" {
		s.strays.suspect(m, lock, holder)
	}
	s.strays.review(m, lock, holder)
	if len(s.strays.list) > 0 {
		if s.choose(m); lock.ignored != "" { // source_ttl bounds only a notice that is followed
			s.strays.list = nil
		}
	}
	s.strays.strand(m, lock, s.cfg.TTL)
	return true
}

func (s *strays) suspect(m *Machine, lock *report, holder *host) {
	for _, h := range m.hosts {
		if t := h.out(m.floor.SystemID).Timeline; m.votes(h) && !lock.names(h) && t > holder.rec.Evidence().Timeline && !s.has(h) {
			s.list = append(s.list, stray{host: h.Host, timeline: t, since: m.now})
			m.probe(holder)
		}
	}
}

// review confirms strays and drops them. A confirmed one stays through a restart of the holder, which has writes by now that it lacks.
func (s *strays) review(m *Machine, lock *report, holder *host) {
	kept := s.list[:0]
	for _, x := range s.list {
		switch h := m.find(x.host); {
		case h == nil, lock.names(h), x.timeline <= m.bar():
			continue
		case x.confirmed && standbyUpTo(h, x.timeline-1):
			h.outs = nil
			continue
		case x.confirmed:
		case holder == nil, !m.now.Before(x.since.Add(confirmWithin)):
			continue
		case lock.heard.After(x.since) && holder.rec.Evidence().Asked.After(x.since):
			x.confirmed = true
			m.emit(SourceChanged{Why: fmt.Sprintf("%s is on timeline %d and is not followed: %s, which is writable", x.host, x.timeline, lock.says()), Warn: true})
		}
		kept = append(kept, x)
	}
	s.list = kept
}

// standbyUpTo reports whether a host is a standby that has shown no later timeline since it started.
func standbyUpTo(h *host, timeline uint32) bool {
	return h.rec.Last().Verdict == role.InRecovery && h.named.Timeline <= timeline
}

// raisedFloor reports whether the floor rests on a host, as seen here or by another member.
func raisedFloor(m *Machine, h *host) bool {
	o := h.out(m.floor.SystemID)
	return o.Verdict.OutOfRecovery() && o.Timeline == m.bar() || m.claim.Host == h.Host && m.claim.Floor.Timeline == m.bar()
}

// strand asks for a FORGET when a stray did raise the floor and is gone: lock and history name a writable server below the floor, and
// every other host answers as a standby that is not ahead of it. The stray must be among them: an unlisted one may be the real primary.
func (s *strays) strand(m *Machine, lock *report, ttl time.Duration) {
	stranded := m.elected == nil && lock.Stance == Names && lock.SystemID == m.floor.SystemID && lock.Timeline != 0 && lock.Timeline < m.bar() &&
		slices.ContainsFunc(m.hosts, lock.names) && slices.ContainsFunc(m.hosts, func(h *host) bool { return !lock.names(h) && raisedFloor(m, h) })
	oldest := lock.heard
	for _, h := range m.hosts {
		last := h.rec.Last()
		if lock.names(h) {
			stranded = stranded && !m.doubted(h) && last.Timeline == lock.Timeline
		} else {
			stranded = stranded && standbyUpTo(h, lock.Timeline)
		}
		if last.Asked.Before(oldest) {
			oldest = last.Asked
		}
	}
	switch {
	case !stranded:
		s.stranded = time.Time{}
	case s.stranded.IsZero():
		s.stranded = m.now
	case oldest.After(s.stranded) && !m.now.Before(s.forgot.Add(ttl)):
		s.forgot = m.now
		m.emit(ForgetDue{fmt.Sprintf("%s, its history ends on timeline %d, and all other hosts are standbys", lock.says(), lock.Timeline)})
	}
}
