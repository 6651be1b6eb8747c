package shard

import (
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/trail"
)

// tellTrail logs and counts what the positions of the hosts have shown. It comes behind the view, which opens a failover's story.
func tellTrail(a *decider, now time.Time) {
	a.mem.trail.Keep(a.list.has)
	for _, h := range a.list {
		if h.Role != election.Any {
			a.mem.trail.Expect(h.Host)
		}
	}
	for _, e := range a.mem.trail.News() {
		switch e := e.(type) {
		case trail.LeftBehind:
			a.logTransition(now, zerolog.WarnLevel, "left behind", e.Host, e.Why)
		case trail.Follows:
			a.logTransition(now, zerolog.InfoLevel, "follows", e.Host, "it replays the primary's WAL again")
		case trail.Tail:
			a.cfg.Shard.Stories.Tail(string(e.From), e.String())
			if !e.Lost {
				a.logTransition(now, zerolog.InfoLevel, "unconfirmed tail", e.From, e.String())
				continue
			}
			a.recordLostTail(now, e)
			c := &a.mem.history.counts
			if c.LostBytes, c.LostSince = c.LostBytes+e.Bytes-e.Told, e.Since; e.Told == 0 {
				c.LostTails++
			}
			a.logTransition(now, zerolog.WarnLevel, "lost tail", e.From, e.String())
		}
	}
}
