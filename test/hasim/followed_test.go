package hasim

import (
	"slices"
	"time"

	"fencepost/actors/shard"
)

// The oracle's rule that writes resume without an operator when a server is writable and all standbys follow it, or when it has
// all that they have confirmed to a primary which is dead.

// followedLimit is how long that may take once a member gets answers from all of them.
const followedLimit = 5 * time.Second

// freshAnswer is the age of an answer after which a host no longer counts as answering. It is above the longest role_check_interval.
const freshAnswer = 1500 * time.Millisecond

// followed is the primary from which all standbys stream, or nil. With world.mu held.
func (w *world) followed() *server {
	if time.Now().Before(w.severed) {
		return nil // A connection that hangs brings no WAL.
	}
	standbys := slices.DeleteFunc(slices.Clone(w.servers), func(s *server) bool { return !s.id.InRecovery })
	for _, p := range w.servers {
		strays := func(s *server) bool { return !s.streamsFrom(p) || !p.wal.head.has(s.wal.head) }
		if len(standbys) > 0 && !p.id.ReadOnly && !slices.ContainsFunc(standbys, strays) {
			return p
		}
	}
	return nil
}

// lastPrimary is the address that a member had elected when it was killed.
type lastPrimary struct {
	addr string
	at   time.Time
}

// mayWriteElsewhere reports whether a member that was killed a moment ago had its primary at an address that is no longer listed. For all
// that the others know, it is only cut off and writes to another server. With world.mu held.
func (w *world) mayWriteElsewhere() bool {
	return slices.ContainsFunc(w.lastPrimaries, func(last lastPrimary) bool {
		isListed := slices.ContainsFunc(w.servers, func(s *server) bool { return s.addr == last.addr })
		return last.addr != "" && !isListed && time.Since(last.at) < w.plan.base.Election.SeatTTL()
	})
}

// mustElect is the server that a process has to elect by itself, or nil. As after the repair, only an operator can lower the floor, lift
// a bar or choose between two clusters. With oracle.mu and world.mu held.
func (o *oracle) mustElect(v *shard.View) *server {
	p := o.w.followed()
	if p == nil && !o.w.repaired {
		p = o.w.lossless
	}
	if p == nil || p.mayHaveLost() || floorExcludes(v, p.id.Timeline) {
		return nil
	}
	for _, s := range o.w.servers {
		last := o.shown[s.addr]
		if v.SystemID == 0 && last.SystemID == otherCluster {
			return nil
		}
		answers := last.Started.UnixMicro() == s.id.Started && time.Since(last.Asked) < freshAnswer
		if !answers && (s == p || s.id.InRecovery) {
			return nil
		}
	}
	return p
}

// awaitsOperator complains of a member that does not elect the server which all standbys follow. With oracle.mu held.
func (o *oracle) awaitsOperator(v *shard.View) {
	w, now := o.w, time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	p := o.mustElect(v)
	if p == nil || p != o.unelected || w.routes[v.Elected] == p || o.unelectedSince.Before(w.thawed) {
		o.unelected = p
		o.unelectedSince = now
		return
	}
	since := o.unelectedSince
	if now.Sub(since) > followedLimit && !w.excused(keepsItsPrimary|electsTheFollowed, incident{on: p, began: since, since: since}) {
		w.problem("all standbys follow %s, or it has all that they confirmed, since %v, and it is not elected: %s", p.addr, since.Sub(epoch), v.Explanation.Tell(now))
		o.unelected = nil
	}
}
