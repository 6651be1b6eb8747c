package lane

import (
	"slices"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pingcheck"
	"fencepost/actors/lane/pool"
	"fencepost/internal/auth"
	"fencepost/internal/monotime"
)

// This file answers empty requests (pings) in a full pool without giving them a backend. They keep their place in the queue while package
// pingcheck checks the server, so a check that fails or hangs costs them nothing.

const (
	// pingDialDelay is how long a ping waits before a connection is opened for its check. A busy pool usually serves it sooner.
	pingDialDelay = 10 * time.Millisecond
	// pingLoginRetryDelay is how long a pool starts no ping check after its login for one has failed. All pools share one connection to the
	// host for these checks, and another pool can open it meanwhile.
	pingLoginRetryDelay = 5 * time.Second
)

// queuedPings are the clients that wait in a host pool's queue with only a ping, which is an empty request that tests the connection.
type queuedPings struct {
	waiting []queuedCheckout // oldest first
	// inCheckCount is how many of the waiters were queued when the current check began. It is 0 between checks.
	inCheckCount int
	retryAt      monotime.Time
}

// trackIfPing adds a checkout that has had to wait to the queued pings, if its request is empty.
func (hp *hostPool) trackIfPing(co *Checkout) {
	client, isClient := co.Receiver.(ClassifiableClient)
	if isClient && hp != hp.lane.unplaced && client.WaitsWithEmptyRequest() {
		hp.pings.waiting = append(hp.pings.waiting, queuedCheckout{co, hp, co.Turn})
		hp.startPingCheckIfDue()
	}
}

// startPingCheckIfDue starts a check of whether the server answers, so that the queued pings can be answered without a pooled connection.
// It starts none while a check is running, soon after a failed login, or while the clients wait because of a pause or a missing server
// (waitsOnlyForCapacity). A check that needs a new connection first waits for pingDialDelay.
func (hp *hostPool) startPingCheckIfDue() {
	l, p := hp.lane, &hp.pings
	// The waiters that the current check covers must keep their positions in the slice.
	unchecked := slices.DeleteFunc(p.waiting[p.inCheckCount:], func(w queuedCheckout) bool { return !w.StillWaits() })
	p.waiting = p.waiting[:p.inCheckCount+len(unchecked)]
	isDue := p.inCheckCount == 0 && len(p.waiting) > 0 && l.now() >= p.retryAt
	if !isDue || !hp.waitsOnlyForCapacity() {
		return
	}
	servers := &l.deps.Budgets.echoes
	if left := pingDialDelay - l.now().Sub(p.waiting[0].co.Enqueued); left > 0 && !servers.IsConnected(hp.host) {
		l.loop.SetTimer(&l.pingTimer, left)
		return
	}
	p.inCheckCount = len(p.waiting)
	root, self := l.root, l.self
	done := func(result pingcheck.Result) { root.Send(self, &pingsChecked{hp, result}) }
	servers.StartCheck(pingcheck.Request{Context: l.lifetime, Dialer: l.deps.Backend.Dialer, Target: hp.pingTarget(), Done: done})
}

// waitsOnlyForCapacity reports whether the pool's clients wait only because other clients hold the connections, and not because of a pause
// or a missing server.
func (hp *hostPool) waitsOnlyForCapacity() bool {
	l, view := hp.lane, hp.lane.spec.Shard.Current()
	lacksServer := view != l.view || view.Holds(true) || hp == l.write && view.LacksPrimary()
	if l.paused || lacksServer {
		return false
	}
	isAtOwnLimit := hp.hungrySince != 0
	getsNoMoreFromServer := hp.refusal != nil && !hp.machine.Failing()
	return isAtOwnLimit || getsNoMoreFromServer
}

func (hp *hostPool) pingTarget() backend.Target {
	spec := hp.lane.spec
	return backend.Target{
		Host: hp.host, Hosts: spec.Hosts, Name: spec.Shard.NameOf(hp.host), TLS: spec.TLS, Tune: spec.Tune, Timeout: spec.Dial,
		Database: spec.DBName, User: hp.lane.key.ServerUser, Source: spec.Source, Refusals: &spec.Shard.Refusals, Need: auth.OptionalLogin,
		Params: map[string]string{"application_name": "fencepost pings"},
	}
}

// onPingCheckResult handles the result of a check of the server for the queued pings. If the server has answered, the pings that were
// queued when the check began leave the queue, and their sessions are sent Echoed instead of a connection. That happens only if the clients
// still wait just because others hold the connections (waitsOnlyForCapacity).
func (hp *hostPool) onPingCheckResult(result pingcheck.Result) {
	l, p := hp.lane, &hp.pings
	switch {
	case result == pingcheck.LoginFailed:
		p.retryAt = l.now().Add(pingLoginRetryDelay)
	case result == pingcheck.Answered && hp.waitsOnlyForCapacity():
		for _, w := range p.waiting[:p.inCheckCount] {
			if w.StillWaits() {
				hp.step(pool.Abandon{Waiter: &w.co.Waiter})
				l.waiters.answered(w.co)
				l.root.Send(w.co.From, &Echoed{Req: w.co.Req})
			}
		}
	}
	p.inCheckCount = 0
	hp.startPingCheckIfDue()
}
