package backend

import (
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/tracing"
)

// This file has what a holder does with a backend, from Serve to Release. The holder is as a rule a client's session. It gets the
// backend from the lane, which is the actor of the pool on this event loop. A host is elected when Fencepost has chosen it as the primary.

// Holder is who holds a backend, on the same loop. Its methods are called from the callbacks of the backend's socket.
type Holder interface {
	// ServerData delivers answers that the conversation has already noted. They are valid until it returns, and it may change the slice.
	ServerData(answers conversation.Answers, seen Seen)
	// ServerDrained says that Write will take more after it has reported false.
	ServerDrained()
	// ServerLost says that the connection is gone, and err says how. The backend is no longer held.
	ServerLost(err *pgerr.Error)
}

// Sleeper is a Holder that calls WakeHolderAfter.
type Sleeper interface{ Woken() }

// Client answers the backend's questions about the client that it serves. Some of the server's answers must be dealt with before they
// are noted and delivered, and what to do with them depends on what the client has sent and heard.
type Client interface {
	// AnswerHasBegun reports whether the client has got a part of the present answer.
	AnswerHasBegun() bool
	// UnansweredRequest returns the client's present request, or nil if that is not kept.
	UnansweredRequest() []byte
	// MayChangeCatalog reports whether the open transaction may have run DDL. Seen.Committed is then reliable.
	MayChangeCatalog() bool
	// InOwnTransaction reports whether the open READ ONLY transaction is Fencepost's own, so that the refusal of a write says nothing
	// about the server's role.
	InOwnTransaction() bool
	// MayHaveWritten reports whether an unanswered request may write. It is asked only while the backend is Unelected.
	MayHaveWritten() bool
	// NoteError is told of an error of Fencepost's own that the client gets in place of the server's, and of a pgerr.Ailment.
	NoteError(e *pgerr.Error)
}

// holding is what the backend itself notes about one holder. Serve begins it anew, and it stays until the cleaning after that holder is over.
type holding struct {
	holder Holder // nil unless the phase is held
	client Client // likewise; also nil for a holder that serves no client

	pins    state.Pins // see NotePins
	standIn standIn
	answer  heldAnswer
	// wantsCancel is set if the client has asked to cancel requests that are still unanswered.
	wantsCancel bool
	// wasAnswered is set once the server has been ready for a query of this holder's. From then on, its idle time is the holder's.
	wasAnswered bool
	// rules are those of the gate that are in force. screen counts while the screenRule is among them.
	rules  rules
	screen screen

	// cleaned is the function of StopWork, or nil.
	cleaned func(hasStopped bool)
	// awaitsSignal is set while StopWork tries to terminate the process. A cancel would let its next request begin.
	awaitsSignal bool

	// abandoned and trace describe what the holder has left unanswered.
	abandoned Unanswered
	trace     tracing.Context
	// ownTransactionIsOpen is what the client's InOwnTransaction said at its end.
	ownTransactionIsOpen bool
}

func (h *holding) forgetHolder() {
	h.holder = nil
	h.client = nil
	h.standIn.client = nil
}

// Leftovers is what a holder leaves behind on a connection. The zero value is nothing.
type Leftovers struct {
	// Residue must be removed before another client uses the connection.
	Residue Residue
	// NeedsReset says that the session has more state than the backend's Settings say. The next cleaning resets it.
	NeedsReset bool
	// Unanswered describes the requests that the server is still working on, if there are any.
	Unanswered Unanswered
}

// Unanswered describes requests that the server has not answered, for the decision whether they may be cancelled.
type Unanswered struct {
	// MayCommit says that they may commit something. The other fields count only then.
	MayCommit bool
	// CommitsInSteps says that a cancel could leave one of them half done, as it leaves an invalid index.
	CommitsInSteps bool
	// Access says whether they can write.
	Access catalog.Access
	// Deadline is when they exceed query_timeout. It is zero if there is no such limit.
	Deadline time.Time
}

// Serve makes h the holder. Only the one to whom the lane has granted the backend may call it. client is nil if h serves no client.
func (b *Backend) Serve(h Holder, client Client) {
	b.phase = held
	b.holding = holding{} // in place: a literal with fields would be built elsewhere and copied
	b.holding.holder, b.holding.client = h, client
	if b.Unelected() {
		b.holding.rules = electionRule
	}
	b.holdings++
	b.conversation.Reset()
	// The lane grants no backend with a cancel in flight (see Usable), so this can only report a bug.
	if noCancelInFlight := b.leases.Hold(b.holdings); !noCancelInFlight {
		b.deps.Log.Error().Uint64("backend", b.id).Msg("lease: handed on with a cancel in flight")
	}
}

// Holder returns the present one, or nil.
func (b *Backend) Holder() Holder {
	if b.phase != held {
		return nil
	}
	return b.holding.holder
}

// Release ends the holding. The holder must hand the backend back to the lane (lane.Checkin) in the same turn of the loop.
func (b *Backend) Release(leftovers Leftovers) {
	b.ownResidue |= leftovers.Residue
	b.needsReset = b.needsReset || leftovers.NeedsReset
	b.holding.abandoned = leftovers.Unanswered
	if b.deps.Tracer != nil && b.conversation.Outstanding() > 0 {
		b.holding.trace = b.traceParent()
	}
	b.holding.ownTransactionIsOpen = !b.conversation.Idle() && b.inOwnTransaction()
	b.holding.forgetHolder()
	b.holding.pins = 0
	b.prelude.abandon()
	if b.alarm.Armed() || b.promotion.timer.Armed() {
		b.loop.StopTimer(&b.alarm)
		b.loop.StopTimer(&b.promotion.timer)
	}
	if b.phase == held {
		b.phase = left // it needs a cleaning, unless nothing is under way and the server has not announced its end
		if b.conversation.Idle() && b.conversation.AtBoundary() && b.lastCode == "" {
			b.becomeIdle()
		}
		b.idleSince = b.clock.Now()
	}
	if b.conn != nil {
		b.conn.Resume()
	}
}

// NotePins notes why the holder keeps the backend between transactions, for the lane and the console. Release clears it.
func (b *Backend) NotePins(pins state.Pins) { b.holding.pins = pins }

// Pins returns what NotePins was given.
func (b *Backend) Pins() state.Pins { return b.holding.pins }

// Write sends p to the server. It reports false when bytes stay queued. The holder must then pause its client until ServerDrained.
func (b *Backend) Write(p []byte) bool {
	nothingElseUnderWay := b.beginUse()
	if b.Outdated() {
		b.conn.Hold(true)
		b.writeIsHeldBack = b.writeIsHeldBack || nothingElseUnderWay
	}
	if b.prelude.isUnsent {
		p = b.putPreludeInFrontOf(p)
	}
	return b.conn.Write(p)
}

// Terminate passes a client's Terminate on, once. The server's close that follows is no loss.
func (b *Backend) Terminate() {
	if !b.terminated {
		b.terminated = true
		b.Write(terminate)
	}
}

// Outdated implements eventloop.Doubter. It reports whether Fencepost's knowledge of the primary is too old to act on, because this
// process was paused or the idle shard is probed less often. What a holder sends must wait then. A fence, which is the query that
// checks the server's role, does not wait, because its answer may end the wait.
func (b *Backend) Outdated() bool {
	return b.phase != fencing && b.target.StoodStill != nil && b.target.StoodStill(b.writes)
}

// Withheld reports whether the server has had no byte of what is unanswered, because all of it was held back while b was Outdated.
func (b *Backend) Withheld() bool { return b.writeIsHeldBack }

// Proceed sends what was held back, because the server is still the primary. It checks Outdated again, since the caller's view may be
// older than the standstill. It also delivers an answer that has waited for the election of its host.
func (b *Backend) Proceed() {
	b.resumeIfElected()
	if b.conn != nil && !b.Outdated() {
		b.writeIsHeldBack = false
		b.conn.Hold(false)
	}
}

// ControlFlow pauses or resumes reading from the server, depending on whether the holder can take more bytes. The server also stays
// paused while its answer waits for an election or a confirmation. It is not paused while a Yield waits for the end of a message.
func (b *Backend) ControlFlow(canTakeMore bool) {
	answerWaits := b.promotion.timer.Armed() || b.holding.answer.isHeld
	if (canTakeMore || b.Yielded() != 0) && !answerWaits {
		b.conn.Resume()
	} else {
		b.commitWithoutReceipt()
		b.conn.Pause()
	}
}

// WakeHolderAfter calls the holder's Woken after d, unless the holding ends first. It replaces an earlier call.
func (b *Backend) WakeHolderAfter(d time.Duration) { b.loop.SetTimer(&b.alarm, d) }

func (b *Backend) wakeHolder() {
	if sleeper, ok := b.holding.holder.(Sleeper); ok {
		sleeper.Woken()
	}
}
