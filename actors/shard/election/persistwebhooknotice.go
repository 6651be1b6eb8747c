package election

import (
	"fmt"
	"time"

	"fencepost/actors/shard/shardstate"
)

// The webhook delivers each notice only once, so the last notice is kept in the shard's record.

// ToRecord converts the notice to the form in which the shard's record stores it.
func (n Notice) ToRecord() *shardstate.WebhookNotice {
	return &shardstate.WebhookNotice{Primary: n.Leader.Name, Addresses: n.Leader.Addrs, Switchover: n.Stance == Leaving, Generation: n.Generation,
		SystemID: n.SystemID, PostedAt: shardstate.WallTime(n.Asked)}
}

// NoticeFromRecord is the reverse of Notice.ToRecord.
func NoticeFromRecord(n *shardstate.WebhookNotice, now time.Time) Notice {
	stance := Names
	if n.Switchover {
		stance = Leaving
	} else if n.Primary == "" {
		stance = Vacant
	}
	return Notice{Stance: stance, Leader: Server{Name: n.Primary, Addrs: n.Addresses}, Generation: n.Generation, SystemID: n.SystemID,
		Asked: shardstate.ToProcessClock(now, n.PostedAt)}
}

// webhookReport returns the report of the webhook, which is the source that pushes its notices, or nil if there is no webhook.
func (s *Sources) webhookReport() *report {
	for _, r := range s.reports {
		if r.Pushes {
			return r
		}
	}
	return nil
}

// noticeToRecord returns the webhook's last notice, with its outcome, for storing in the shard's record. It returns nil if there is no
// notice, or if the record is up to date.
func (s *Sources) noticeToRecord(m *Machine) *shardstate.WebhookNotice {
	r := s.webhookReport()
	if r == nil || r.heard.IsZero() {
		return nil
	}
	isSpent := !r.live(m.now, s.cfg.TTL) || r.floor < m.effectiveFloor() || s.dispute.overruled
	n := r.ToRecord()
	n.NoticeElectionVerdict = shardstate.NoticeElectionVerdict{
		IsObsolete:          isSpent,
		EndedVacancy:        r.vacated,
		PrimaryWhenPosted:   r.sitting,
		OldPrimaryStartTime: shardstate.WallTime(r.started),
	}
	old := m.record.WebhookNotice
	if old == nil || old.Generation < n.Generation || old.PostedAt.Before(n.PostedAt) {
		return n
	}
	if old.NoticeElectionVerdict == n.NoticeElectionVerdict {
		return nil
	}
	n.PostedAt = old.PostedAt
	n.OutcomeChangedAt = shardstate.WallTimeAfter(m.now, old.OutcomeChangedAt)
	return n
}

// restoreNotice adopts the webhook notice in the shard's record, if it is later than the last notice that this process has.
func (s *Sources) restoreNotice(m *Machine) {
	r, n := s.webhookReport(), m.record.WebhookNotice
	if r == nil || n == nil {
		return
	}
	// A PostedAt in the future is ignored, because it would renew the notice with every call.
	wasPostedAgain := n.Generation == r.Generation && n.PostedAt.After(r.Asked) && !n.PostedAt.After(m.now)
	if n.Generation <= r.Generation && !wasPostedAgain {
		return
	}
	r.Notice = NoticeFromRecord(n, m.now)
	r.heard = r.Asked
	r.floor = m.effectiveFloor()
	r.vacated = n.EndedVacancy
	r.sitting = n.PrimaryWhenPosted
	r.started = n.OldPrimaryStartTime
	r.expired = n.IsObsolete
	if n.IsObsolete {
		r.heard = r.heard.Add(-s.cfg.TTL)
		return
	}
	m.emit(SourceChanged{Why: fmt.Sprintf("%s (generation %d, received by an earlier process)", r.says(), r.Generation)})
}
