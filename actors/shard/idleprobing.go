package shard

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/monitor"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// Standbys are probed every monitor.StandbyInterval to protect the requests that clients send. While no client of any member sends
// anything, the shard rests: its standbys are probed as seldom as the primary, and no request passes to a server until they have been
// probed again (View.Resting). There are four states:
//
//	awake --unused for restAfterIdle--> closed
//	closed --still unused--> resting
//	closed, resting --used, or quick probes are needed for another reason--> waking
//	waking --each standby has answered or failed, or wakeTimeout is over--> awake
//
// In the state closed, the view says Resting, but the monitors still probe quickly. They slow down only in the state resting. By then, a
// request that began meanwhile has either seen that view or been counted. In the state waking, the standbys that rested are probed at once.
//
// Decision 0065 has the reasons.
const (
	restAfterIdle = 3 * time.Second
	// restAfterPeerIdle replaces restAfterIdle for the activity of other members, whose reports come only every few seconds and may be
	// lost.
	restAfterPeerIdle = 10 * time.Second
	// wakeTimeout is the time after which a probe counts as late. A shard that is awake also goes on without the answer of a late standby.
	wakeTimeout = time.Second
	// maxRestingProbeLatency is how quickly a standby must answer probes to be allowed to rest, because the next request has to wait for
	// one probe.
	maxRestingProbeLatency = 20 * time.Millisecond
)

// BeginKeepAwake records that a server connection is about to carry a request. The shard does not begin to rest until the matching
// EndKeepAwake. If the shard is resting already, the result is true, and the caller must send Wake to the shard's actor.
func (s *Shard) BeginKeepAwake() (needsWake bool) {
	s.users.Add(1) // This must precede reading the view. The actor publishes first, and then reads users.
	s.used.Store(true)
	return s.View().Resting
}

// EndKeepAwake ends what one call of BeginKeepAwake has begun.
func (s *Shard) EndKeepAwake() { s.users.Add(-1) }

// idleTracker tracks whether clients use the shard, and decides when the shard rests.
type idleTracker struct {
	lastUsedAt     time.Time // when a client of this process last used the shard
	peerLastUsedAt time.Time // when another member last needed this member's monitors
	reportsIdle    bool      // sent to the other members as evidence.Record.Idle
	mayProbeSlowly bool      // the monitors may probe at the resting pace
	wokenAt        time.Time // when mayProbeSlowly last became false
	isResting      bool      // View.Resting
}

// recordPeerActivity notes from another member's report when that member was last not idle.
func (r *idleTracker) recordPeerActivity(said evidence.Record) {
	if !said.Idle && said.At.After(r.peerLastUsedAt) {
		r.peerLastUsedAt = said.At
	}
}

// recordLocalActivity notes whether clients have used the shard since the actor's last message, and updates reportsIdle. A member that
// cannot probe one of its hosts never reports idle, because even its first write depends on the probes of the other members.
func (r *idleTracker) recordLocalActivity(now time.Time, s *Shard, m *monitors) {
	if s.used.Swap(false) || s.users.Load() > 0 {
		r.lastUsedAt = now
	}
	r.reportsIdle = now.Sub(r.lastUsedAt) >= restAfterIdle
	for _, w := range m.hosts {
		r.reportsIdle = r.reportsIdle && w.kind == monitor.Up && !w.late
	}
}

// updateRestingStandbys decides which standbys rest. calm says that there is no reason for quick probes other than use by clients.
func (r *idleTracker) updateRestingStandbys(ctx actor.Context, now time.Time, calm bool, m *monitors, list hostList) {
	quiet := calm && now.Sub(r.lastUsedAt) >= restAfterIdle && now.Sub(r.peerLastUsedAt) >= restAfterPeerIdle
	wakes := r.mayProbeSlowly && !quiet
	r.mayProbeSlowly = quiet
	if wakes {
		r.wokenAt = now
	}
	published := m.cfg.Shard.View().Resting
	r.isResting = false
	for _, h := range m.order {
		w := m.hosts[h.Host]
		switch {
		case !w.standby, w.late, w.kind != monitor.Up && w.kind != monitor.Connecting, !list.has(h.Host): // Quicker probes would reveal nothing more.
			w.rests = false
		case !quiet:
			w.rests = w.rests && (wakes || w.asked.Before(r.wokenAt)) && now.Before(r.wokenAt.Add(wakeTimeout))
		case w.kind == monitor.Up:
			near := w.probePace.isLowLatency()
			w.rests = near && published
			r.isResting = r.isResting || near
		}
		r.isResting = r.isResting || w.rests
		if wakes && w.rests {
			m.probe(ctx, h.Host)
		}
	}
}

// wakeDeadline returns when the shard stops waiting for the standbys that have rested, or zero if the shard is not waking.
func (r *idleTracker) wakeDeadline() time.Time {
	if r.mayProbeSlowly || !r.isResting {
		return time.Time{}
	}
	return r.wokenAt.Add(wakeTimeout)
}

// recordProbeLatency notes when a probe was sent, and how long its answer took.
func (w *watched) recordProbeLatency(o role.Observation) {
	w.asked = o.Asked
	w.probePace.record(o.Asked, o.Answered.Sub(o.Asked))
}
