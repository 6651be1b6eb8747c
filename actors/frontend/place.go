package frontend

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/eventloop"
)

// place is what all sessions of a loop have in common. Each pays one pointer for it.
type place struct {
	deps     *Deps
	loop     eventloop.Loop
	sessions *Sessions
	root     *actor.RootContext

	origin    time.Time   // of moments
	checkouts []*checkout // spare ones
	whos      map[who]*who
	greetings sizedCache[greeted, *greeting]
	preludes  preludeCache
	wasted    map[sequenceSource]time.Duration // see maxWaste
	// manyLocksUntil says, by host, until when a server counts as having too many locks to list them on a guess.
	manyLocksUntil map[string]moment
	standbyReads   standbyReads
	leases         spareLeases
}

// maxSpareCheckouts bounds the checkouts that a place keeps for later.
const maxSpareCheckouts = 1024

// who is a client's names; immutable.
type who struct{ user, database string }

var unnamed who

func (p *place) named(w who) *who {
	if known := p.whos[w]; known != nil {
		return known
	}
	return remember(&p.whos, w, new(w))
}

// moment is a time in a third of the bytes of a time.Time; 0 is none.
type moment time.Duration

func (m moment) Sub(earlier moment) time.Duration { return time.Duration(m - earlier) }

// loopStart is the moment at which the loop started. It is not 0, so that no real time is taken for none.
const loopStart = time.Hour

// originOf is the time from which the moments of a loop count.
func originOf(loop eventloop.Loop) time.Time { return loop.Now().Add(-loop.Uptime() - loopStart) }

// now is the loop's time, which stands still during a turn.
func (p *place) now() moment { return moment(loopStart + p.loop.Uptime()) }

func (p *place) momentOf(t time.Time) moment { return moment(t.Sub(p.origin)) }

func (p *place) timeOf(m moment) time.Time {
	if m == 0 {
		return time.Time{}
	}
	return p.origin.Add(time.Duration(m))
}

func (p *place) newCheckout() *checkout {
	n := len(p.checkouts)
	if n == 0 {
		return new(checkout)
	}
	co := p.checkouts[n-1]
	p.checkouts = p.checkouts[:n-1]
	return co
}

// spareCheckout takes the checkout, if any, of a session whose lease is over: the lane has answered it and keeps no pointer.
func (p *place) spareCheckout(co *checkout) {
	if co != nil && co.isSmall() && len(p.checkouts) < maxSpareCheckouts {
		p.checkouts = append(p.checkouts, co)
	}
}

func (c *checkout) isSmall() bool {
	hasLongSetup := c.standby != nil && cap(c.standby.transaction.setup) > maxSpareBytes
	return !hasLongSetup && c.refusedText == nil
}
