package lane

import (
	"slices"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/echo"
	"fencepost/actors/lane/pool"
	"fencepost/internal/auth"
	"fencepost/internal/mono"
)

// This file lets empty requests pass a full pool. They keep their place in the queue while package echo checks the server, so a check that
// fails or hangs costs them nothing.

const (
	// pingPatience is how long a ping waits before a connection is opened for its check. A busy pool usually serves it sooner.
	pingPatience = 10 * time.Millisecond
	// pingLoginRetry is how long a pool whose login has failed leaves the shared connection to the logins of others.
	pingLoginRetry = 5 * time.Second
)

// pings are a host pool's waiters with an empty request.
type pings struct {
	waiting []listed // oldest first
	// checked is how many of them were there when the present check began. It is 0 between checks.
	checked int
	retryAt mono.Time
}

// notePing takes a checkout that has had to wait.
func (hp *hostPool) notePing(co *Checkout) {
	client, isClient := co.Receiver.(Client)
	if isClient && hp != hp.lane.unplaced && client.WaitsWithEmptyRequest() {
		hp.pings.waiting = append(hp.pings.waiting, listed{co, hp, co.Turn})
		hp.checkPings()
	}
}

// checkPings begins a check if one is due.
func (hp *hostPool) checkPings() {
	l, p := hp.lane, &hp.pings
	// Those that the present check covers must keep their positions.
	unchecked := slices.DeleteFunc(p.waiting[p.checked:], func(w listed) bool { return !w.StillWaits() })
	p.waiting = p.waiting[:p.checked+len(unchecked)]
	isDue := p.checked == 0 && len(p.waiting) > 0 && l.now() >= p.retryAt
	if !isDue || !hp.isOnlyFull() {
		return
	}
	servers := &l.deps.Budgets.echoes
	if left := pingPatience - l.now().Sub(p.waiting[0].co.Enqueued); left > 0 && !servers.IsConnected(hp.host) {
		l.loop.SetTimer(&l.pingTimer, left)
		return
	}
	p.checked = len(p.waiting)
	root, self := l.root, l.self
	done := func(result echo.Result) { root.Send(self, &pingsChecked{hp, result}) }
	servers.Begin(echo.Check{Context: l.lifetime, Dialer: l.deps.Backend.Dialer, Target: hp.pingTarget(), Done: done})
}

// isOnlyFull reports whether the pool's clients wait for nothing but other clients.
func (hp *hostPool) isOnlyFull() bool {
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
		Database: spec.DBName, User: hp.lane.key.ServerUser, Source: spec.Source, Refusals: &spec.Shard.Refusals, Need: auth.Optional,
		Params: map[string]string{"application_name": "fencepost pings"},
	}
}

// pingsChecked takes the result of a check.
func (hp *hostPool) pingsChecked(result echo.Result) {
	l, p := hp.lane, &hp.pings
	switch {
	case result == echo.LoginFailed:
		p.retryAt = l.now().Add(pingLoginRetry)
	case result == echo.Answered && hp.isOnlyFull():
		for _, w := range p.waiting[:p.checked] {
			if w.StillWaits() {
				hp.step(pool.Abandon{Waiter: &w.co.Waiter})
				l.waiters.answered(w.co)
				l.root.Send(w.co.From, &Echoed{Req: w.co.Req})
			}
		}
	}
	p.checked = 0
	hp.checkPings()
}
