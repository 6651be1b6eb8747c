package shard

import (
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/walhistory"
)

// logWALEvents logs and counts the events that the WAL history has derived from the hosts' positions. It must run after the view is
// published, because publishing the view opens a failover's entry in Shard.Stories.
func logWALEvents(a *decider, now time.Time) {
	a.mem.trail.RetainHosts(a.list.has)
	for _, h := range a.list {
		if h.Role != election.RoleAny {
			a.mem.trail.AddHostToCommitTracking(h.Host)
		}
	}
	for _, e := range a.mem.trail.TakeEvents() {
		switch e := e.(type) {
		case walhistory.StandbyLeftBehind:
			a.logTransition(now, zerolog.WarnLevel, "left behind", e.Host, e.Why)
		case walhistory.StandbyFollowsAgain:
			a.logTransition(now, zerolog.InfoLevel, "follows", e.Host, "it replays the primary's WAL again")
		case walhistory.LostTail:
			a.cfg.Shard.Stories.Tail(string(e.OldPrimary), e.String())
			if !e.MayHaveLostCommits {
				a.logTransition(now, zerolog.InfoLevel, "unconfirmed tail", e.OldPrimary, e.String())
				continue
			}
			a.recordLostTail(now, e)
			c := &a.mem.history.counts
			c.LostBytes = c.LostBytes + e.Bytes - e.PreviouslyReportedBytes
			c.LostSince = e.Since
			if e.PreviouslyReportedBytes == 0 {
				c.LostTails++
			}
			a.logTransition(now, zerolog.WarnLevel, "lost tail", e.OldPrimary, e.String())
		}
	}
}
