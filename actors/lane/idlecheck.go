package lane

import (
	"time"

	"fencepost/actors/lane/grant"
)

// This file checks a connection that was idle for server_check_delay, before a client's request is sent on it. A NAT or a firewall may have
// forgotten the connection, and then answers with a reset or not at all. The check uses the mechanism of a fence (fencing.go).

// emptyCheckTimeout is how long a connection keeps its place in the pool without answering an empty query. It is far below
// cleanup.InternalQueryTimeout, because the server has no work to do, and because clients wait for this whole time if a NAT has forgotten
// all of the pool's connections.
const emptyCheckTimeout = 5 * time.Second

// sendServerCheckQuery sends server_check_query on a backend that the checkout co is about to get.
func (e *entry) sendServerCheckQuery(co *Checkout) {
	l := e.hp.lane
	now := l.loop.Now()
	e.ask(co, l.spec.Check, false)
	if l.spec.Check.Query == "" {
		e.fence.closeAt = now.Add(emptyCheckTimeout)
		if e.fence.closeAt.Before(e.fence.deadline) {
			e.fence.deadline = e.fence.closeAt
		}
	}
	// A NAT tends to forget connections together. So if another check was late within the last grant.Patience, the checkout returns to the
	// queue. That has all other idle connections checked at once, and the checkout takes the first that answers.
	if now.Sub(e.hp.checkWasLate) < grant.Patience {
		e.fence.co = nil
		l.requeue(co)
	}
}

// onServerCheckResult handles the answer to server_check_query. It closes the backend if the check has failed, and otherwise offers it to
// co or returns it to the pool. co may be nil.
func (e *entry) onServerCheckResult(co *Checkout, err error) {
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
