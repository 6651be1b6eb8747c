package backend

import (
	"time"

	"fencepost/actors/backend/cleanup"
	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/tracing"
)

// This file has the methods that a holder calls on a backend, from BeginLease to EndLease. The holder is usually a client's session. It
// gets the backend from the lane, which is the pool's actor on this event loop. A host is elected when Fencepost has chosen it as the
// primary.

// Holder is the current user of a backend. It runs on the same event loop, and the backend calls its methods directly, mostly from the
// callbacks of the backend's socket.
type Holder interface {
	// ServerData delivers answers that the conversation has already tracked. They are valid only during the call. The holder may modify the
	// slice.
	ServerData(answers conversation.Answers, seen AnswerSummary)
	// ServerDrained says that Backend.Write, which has returned false, can take more bytes again.
	ServerDrained()
	// ServerLost says that the connection is gone, and err says how. The backend is no longer held.
	ServerLost(err *pgerr.Error)
}

// WakeableHolder is a Holder that calls WakeHolderAfter.
type WakeableHolder interface{ OnWakeTimer() }

// ClientState lets a backend query the state of the client that it serves. The backend must handle some of the server's answers before they
// are tracked and delivered, and the handling depends on what the client has sent and received.
type ClientState interface {
	// AnswerHasBegun reports whether the client has got a part of the present answer.
	AnswerHasBegun() bool
	// UnansweredRequest returns the client's current request, or nil if no copy of the request is kept.
	UnansweredRequest() []byte
	// MayChangeCatalog reports whether the open transaction may have run DDL. AnswerSummary.Committed is then reliable.
	MayChangeCatalog() bool
	// NeedsCurrentCatalog reports whether the catalog must stay current while the client is idle.
	NeedsCurrentCatalog() bool
	// InReadOnlyReplay reports whether Fencepost itself opened the current READ ONLY transaction, to repeat a read. A refused write then
	// says nothing about the server's role.
	InReadOnlyReplay() bool
	// MayHaveWritten reports whether an unanswered request may write. It is called only while Backend.IsHostUnelected is true.
	MayHaveWritten() bool
	// NoteError is called with each error that Fencepost sends to the client in place of the server's error. It is also called with each
	// server error that pgerr.AsServerFault classifies as a fault.
	NoteError(e *pgerr.Error)
}

// leaseState is the backend's own state for one lease. BeginLease resets it, and it stays valid until the cleanup after the lease is over.
type leaseState struct {
	holder Holder      // nil unless the phase is held
	client ClientState // nil unless the phase is held and the holder serves a client

	pins         state.Pins // see SetPinReasons
	routedRead   routedRead
	confirmation answerConfirmation
	// clientRequestedCancel is set if the holder has asked to cancel requests that are still unanswered, for its client or for
	// query_timeout.
	clientRequestedCancel bool
	// wasAnswered is set once the server has sent a ReadyForQuery during this lease. From then on, an idle_session_timeout is caused by the
	// holder and not by the time in the pool, so the client gets that error.
	wasAnswered bool
	// gateRules are the enabled rules of the answer gate. commitFilter is valid only while they include commitFilterRule.
	gateRules    gateRules
	commitFilter commitFilter

	// onStopped is the pending callback of TerminateRunningRequest, or nil.
	onStopped func(hasStopped bool)

	// abandonedRequests describes the requests that the holder has left unanswered, and trace is their trace context.
	abandonedRequests cleanup.UnansweredRequests
	trace             tracing.Context
	// hiddenStateCheck and mustClose are as in StateLeftByHolder.
	hiddenStateCheck []string
	mustClose        bool
	// inReadOnlyReplay keeps the result of ClientState.InReadOnlyReplay from the end of the lease.
	inReadOnlyReplay bool
}

func (h *leaseState) forgetHolder() {
	h.holder = nil
	h.client = nil
	h.routedRead.client = nil
}

// StateLeftByHolder describes what a holder leaves behind on a connection. The zero value means that it leaves nothing.
type StateLeftByHolder struct {
	// Leftovers must be removed before another client uses the connection.
	Leftovers serversession.Leftovers
	// NeedsReset says that the session has state beyond the settings that the backend tracks. The next cleanup resets the session.
	NeedsReset bool
	// HiddenStateCheck is set if the session may have state which no reset removes. If a cleanup follows, it runs these statements.
	HiddenStateCheck []string
	// MustClose says that a cleanup closes the connection, once the server has answered the holder's requests.
	MustClose bool
	// Unanswered describes the requests that the server is still working on, if there are any.
	Unanswered cleanup.UnansweredRequests
}

// BeginLease makes h the holder. It may be called only by the actor to which the lane has granted the backend. client is nil if h serves no
// client.
func (b *Backend) BeginLease(h Holder, client ClientState) {
	b.phase = held
	b.holding = leaseState{} // This clears it in place. A literal with fields would be built elsewhere and copied.
	b.holding.holder = h
	b.holding.client = client
	if b.IsHostUnelected() {
		b.holding.gateRules = electionRule
	}
	b.Cancels.onLeaseBegun()
	b.conversation.Reset()
}

// Holder returns the current holder, or nil.
func (b *Backend) Holder() Holder {
	if b.phase != held {
		return nil
	}
	return b.holding.holder
}

// EndLease ends the holder's use of the backend. The holder must hand the backend back to the lane (lane.Checkin) in the same turn of the
// loop.
func (b *Backend) EndLease(leftovers StateLeftByHolder) {
	b.Session.NoteLeftovers(leftovers.Leftovers, leftovers.NeedsReset)
	b.holding.abandonedRequests = leftovers.Unanswered
	b.holding.hiddenStateCheck = leftovers.HiddenStateCheck
	b.holding.mustClose = leftovers.MustClose
	if b.deps.Tracer != nil && b.conversation.PendingCount() > 0 {
		b.holding.trace = b.traceParent()
	}
	b.holding.inReadOnlyReplay = !b.conversation.Idle() && b.inReadOnlyReplay()
	b.holding.forgetHolder()
	b.holding.pins = 0
	b.prelude.abandon()
	if b.alarm.Armed() || b.promotion.electionTimer.Armed() {
		b.loop.StopTimer(&b.alarm)
		b.loop.StopTimer(&b.promotion.electionTimer)
	}
	if b.phase == held {
		b.phase = left // The backend needs a cleanup, unless nothing is under way and the server has not announced the end of the connection.
		isAtRest := b.conversation.Idle() && b.conversation.AtMessageBoundary() && !b.conversation.AwaitsTrailer()
		if isAtRest && b.lastCode == "" {
			b.becomeIdle()
		}
		b.idleSince = b.clock.Now()
	}
	if b.conn != nil {
		b.conn.Resume()
	}
}

// SetPinReasons records why the holder keeps the backend between transactions, for the lane and the console. EndLease clears the reasons.
func (b *Backend) SetPinReasons(pins state.Pins) { b.holding.pins = pins }

// PinReasons returns what SetPinReasons was given.
func (b *Backend) PinReasons() state.Pins { return b.holding.pins }

// Write sends p to the server, after a queued Prelude if there is one. While Outdated is true, the bytes are held back. Write reports false
// when bytes stay queued. The holder must then pause its client until ServerDrained.
func (b *Backend) Write(p []byte) bool {
	nothingElseUnderWay := b.markInUse()
	if b.Outdated() {
		b.conn.Hold(true)
		b.writeIsHeldBack = b.writeIsHeldBack || nothingElseUnderWay
	}
	if b.prelude.isUnsent {
		p = b.prependPrelude(p)
	}
	return b.conn.Write(p)
}

// SendTerminate forwards a client's Terminate to the server, at most once. The server's close that follows does not count as a lost
// connection.
func (b *Backend) SendTerminate() {
	if !b.terminated {
		b.terminated = true
		b.Write(terminate)
	}
}

// Outdated implements eventloop.Doubter. It reports whether Fencepost's knowledge of the primary is too old to act on, because this process
// was paused or the idle shard is probed less often. The holder's bytes are then held back. A fence is not held back, because its answer
// may end the wait.
func (b *Backend) Outdated() bool {
	return b.phase != fencing && b.target.StoodStill != nil && b.target.StoodStill(b.writes)
}

// IsRequestHeldBack reports whether it is certain that the server has received no byte of the unanswered requests, because they were all
// held back while Outdated was true. That is known only if the connection counted as unused before them (see markInUse).
func (b *Backend) IsRequestHeldBack() bool { return b.writeIsHeldBack }

// ResumeHeldTraffic sends the bytes that were held back while Outdated was true. The lane calls it for connections that may still be used.
// It checks Outdated again, since the lane's view may be older than the pause of this process. It also delivers an answer that has waited
// for the election of its host, if that host is now elected.
func (b *Backend) ResumeHeldTraffic() {
	b.resumeIfElected()
	if b.conn != nil && !b.Outdated() {
		b.writeIsHeldBack = false
		b.conn.Hold(false)
	}
}

// SetHolderReady pauses or resumes reading from the server, depending on whether the holder can take more bytes. Reading also stays paused
// while an answer is held back until its host is elected, or until a standby's read is confirmed as visible on the primary. After a read on
// a standby was aborted, reading continues to the end of a message even if canTakeMore is false.
//
// A pause may also send a commit that was waiting for its receipt (see receipt.Exchanger.CommitWithoutReceipt).
func (b *Backend) SetHolderReady(canTakeMore bool) {
	answerWaits := b.promotion.electionTimer.Armed() || b.holding.confirmation.isHeld
	// A client that is slow to read its last answer must not keep the connection for that.
	awaitsOnlyTrailer := b.conversation.AwaitsTrailer() && b.conversation.IsBetweenRequests()
	mayRead := canTakeMore || awaitsOnlyTrailer || b.ReadAbortCause() != 0
	if mayRead && !answerWaits {
		b.conn.Resume()
	} else {
		if b.phase != gone && !b.PreludeMayStillFail() {
			b.writeReceiptMessages(b.Receipts.CommitWithoutReceipt())
		}
		b.conn.Pause()
	}
}

// WakeHolderAfter calls the holder's OnWakeTimer after d, unless the lease ends first. It replaces the timer of an earlier call.
func (b *Backend) WakeHolderAfter(d time.Duration) { b.loop.SetTimer(&b.alarm, d) }

func (b *Backend) wakeHolder() {
	if sleeper, ok := b.holding.holder.(WakeableHolder); ok {
		sleeper.OnWakeTimer()
	}
}
