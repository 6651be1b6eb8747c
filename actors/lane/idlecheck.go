package lane

import (
	"time"

	"fencepost/actors/lane/grant"
)

// This file checks a connection that was idle for server_check_delay, before a client's request is risked on it. A NAT or a firewall
// may have forgotten the connection, and then answers with a reset or not at all. The check travels as a fence (fencing.go).

// emptyCheckLimit is how long a connection keeps its place in the pool without answering an empty query. It is far below
// backend.OwnQueryLimit, because the server has no work to do, and clients wait for as long if a NAT has forgotten the whole pool.
const emptyCheckLimit = 5 * time.Second

// checkIdle sends server_check_query to a backend that it is a checkout's turn to get.
func (e *entry) checkIdle(co *Checkout) {
	l := e.hp.lane
	now := l.loop.Now()
	e.ask(co, l.spec.Check, false)
	if l.spec.Check.Query == "" {
		e.fence.closeAt = now.Add(emptyCheckLimit)
		if e.fence.closeAt.Before(e.fence.deadline) {
			e.fence.deadline = e.fence.closeAt
		}
	}
	// Connections are forgotten together. After one late check the checkout has all others checked at once, and takes the first that answers.
	if now.Sub(e.hp.checkWasLate) < grant.Patience {
		e.fence.co = nil
		l.requeue(co)
	}
}

// checked goes on with a backend that has answered server_check_query.
func (e *entry) checked(co *Checkout, err error) {
	l := e.hp.lane
	switch {
	case err != nil:
		e.log(l.deps.Log.Warn()).Err(err).Msg("server_check_query failed")
		e.closeUnfit(co, "server_check_query failed: "+err.Error())
	case co == nil || l.paused || e.slot.Retiring() || !l.place.Serves(e.hp.host, co.Target):
		e.putBack(co)
	default:
		e.offer(co)
	}
}
