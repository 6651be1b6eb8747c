package lane

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/pgerr"
	"fencepost/internal/state"
)

// A RESET restores the value with which a server connection has logged in. Clients whose code may reset a setting of their connection
// string therefore get connections that have logged in with their values, and no other client may get those connections. Each set of
// values has a lane of its own, whose key has LoginSettings. The lanes of a pool divide its size among them (package permits).
//
// Clients attach only to the shared pool's lane. That lane passes their checkouts on, through Lanes, which makes the other lanes on demand.

// keepLoginSettingsLaneFor is how long a lane with LoginSettings stays without a connection and without a checkout.
const keepLoginSettingsLaneFor = 10 * time.Second

func (k PoolKey) hasLoginSettings() bool { return k.LoginSettings != state.Settings{} }

// withLoginSettings returns the spec for a lane with LoginSettings. min_pool_size applies to the shared pool's lane alone.
func (s *PoolSpec) withLoginSettings() *PoolSpec {
	c := *s
	c.Limits.MinSize = 0
	c.Keep = keepLoginSettingsLaneFor
	return &c
}

// tryPassOn sends a client's message on its way to the lane with the given LoginSettings. It reports false if the message is for l.
func (l *Lane) tryPassOn(settings state.Settings, m any) bool {
	if settings == (state.Settings{}) || l.key.hasLoginSettings() {
		return false
	}
	to := l.key
	to.LoginSettings = settings
	l.root.Send(l.parent, passOn{to: to, message: m, learnt: l.logins.learnt})
	return true
}

// passOn delivers a client's message to a lane with LoginSettings. For a Checkout, it makes that lane if necessary.
func (p *Lanes) passOn(ctx actor.Context, m passOn) {
	if co, isCheckout := m.message.(*Checkout); isCheckout {
		sharedRecord := p.lanes[m.to.Shared()]
		if sharedRecord == nil { // The sender has been stopped meanwhile.
			ctx.Send(co.From, &Refused{Req: co.Req, Err: pgerr.Shutdown()})
			return
		}
		shared := sharedRecord.lane
		p.lane(ctx, m.to, shared.spec)
		record := p.lanes[m.to]
		record.passedOnAt = p.Loop.Now()
		record.lane.stats = shared.stats // The shared pool's lane may have been retired and made again since the last checkout.
		record.lane.logins.learnt = m.learnt
	}
	if record := p.lanes[m.to]; record != nil {
		ctx.Send(record.pid, m.message)
	}
}

// waitsForOtherLoginSettings reports whether a client waits for a slot that another lane of the pool may be able to spare. The lane must
// then tell the ledger in time that the client is delayed.
func (hp *hostPool) waitsForOtherLoginSettings() bool { return hp.hungrySince != 0 && hp.wasCrowdedOut }

// retireIfLoginSettingsAreUnused is retireIfUnused for a lane with LoginSettings, which has no attached clients to count.
func (l *Lane) retireIfLoginSettingsAreUnused() {
	now := l.loop.Now()
	switch {
	case l.size() > 0 || len(l.waiters.asked) > 0:
		l.emptied = time.Time{}
	case l.emptied.IsZero():
		l.emptied = now
	case now.Sub(l.emptied) >= keepLoginSettingsLaneFor:
		l.root.Send(l.parent, unused{l.key})
	}
}
