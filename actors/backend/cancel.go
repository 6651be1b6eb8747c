package backend

import (
	"net"
	"time"

	"fencepost/actors/backend/cancellease"
	"fencepost/actors/backend/cleanup"
	"fencepost/internal/auth"
	"fencepost/internal/state"
	"fencepost/internal/tracing"
	"fencepost/internal/wire"
)

// This file tells the CancelSender what it needs to know about the connection.

// startCancel sends a cancel, unless the holder for whom it is meant has left.
func (b *Backend) startCancel(c cancelRequest) {
	// A cancel may arrive after the next lease has begun, and must not count as that client's.
	hasOtherHolder := b.holding.holder != nil && b.holding.holder != c.holder
	if c.holder != nil && !hasOtherHolder {
		b.holding.clientRequestedCancel = true
	}
	if b.login == nil || len(b.login.Secret) == 0 { // a server that gave no key cannot be asked
		b.send(&CancelEnded{Outcome: cancellease.NotSent})
		c.fail()
		c.finish()
		return
	}
	holderHasLeft := c.holder != nil && b.holding.holder != c.holder
	leaseID, isTaken := b.Cancels.takeCancelLease(holderHasLeft || b.phase == gone || b.phase == dialling)
	if !isTaken {
		c.finish()
		return
	}
	if b.conn != nil {
		b.conn.Push() // a server ignores a cancel that overtakes its query
	}
	b.Cancels.send(leaseID, b.serverProcess(), c, b.traceCancel())
}

func (b *Backend) serverProcess() cancelDestination {
	address := CancelTarget{Addr: b.addr}
	if b.conn != nil && b.conn.TLS() != nil {
		address.TLS = b.target.TLS.For(b.target.Name, b.target.Host)
		address.Name = b.target.Name
	}
	return cancelDestination{host: b.target.Host, address: address, key: wire.CancelKey{PID: b.login.PID, Secret: b.login.Secret}}
}

// traceCancel begins the span of a cancel; the result ends it, on any goroutine.
func (b *Backend) traceCancel() func(CancelResult) {
	t := b.deps.Tracer
	if !t.Admits() {
		return func(CancelResult) {}
	}
	s := tracing.Span{Name: "cancel", Start: time.Now(), Attributes: tracing.Attributes{
		"db.namespace": b.target.Database, "user.name": b.target.User, "fencepost.host": b.target.Host}}
	s.Parent = b.traceParent()
	return func(r CancelResult) {
		s.End = time.Now()
		if r.Err != nil {
			s.Error = r.Err.Error()
		}
		t.Send(s)
	}
}

// traceParent is the trace that a comment in the unanswered request names.
func (b *Backend) traceParent() tracing.Context {
	if b.holding.client == nil {
		return b.holding.trace
	}
	return tracing.Parent(b.holding.client.UnansweredRequest())
}

// checkBeforeCancel finds out whether the running request may be cancelled. then is called once, on the loop.
func (b *Backend) checkBeforeCancel(asked cleanup.CancelSafetyCheckParams, then func(cancelVerdict)) {
	if b.deps.Commits == nil || b.login == nil {
		then(cancelVerdict{allowed: true})
		return
	}
	check := cancelSafetyCheck{
		coordinator:         b.deps.Commits,
		reserve:             b.deps.Room,
		target:              b.SameServer("fencepost cancel"),
		pid:                 b.login.PID,
		access:              asked.Access,
		isQueryTimeout:      asked.IsTimedOut,
		hasSyncStandbyNames: b.standbysNamed(),
	}
	limit := asked.Delay + cancelCheckTimeout
	if asked.MayOutlastSlowLogin {
		limit += b.target.Timeout
	}
	b.Cancels.startSafetyCheck(check, asked.Delay, limit, then)
}

// SameServer is the target of a short connection of Fencepost's own, to the same server and database and as the same user.
func (b *Backend) SameServer(applicationName string) Target {
	t := b.target
	t.Hosts, t.Connect, t.Catalog, t.Identify = nil, nil, nil, false
	t.ClientSettings = state.Settings{}
	t.Need = auth.OptionalLogin
	if t.PresentSource != nil {
		t.Source = t.PresentSource()
	}
	t.Params = map[string]string{"application_name": applicationName, "statement_timeout": "0"}
	if a, ok := b.addr.(*net.TCPAddr); ok {
		t.Addr = a.String()
	}
	return t
}

// standbysNamed reports whether synchronous_standby_names was set at the last probe or, for a host that is not probed, at the login.
func (b *Backend) standbysNamed() bool {
	if b.IsHostUnelected() && b.target.HostState() == SeenAsStandby {
		return false // nothing commits there
	}
	if b.target.Synchronous != nil {
		return b.target.Synchronous()
	}
	return b.login.Origin.HasSyncStandbyNames
}
