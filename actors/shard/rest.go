package shard

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/monitor"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// Standbys are asked every monitor.StandbyInterval for the sake of what clients send. While no client of any member sends anything, the
// shard rests: they are asked as seldom as the primary, and nothing passes to a server until they have been asked again (View.Resting).
//
//	awake   --unused for restAfter--> closed   the view says Resting; the monitors are still quick
//	closed  --still unused---------> resting  only now do they slow down: who began to send meanwhile has seen the view, or was counted
//	closed, resting --used, or not calm--> waking   the standbys that rested are asked at once
//	waking  --each has answered or failed, or wakeLimit is over--> awake
//
// Decision 0065 has the reasons.
const (
	restAfter = 3 * time.Second
	// peerRestAfter is restAfter for another member's word, which comes every few seconds and may be lost.
	peerRestAfter = 10 * time.Second
	// wakeLimit is when a probe is late: an awake shard, too, goes on without that standby's word.
	wakeLimit = time.Second
	// nearby is how soon a standby must answer to be left to rest, since the next request waits for as long.
	nearby = 20 * time.Millisecond
)

// Use says that a server connection is about to carry a request, until Unuse. The shard does not begin to rest meanwhile. If it rests
// already, the result is true, and the caller sends its actor Wake.
func (s *Shard) Use() (rests bool) {
	s.users.Add(1) // before the view is read; the actor publishes, and then reads this
	s.used.Store(true)
	return s.View().Resting
}

// Unuse ends one Use.
func (s *Shard) Unuse() { s.users.Add(-1) }

// rest is whether the shard is used, and what follows from that.
type rest struct {
	used     time.Time // by a client of this process, last
	peerUsed time.Time // when another member last had need of this one's monitors
	idle     bool      // what the others are told: see evidence.Record.Idle
	quiet    bool      // monitors may be slow
	woken    time.Time // when quiet ended
	closed   bool      // View.Resting
}

// hear takes another member's word.
func (r *rest) hear(said evidence.Record) {
	if !said.Idle && said.At.After(r.peerUsed) {
		r.peerUsed = said.At
	}
}

// look notes the use since the last message. A member that cannot ask a host depends on the others for its first write, too.
func (r *rest) look(now time.Time, s *Shard, m *monitors) {
	if s.used.Swap(false) || s.users.Load() > 0 {
		r.used = now
	}
	r.idle = now.Sub(r.used) >= restAfter
	for _, w := range m.hosts {
		r.idle = r.idle && w.kind == monitor.Up && !w.late
	}
}

// step decides which standbys rest. calm: nothing but use calls for quick probes.
func (r *rest) step(ctx actor.Context, now time.Time, calm bool, m *monitors, list hostList) {
	quiet := calm && now.Sub(r.used) >= restAfter && now.Sub(r.peerUsed) >= peerRestAfter
	wakes := r.quiet && !quiet
	if r.quiet = quiet; wakes {
		r.woken = now
	}
	published := m.cfg.Shard.View().Resting
	r.closed = false
	for _, h := range m.order {
		w := m.hosts[h.Host]
		switch {
		case !w.standby, w.late, w.kind != monitor.Up && w.kind != monitor.Connecting, !list.has(h.Host): // a quick monitor would know no more
			w.rests = false
		case !quiet:
			w.rests = w.rests && (wakes || w.asked.Before(r.woken)) && now.Before(r.woken.Add(wakeLimit))
		case w.kind == monitor.Up:
			near := w.probePace.isNear()
			w.rests, r.closed = near && published, r.closed || near
		}
		r.closed = r.closed || w.rests
		if wakes && w.rests {
			m.probe(ctx, h.Host)
		}
	}
}

// next is when waking ends at the latest; zero: the shard is not waking.
func (r *rest) next() time.Time {
	if r.quiet || !r.closed {
		return time.Time{}
	}
	return r.woken.Add(wakeLimit)
}

// timed notes when a probe was asked, and how long its answer took.
func (w *watched) timed(o role.Observation) {
	w.asked = o.Asked
	w.probePace.note(o.Asked, o.Answered.Sub(o.Asked))
}
