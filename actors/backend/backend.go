// Package backend is the actor for one server connection. It opens the connection, watches it while it is idle, cleans it after a
// client that has left, and sends cancels for it.
//
//	                   fencing
//	               Fence |  ^ (answered)
//	                     v  |
//	dialling --login--> idle --(lane grants)--> held --EndLease-> idle
//	    |                 |                       |                ^
//	 DialFailed          Lost                    Lost    cleaning--+ (Clean: drain, ROLLBACK, reset query)
//
// What the server says of itself is the backend's Proof. It is asked for at login (Target.Identify) and by each Fence, and it becomes
// void when the server reports that it was promoted or has become read-only.
//
// While a holder (a frontend on the same event loop) has the backend, bytes do not pass through actor messages. OnData notes what the
// server sends in the conversation, and hands it to the holder. The holder writes to the server with Write. Both run on the loop's
// thread, one at a time.
//
// The Backend itself keeps the socket, the phase, the conversation and the proof. Five parts own the rest, and each states its invariant:
//
//	Session    serversession.State   what one client leaves in the server's session for the next
//	Guard      codeguard.Guard       code that the server has run, and Fencepost has not seen yet
//	Cleaner    cleanup.Cleaner       the way back into the pool after a client has left
//	Cancels    CancelSender          cancels, which must not reach the next client
//	Receipts   receipt.Exchanger     the transaction IDs for resolve_commits
//
// What belongs to one client's use of the connection is in that client's lease, which the backend can ask (holder.go).
package backend

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/cleanup"
	"fencepost/actors/backend/codeguard"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/backend/receipt"
	"fencepost/actors/backend/reportedpid"
	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

type phase uint8

const (
	dialling phase = iota
	idle
	fencing
	held
	left // its holder went away while the server still owed something; Clean follows
	cleaning
	gone
)

// Backend is one server connection. All methods must be called on its loop.
type Backend struct {
	// These are set by New and at actor.Started. A connection that moves to another loop gets new ones, except for its id.
	id     uint64
	owner  any // the lane's record
	deps   *Deps
	loop   eventloop.Loop
	clock  *eventloop.Clock
	lane   *actor.PID
	target Target
	system *actor.ActorSystem
	mb     *eventloop.Mailbox

	// created is when New was called. The server checks the login after that moment.
	created monotime.Time

	// dial sets stopDial and dialledAt. The others are there once the login has succeeded.
	stopDial  context.CancelFunc
	dialledAt time.Time
	opened    monotime.Time
	login     *Login
	addr      net.Addr // where cancels go
	conn      *eventloop.Conn

	// Every method that ends a phase sets the next one. gone is the last.
	phase     phase
	idleSince monotime.Time // set whenever the phase becomes idle
	fence     *fence        // nil unless fencing

	// writes says that the lane has granted the connection as one to the primary.
	writes bool
	// holding is the present or last use by a holder.
	holding leaseState

	// Session is the state that the server's session keeps from one client to the next.
	Session    serversession.State
	statements prepared.Cache // prepared on the server under names of ours
	// Guard finds out whether the server process may have run code that the catalog lacks.
	Guard codeguard.Guard

	reportedPID *reportedpid.Process // see ReportedPID

	// These follow the server's bytes (stream.go).
	conversation conversation.Conversation
	spareAnswers conversation.Answers
	prelude      runningPrelude
	// answerAwaitsGuard is set while a client's last answer is in the socket's stash, until the guard's answer arrives.
	answerAwaitsGuard bool
	// lastCode and saidFatal are what the server has said about its own end. See LastCode and Farewell.
	lastCode  string
	saidFatal bool

	// Receipts learns the ID of a transaction before its commit, for resolve_commits.
	Receipts receipt.Exchanger

	// proof comes from the login and from each fence. It is nil again as soon as the server says something that speaks against it.
	proof     *Proof
	shadowed  bool // another pooler is in between; never reset
	promotion promotionState

	// Cancels keeps a cancel from reaching the next holder.
	Cancels CancelSender
	// Cleaner is at work in the phase cleaning.
	Cleaner cleanup.Cleaner

	// writeIsHeldBack is set while the server has had no byte of what is unanswered. See IsRequestHeldBack.
	writeIsHeldBack bool

	alarm eventloop.Timer // of WakeHolderAfter
	inUse eventloop.Timer // armed while Target.Use counts the connection

	// These say how the connection ends.
	terminated   bool // a client's Terminate was passed on, or TerminateRunningRequest ends the process, so the server's close is no loss
	mayTerminate bool // what was sent to the server ends at a message boundary, so a Terminate may follow
	silent       bool // see Close.Silent
	garbled      bool // see Garbled

	// These are for a close without a warning (awaitcrashwarning.go).
	closedUnwarnedAt monotime.Time
	delayedEnd       eventloop.Timer
}

// New makes the actor. The lane spawns it on loop with mailbox mb. It begins to dial when it is started.
func New(id uint64, deps *Deps, loop eventloop.Loop, mb *eventloop.Mailbox, lane *actor.PID, owner any, target Target) *Backend {
	b := &Backend{id: id, owner: owner, deps: deps, loop: loop, clock: loop.Clock(), mb: mb, lane: lane, target: target}
	b.created = b.clock.Now()
	b.Cancels = CancelSender{deps: deps, backendID: id, leases: deps.Leases()}
	b.bindToLoop()
	return b
}

// bindToLoop points the parts and the timers at b and its present loop.
func (b *Backend) bindToLoop() {
	b.Cancels.callbacks = backendCallbacks{
		now:        b.loop.Now,
		post:       b.loop.Post,
		run:        b.mb.Run,
		report:     func(m *CancelEnded) { b.send(m) },
		leaseEnded: b.Cleaner.OnCancelEnded,
	}
	b.Cleaner.Bind(cleanup.Deps{
		Connection:   cleanupAdapter{b},
		Cancels:      &b.Cancels,
		Clock:        actorClock{b.loop, b.mb},
		Conversation: &b.conversation,
		Session:      &b.Session,
		Receipts:     &b.Receipts,
	})
	b.Guard.Bind(b.clock)
	b.alarm.Fire = func() { b.mb.Run(b.wakeHolder) }
	b.inUse.Fire = b.markUnusedIfIdle
}

// Receive implements actor.Actor.
func (b *Backend) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		b.system = ctx.ActorSystem()
		if b.login == nil {
			b.dial()
		} else {
			b.send(&Moved{Backend: b})
		}
	case *Clean:
		b.startCleanup(cleanup.Options(*m))
	case *Fence:
		b.startFence(m)
	case Hurry:
		b.Cleaner.StopWaitingForRequest()
	case *Yield:
		b.abortRoutedRead(m)
	case *Close:
		b.mayTerminate = m.Goodbye
		b.silent = m.Silent
		b.end(true, errors.New(m.Why))
	case *Cancel:
		b.startCancel(cancelRequest{holder: m.Holder, onDone: m.Done, onFailure: m.Failed})
	case *Interrupt:
		b.cancelForQueryTimeout(m)
	case *actor.Stopping:
		b.stop()
	case *actor.Stopped, *actor.Restarting, *actor.Terminated:
	default:
		b.deps.Log.Error().Type("message_type", m).Uint64("backend", b.id).Msg("backend: unhandled message")
	}
}

// send sends a message to the backend's lane.
func (b *Backend) send(m any) { b.system.Root.Send(b.lane, m) }

// peekAfter is how long a backend is trusted to be alive without a check. The loop hears of a closed socket within a turn.
const peekAfter = 5 * time.Millisecond

// Usable reports whether an idle backend may be granted: it is alive, and no cancel can hit its next holder. If it was idle for
// peekAfter the socket is peeked at, which costs a system call, because the server may have closed it or said that it will.
// idleFor is the time since IdleSince.
func (b *Backend) Usable() (idleFor time.Duration, ok bool) {
	if !b.Resting() || !b.Cancels.allowsNextHolder() {
		return 0, false
	}
	idleFor = b.clock.Now().Sub(b.idleSince)
	return idleFor, idleFor < peekAfter || b.conn.Quiet()
}

// IdleSince is when an idle backend was opened, came back from its holder, or answered a query of Fencepost's.
func (b *Backend) IdleSince() monotime.Time { return b.idleSince }

// becomeIdle ends the last holding for good, so that the connection can be granted again.
func (b *Backend) becomeIdle() {
	b.phase = idle
	b.Cancels.onBackendIdle()
}

// end closes the connection and tells the holder and the lane. expected says that this is our own decision, and no sign of a failing server.
func (b *Backend) end(expected bool, why error) {
	if b.phase == gone {
		return
	}
	wasDialling := b.phase == dialling
	// The shard must have its doubt before the holder or the lane can act on the loss.
	raisedDoubt := false
	if !wasDialling && !expected && b.target.Lost != nil {
		raisedDoubt = b.target.Lost(time.Now())
	}
	if !expected {
		b.terminateOrphanedProcess()
	}
	holder := b.holding.holder
	hadWork := b.conversation.PendingCount() > 0 || b.conversation.NeedsSync()
	if _, standsIn := b.RoutedReadStart(); standsIn && expected { // Nobody would watch a read that runs on.
		b.cancelReadBeforeClose()
	}
	b.shut()
	switch {
	case holder == nil:
	case b.silent:
		holder.ServerLost(pgerr.StandbySilent(why))
	default:
		holder.ServerLost(pgerr.ServerLost(hadWork).WithCause(why))
	}
	if wasDialling {
		b.send(&DialFailed{Backend: b, Err: pgerr.CannotConnect(why), Cause: why, Aborted: expected})
		return
	}
	b.send(&Lost{Backend: b, Expected: expected, Doubts: raisedDoubt, Code: b.lastCode, Err: why})
}

var terminate = wire.AppendTerminate(nil)

// shut releases everything that the backend owns. It may be called more than once.
func (b *Backend) shut() {
	b.phase = gone
	b.holding.forgetHolder()
	if b.stopDial != nil {
		b.stopDial()
	}
	b.Cleaner.Stop()
	b.loop.StopTimer(&b.alarm)
	b.loop.StopTimer(&b.delayedEnd)
	b.loop.StopTimer(&b.promotion.electionTimer)
	b.markUnused()
	b.Cancels.AbandonSafetyCheck()
	b.reportRequestStopped(b.conversation.AllAnswered())
	if b.conn != nil {
		if b.mayTerminate && b.conn.Queued() == 0 {
			b.conn.Write(terminate)
		}
		b.conn.Close()
	}
	b.fence = nil
	b.statements.Drop()
	b.reportedPID.Remove()
}

// stop is shut for an actor that stops, perhaps after a panic. A holder that it still has loses the connection.
func (b *Backend) stop() {
	holder := b.holding.holder
	wasHeld := b.phase == held
	b.shut()
	if holder != nil && wasHeld {
		b.garbled = true
		holder.ServerLost(pgerr.ServerLost(true))
	}
}
