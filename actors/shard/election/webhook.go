package election

import (
	"fmt"
	"time"

	"fencepost/actors/shard/known"
)

// A source that pushes says each notice once, so the last one is part of the shard's record.

// Kept is the notice as a record has it.
func (n Notice) Kept() *known.Notice {
	return &known.Notice{Primary: n.Leader.Name, Addresses: n.Leader.Addrs, Switchover: n.Stance == Leaving, Generation: n.Generation,
		SystemID: n.SystemID, Posted: known.Stamp(n.Asked)}
}

// NoticeOf is the reverse of Kept.
func NoticeOf(n *known.Notice, now time.Time) Notice {
	stance := Names
	if n.Switchover {
		stance = Leaving
	} else if n.Primary == "" {
		stance = Vacant
	}
	return Notice{Stance: stance, Leader: Server{Name: n.Primary, Addrs: n.Addresses}, Generation: n.Generation, SystemID: n.SystemID,
		Asked: known.Past(now, n.Posted)}
}

// pushed returns the report of the source that pushes, or nil.
func (s *Sources) pushed() *report {
	for _, r := range s.reports {
		if r.Pushes {
			return r
		}
	}
	return nil
}

// changedNotice returns what the record has to say of the last notice, and nil if it says that already.
func (s *Sources) changedNotice(m *Machine) *known.Notice {
	r := s.pushed()
	if r == nil || r.heard.IsZero() {
		return nil
	}
	isSpent := !r.live(m.now, s.cfg.TTL) || r.floor < m.bar() || s.dispute.overruled
	n := r.Kept()
	n.Fate = known.Fate{Spent: isSpent, Vacated: r.vacated, Sitting: r.sitting, Started: known.Stamp(r.started)}
	old := m.record.Notice
	if old == nil || old.Generation < n.Generation || old.Posted.Before(n.Posted) {
		return n
	}
	if old.Fate == n.Fate {
		return nil
	}
	n.Posted = old.Posted
	n.Changed = known.StampAfter(m.now, old.Changed)
	return n
}

// recall takes over the record's notice, if that is later than the last one here.
func (s *Sources) recall(m *Machine) {
	r, n := s.pushed(), m.record.Notice
	if r == nil || n == nil {
		return
	}
	// A time that has not come yet would renew the notice with every call.
	wasPostedAgain := n.Generation == r.Generation && n.Posted.After(r.Asked) && !n.Posted.After(m.now)
	if n.Generation <= r.Generation && !wasPostedAgain {
		return
	}
	r.Notice = NoticeOf(n, m.now)
	r.heard = r.Asked
	r.floor = m.bar()
	r.vacated, r.sitting, r.started, r.expired = n.Vacated, n.Sitting, n.Started, n.Spent
	if n.Spent {
		r.heard = r.heard.Add(-s.cfg.TTL)
		return
	}
	m.emit(SourceChanged{Why: fmt.Sprintf("%s (generation %d, received by an earlier process)", r.says(), r.Generation)})
}
