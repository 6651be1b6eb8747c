package backend

import (
	"context"
	"time"

	"fencepost/actors/backend/cancellease"
	"fencepost/actors/backend/cleanup"
	"fencepost/internal/guard"
	"fencepost/internal/wire"
)

// CancelSender sends the CancelRequests for one connection, and runs the safety check that precedes Fencepost's internal cancels of a
// request that may commit.
//
// Its invariant is that a cancel never reaches the next client. Each cancel takes a cancel lease under the holder that it is meant for, and
// keeps the lease until the server has closed the cancel's connection. The backend is not granted while a cancel lease exists. If a cancel
// may have been sent, and its lease ends without the server's close, the backend is never granted again (package cancellease).
type CancelSender struct {
	deps      *Deps
	backendID uint64
	callbacks backendCallbacks

	leases      CancelLeases
	lastLeaseID uint64
	// holderGeneration counts the holders that the connection has had.
	holderGeneration uint64
	check            *runningSafetyCheck
}

// backendCallbacks are the functions through which a CancelSender and its goroutines call back into the backend.
type backendCallbacks struct {
	now func() time.Time
	// post queues a function on the event loop. run is called on the loop, and runs a function as a part of the backend's actor, unless the
	// actor has stopped.
	post func(func()) bool
	run  func(func())
	// report sends the outcome of a cancel to the lane. leaseEnded is called afterwards, unless the cancel was dropped before it got a
	// cancel lease.
	report     func(*CancelEnded)
	leaseEnded func()
}

// cancelDestination identifies the server process to which a cancel is sent.
type cancelDestination struct {
	host    string
	address CancelTarget
	key     wire.CancelKey
}

// cancelRequest says on whose behalf a cancel is sent, and whom to notify when it ends.
type cancelRequest struct {
	// holder is the holder whose request is to be cancelled. It is nil for the cancels of a cleanup and of TerminateRunningRequest, which
	// are meant for the last holder's request.
	holder Holder
	// isInternal says that Fencepost has decided to cancel, for query_timeout or in a cleanup. The CancelSafetyCoordinator tracks only such
	// cancels.
	isInternal bool
	// onDone, which may be nil, is called once on the loop when nothing more will be sent for this cancel.
	onDone func()
	// onFailure, which may be nil, is called before onDone if the cancel could not be sent, or the server has not confirmed it. It is not
	// called for a cancel that is dropped because it got no cancel lease.
	onFailure func()
}

func (c cancelRequest) fail() {
	if c.onFailure != nil {
		c.onFailure()
	}
}

func (c cancelRequest) finish() {
	if c.onDone != nil {
		c.onDone()
	}
}

// InFlight returns the number of cancels in flight. Unless it is 0, the backend needs a cleanup before it is granted again.
func (s *CancelSender) InFlight() int { return s.leases.InFlight() }

// HasUnconfirmedCancel reports whether a cancel may have been sent, but has ended without the server's confirmation. That cancel may still
// arrive at any time, so the backend must be closed.
func (s *CancelSender) HasUnconfirmedCancel() bool { return s.leases.Spoiled() }

// allowsNextHolder reports whether no cancel can hit the connection any more.
func (s *CancelSender) allowsNextHolder() bool { return s.leases.MayBeHandedOn() }

// onLeaseBegun records that the connection has a new holder. From now on, cancels for the previous holder are dropped.
func (s *CancelSender) onLeaseBegun() {
	s.holderGeneration++
	// The lane grants no backend with a cancel in flight (see Usable), so this can only report a bug.
	if noCancelInFlight := s.leases.Hold(s.holderGeneration); !noCancelInFlight {
		s.deps.Log.Error().Uint64("backend", s.backendID).Msg("lease: handed on with a cancel in flight")
	}
}

// onBackendIdle records that the connection is idle, so there is no request to cancel.
func (s *CancelSender) onBackendIdle() { s.leases.Leave() }

// takeCancelLease takes a cancel lease, which keeps the backend from its next client, and reports whether the cancel may be sent. If so,
// the caller must call send with the returned id. isLate says that the holder for whom the cancel is meant has left, or that the connection
// is not open. Such a cancel is dropped.
func (s *CancelSender) takeCancelLease(isLate bool) (id uint64, isTaken bool) {
	s.lastLeaseID++
	take := cancellease.Take{ID: s.lastLeaseID, Holder: s.holderGeneration}
	if isLate {
		take.Holder = 0
	}
	for _, effect := range s.leases.Step(s.callbacks.now(), take) {
		if effect.Kind == cancellease.Send {
			return take.ID, true
		}
	}
	s.callbacks.report(&CancelEnded{Outcome: cancellease.Dropped})
	return 0, false
}

// send sends the cancel from a goroutine, which ends when the server closes the cancel connection, on a failure, or after
// cancel_ack_timeout. The goroutine may outlive the holder and the requester of the cancel. If the actor stops first, its server connection
// is closed too, so no other client can get it. endSpan is called with the result, on any goroutine.
func (s *CancelSender) send(leaseID uint64, to cancelDestination, c cancelRequest, endSpan func(CancelResult)) {
	deps, home := s.deps, s.callbacks
	limit := deps.CancelLimit()
	deps.Cancels.Add(1)
	arrived := func() {}
	if deps.Commits != nil && c.isInternal {
		arrived = deps.Commits.TrackCancel(to.host, to.key.PID)
	}
	ended := func(r CancelResult) {
		guard.LogPanicAndContinue(func() {
			defer arrived()
			endSpan(r)
		})
		deps.Cancels.Add(-1)
		home.post(func() {
			home.run(func() {
				defer c.finish() // Somebody waits for onDone, so it must run even after a panic.
				if r.Err != nil {
					c.fail()
				}
				s.endCancelLease(leaseID, to.host, r)
			})
		})
	}
	// After a panic the cancel may be on its way, so the connection must not go to another client.
	failed := func(p *guard.Panic) { ended(CancelResult{Sent: true, Err: p}) }
	guard.Go(failed, func() { ended(deps.Dialer.Cancel(to.address, to.key, limit)) })
}

func (s *CancelSender) endCancelLease(id uint64, host string, r CancelResult) {
	var event cancellease.Event = cancellease.Closed{ID: id}
	if r.Err != nil {
		event = cancellease.Failed{ID: id, Sent: r.Sent, Timeout: r.Timeout}
		s.deps.Log.Warn().Err(r.Err).Uint64("backend", s.backendID).Str("host", host).Bool("sent", r.Sent).Msg("cancel request failed")
	}
	for _, effect := range s.leases.Step(s.callbacks.now(), event) {
		if effect.Kind == cancellease.End {
			s.callbacks.report(&CancelEnded{Outcome: effect.Outcome, Took: effect.Took})
		}
	}
	s.callbacks.leaseEnded()
}

// cancelsBeforeClose is how many cancels cancelBeforeClose sends. One is not enough, because a server ignores a cancel that arrives between
// two messages of a request.
const cancelsBeforeClose = 3

// cancelBeforeClose cancels the request on a connection that nobody will use again, so it needs no cancel lease. Its goroutine ends after
// sending cancelsBeforeClose cancels, or at the first failure.
func (s *CancelSender) cancelBeforeClose(to cancelDestination) {
	deps := s.deps
	limit := deps.CancelLimit()
	deps.Cancels.Add(1)
	guard.Go(guard.LogOnly, func() {
		defer deps.Cancels.Add(-1)
		for i := range cancelsBeforeClose {
			<-time.After(time.Duration(i) * cleanup.FirstCancelRetryDelay)
			if deps.Dialer.Cancel(to.address, to.key, limit).Err != nil {
				return
			}
		}
	})
}

// runningSafetyCheck identifies a safety check in progress. Its verdict is valid only while CancelSender.check points to it.
type runningSafetyCheck struct{ stop context.CancelFunc }

// startSafetyCheck abandons any earlier safety check, and runs the given check after delay. The check runs on a goroutine, which ends with
// the verdict or when limit expires. The verdict is passed to the callback once, on the loop, unless the backend's actor has stopped.
func (s *CancelSender) startSafetyCheck(check cancelSafetyCheck, delay, limit time.Duration, then func(cancelVerdict)) {
	s.AbandonSafetyCheck()
	deps, home := s.deps, s.callbacks
	ctx, stop := context.WithTimeout(context.Background(), limit)
	running := &runningSafetyCheck{stop}
	s.check = running
	deps.Cancels.Add(1)
	ended := func(verdict cancelVerdict, err error) {
		posted := home.post(func() {
			// The count falls only after the cancel that may follow has raised it, so that a shutdown waits for both the check and the
			// cancel.
			defer deps.Cancels.Add(-1)
			home.run(func() { then(s.finishSafetyCheck(running, check.target.Host, verdict, err)) })
		})
		if !posted {
			stop()
			deps.Cancels.Add(-1)
		}
	}
	guard.Go(func(p *guard.Panic) { ended(cancelVerdict{}, p) }, func() {
		var verdict cancelVerdict
		err := sleepContext(ctx, delay)
		if err == nil {
			verdict, err = check.decide(ctx)
		}
		ended(verdict, err)
	})
}

func (s *CancelSender) finishSafetyCheck(finished *runningSafetyCheck, host string, verdict cancelVerdict, err error) cancelVerdict {
	if s.check != finished {
		return cancelVerdict{stale: true}
	}
	s.AbandonSafetyCheck()
	if err != nil {
		s.deps.Log.Warn().Err(err).Uint64("backend", s.backendID).Str("host", host).Msg("cannot ask the server whether a statement commits")
	}
	return verdict
}

// IsSafetyCheckRunning reports whether a safety check is running and has not been abandoned. That check decides whether Fencepost may
// cancel a request that may commit.
func (s *CancelSender) IsSafetyCheckRunning() bool { return s.check != nil }

// AbandonSafetyCheck stops the running check of whether a cancel is safe, if there is one. The check's callback is still called, with a
// verdict that is marked as stale.
func (s *CancelSender) AbandonSafetyCheck() {
	if s.check != nil {
		s.check.stop()
		s.check = nil
	}
}
