// Package backend is the actor for one server connection: it opens it, watches it while it is idle, brings it to
// rest after a holder that vanished, and sends cancels for it.
//
//	                   fencing
//	               Fence |  ^ (answered)
//	                     v  |
//	dialling --login--> idle --(lane grants)--> held --Release--> idle
//	    |                 |                       |                ^
//	 DialFailed          Lost                    Lost    cleaning--+ (Clean: drain, ROLLBACK, reset query)
//
// What the server says of itself is the backend's Proof: asked for at login (Target.Identify) and by each Fence, void when
// the server reports that it was promoted or became read-only.
//
// While a holder (a frontend on the same loop) has the backend, bytes do not pass through messages: OnData scans what the
// server sends, notes it in the Tracker and hands the bytes to the holder; the holder writes to the server with Write.
// Both run on the loop's thread, one at a time.
package backend

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/backend/session"
	"fencepost/internal/catalog"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/queries"
	"fencepost/internal/replay"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Holder is who holds a backend, on the same loop. Its methods are called from the backend's socket callbacks.
type Holder interface {
	// ServerData delivers bytes the server sent, already noted in the Tracker. b is valid until it returns.
	ServerData(b []byte, seen Seen)
	// ServerDrained says that Write will take more after having reported false.
	ServerDrained()
	// ServerLost says that the connection is gone; the backend is no longer held. err says how.
	ServerLost(err *pgerr.Error)
}

// Seen sums up one chunk of server bytes.
type Seen struct {
	Ready    int  // ReadyForQuery messages
	Params   bool // a tracked parameter changed: Backend.Params is new
	Rows     bool // rows or COPY data
	Failed   bool // an ErrorResponse
	Boundary bool // the chunk ends at a message boundary
	Cleared  bool // the server has dropped all prepared statements
	Undone   bool // a ROLLBACK, also one to a savepoint
	Set      bool // a SET or LOAD
	Doubted  bool // a success was left out, and all behind it is: see Cancel.MayCommit
	Skipped  bool // the Prelude has failed, and the server skips the request
	Defined  bool // the tag of a CREATE, ALTER or DO
	Logins   bool // the tag of a statement that may be sqltext.ChangesLogins
	Channels ChannelsSeen
	Ends     EndsSeen
	// Described: the server has answered all that we asked about statements.
	Described bool
}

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
	// Set by the lane: ID for life, Owner again when the connection moves to another loop, Writes with each grant.
	ID     uint64
	Owner  any  // the lane's record
	Writes bool // the next holder may write

	// Kept by the backend from the server's messages, for the life of the connection.
	Tracker session.Tracker // the answers that the server owes the present holder
	Told                    // as the server reported them last
	Initial Params          // Params behind a reset
	Began   Beginning
	// Verified is when it was last seen that a login would still begin so. compared are the catalog's LoginSettings that agree.
	Verified time.Time
	compared *string

	// Session state that outlasts a holding, in transaction and statement mode. Holders set it. A cleaning resets Listens
	// and Soiled; one that resets the session also clears Settings and the Leftovers.
	Statements    prepared.Cache // prepared on the server under names of ours
	Settings      state.Settings // given to the server connection beside Params
	Explained     Params         // the Reports that Settings account for
	Client        uint64         // the last holder
	Left, Foreign Leftovers      // by that client, and by those before it
	Listens       bool           // the server may listen to channels that are not the next holder's; the holder gets notifications apart
	Soiled        bool           // the last holder has left more than Settings say; set before Release

	// The present holding. The holder sets these, and the backend Undone. Release resets Pins, Serve the others.
	Undone    bool           // a statement has failed or was rolled back since the holder came or reset this
	Pins      state.Pins     // why the holder keeps the backend between transactions
	Journal   replay.Journal // the holder's present request
	Hold      Hold
	Alone     bool // it ends with its first request
	Defined   bool // its transaction may have changed the catalog
	MayDefine bool // … by a function, which seldom does
	Dropped   bool // its transaction has a DROP, GRANT or REVOKE; set by the backend
	Reuse     Reuse
	Judged    uint64        // the catalog's Outdatings that its statements have taken into account
	defining  *atomic.Int32 // where it is counted
	Unsent    int           // bytes of the request behind the Prelude
	// Subjects are those of the statements that were sent. Altered: one of them was carried out, and its transaction is not over.
	Subjects  []sqltext.Subject
	Altered   bool
	Unlistens bool // a statement may have left channels in a way that only the server can tell
	// Withheld: the server has had no byte of what is unanswered, which was all held back (see Outdated). The backend sets it.
	Withheld bool
	// MayCommit: what the holder leaves unanswered may commit; set before Release.
	MayCommit bool
	// Access says whether those requests can write; set with MayCommit.
	Access catalog.Access
	// TimeLimit is when those requests exceed query_timeout, and zero if there is none; set with MayCommit.
	TimeLimit time.Time
	// Interrupting: a cancel of the holder's own is under way, and must not meet a later request.
	Interrupting bool
	Flushed      bool // the holder has sent a Flush of its own for the oldest unanswered request

	// Diverted: the holder wants the primary, and this standby serves one read or READ ONLY block in its place.
	Diverted bool
	Detour   Detour

	// StandbyWrites is set by the holder while the backend is Unelected.
	StandbyWrites StandbyWrites

	// Usage is the holder's too, for the console. Its Application is that of UsageParams.
	Usage       queries.Lease
	UsageParams Params

	// For the life of the actor: set by New and at actor.Started.
	deps   *Deps
	loop   eventloop.Loop
	lane   *actor.PID
	target Target
	epoch  uint64
	system *actor.ActorSystem
	mb     *eventloop.Mailbox
	self   *actor.PID
	alarm  eventloop.Timer // of Wake
	inUse  eventloop.Timer // armed while Target.Use counts the connection

	// The timers of a cleaning. They act in the moment they fire: a message could arrive after the step that it was meant for.
	cleanLimit eventloop.Timer // the present step has taken too long
	nextCancel eventloop.Timer // the last holder's request is due for a cancel

	// The login: dial sets stopDial and dialledAt, the rest is there once it has succeeded.
	stopDial  context.CancelFunc
	dialledAt time.Time
	opened    time.Time
	login     *Login
	addr      net.Addr // where cancels go
	conn      eventloop.Conn

	// Where the connection stands. Every method that ends a phase sets the next one; gone is the last.
	phase     phase
	holder    Holder    // nil unless held
	fence     *fence    // nil unless fencing
	clean     cleanup   // zero unless cleaning
	idleSince time.Time // set whenever the phase becomes idle

	// What the server said: by each chunk of its bytes (stream.go).
	scanner  wire.Scanner
	carry    []byte // body of a message to be seen whole that came in pieces
	carried  bool
	lastCode string // see LastCode
	farewell bool   // see Farewell
	prelude  preceding
	reading  reading // see Names.Reading
	reported reported

	// What it is: by the login and each fence. proof is nil again as soon as the server says something that speaks against it.
	proof    *Proof
	shadowed bool // another pooler is in between: never reset

	promotion promotion

	// Cancels (cancel.go). holding numbers the present or last holding, whose client asked to cancel its unanswered requests if unwanted.
	leases   Leases
	leaseID  uint64
	holding  uint64
	unwanted bool
	check    *runningCheck
	screen   *screen

	// How it ends: set by Close and Terminate.
	terminated   bool
	mayTerminate bool // what was sent to the server ends at a message boundary: a Terminate may follow
	Silent       bool // see Close.Silent
}

// New makes the actor; the lane spawns it on loop with mailbox mb. It begins to dial when started.
func New(id uint64, deps *Deps, loop eventloop.Loop, mb *eventloop.Mailbox, lane *actor.PID, owner any, target Target, epoch uint64) *Backend {
	b := &Backend{ID: id, leases: deps.Leases(), Owner: owner, deps: deps, loop: loop, mb: mb, lane: lane, target: target, epoch: epoch}
	b.bindTimers()
	return b
}

func (b *Backend) bindTimers() {
	b.cleanLimit.Fire = func() { b.mb.Run(b.cleanTooLong) }
	b.nextCancel.Fire = func() { b.mb.Run(b.cancelDue) }
	b.alarm.Fire = func() { ring(b) }
	b.inUse.Fire = func() { useOver(b) }
}

// Receive implements actor.Actor.
func (b *Backend) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		b.system, b.self = ctx.ActorSystem(), ctx.Self()
		if b.login == nil {
			b.dial()
		} else {
			b.send(&Moved{Backend: b})
		}
	case *Clean:
		b.startCleaning(m)
	case *Fence:
		b.startFence(m)
	case Hurry:
		b.hurry()
	case *Close:
		b.mayTerminate, b.Silent = m.Goodbye, m.Silent
		b.end(true, errors.New(m.Why))
	case *Cancel:
		interrupt(b, m)
	case *actor.Stopping:
		b.release()
	case *actor.Stopped, *actor.Restarting, *actor.Terminated:
	default:
		b.deps.Log.Error().Type("message_type", m).Uint64("backend", b.ID).Msg("backend: unhandled message")
	}
}

// dial logs in on a goroutine, which ends with the login, its failure, or when the actor stops.
func (b *Backend) dial() {
	ctx, stop := context.WithTimeout(context.Background(), b.target.Timeout)
	b.stopDial, b.dialledAt = stop, time.Now()
	go func() {
		defer stop()
		l, err := b.deps.Dialer.Dial(ctx, b.target)
		posted := b.loop.Post(func() {
			b.mb.Run(func() {
				defer l.discard() // unless it was adopted, also if that failed halfway
				b.dialled(l, err)
			})
		})
		if !posted {
			l.discard()
		}
	}()
}

func (b *Backend) dialled(l *Login, err error) {
	if b.phase != dialling {
		return
	}
	if err == nil {
		err = b.adopt(l)
	}
	if err != nil {
		e, rejected := loginError(err)
		b.phase = gone
		b.send(&DialFailed{Backend: b, Epoch: b.epoch, Err: e, Rejected: rejected})
		return
	}
	b.phase = idle
	b.opened, b.idleSince = b.loop.Now(), b.loop.Now()
	b.send(&Opened{Backend: b, Epoch: b.epoch})
}

func (b *Backend) adopt(l *Login) error {
	b.addr = cancelAddr(l.Conn)
	s, err := b.deps.Group.Socket(l.Conn)
	if err != nil {
		return err
	}
	c, err := b.loop.Adopt(s, b, b.mb)
	if err != nil {
		return err
	}
	l.Conn = nil
	b.conn, b.login = c, l
	if l.Host != "" {
		b.target.Host, b.target.Name = l.Host, l.Name
	}
	l.TLS = c.TLS().String()
	b.setProof(l.Proof)
	if l.Params[hotStandby] == "off" && !b.shadowed { // another pooler may repeat what a server told it long ago
		b.promotion.outOfRecovery = true
	}
	values := UnknownValues(len(b.deps.Names))
	b.Reports = NoReports
	for name, v := range l.Params {
		if i := b.deps.Names.Index(name); i >= 0 {
			values[i] = v
		} else {
			b.Reports = b.Reports.Reported(b.deps.Names, name, v)
		}
	}
	b.Params = MakeParams(values)
	begin(b)
	b.Tracker.Reset()
	b.Statements.Tracker = &b.Tracker
	return nil
}

func (b *Backend) send(m any) { b.system.Root.Send(b.lane, m) }

// Serve makes h the holder. Only the client that the lane granted it to may call this.
func (b *Backend) Serve(h Holder) {
	b.holder, b.phase = h, held
	b.Tracker.Reset()
	b.Journal.Reset()
	b.holding++
	b.Hold, b.Alone, b.Defined, b.MayDefine, b.Unsent = Hold{}, false, false, false, 0
	b.Subjects, b.Altered, b.Unlistens, b.Dropped, b.Reuse = nil, false, false, false, Reuse{}
	b.Diverted, b.Detour = false, Detour{}
	b.Access = catalog.MayWrite
	b.TimeLimit = time.Time{}
	b.StandbyWrites = StandbyWrites{}
	b.unwanted, b.Undone, b.MayCommit, b.Interrupting, b.Flushed, b.screen = false, false, false, false, false, nil
	if !b.leases.Hold(b.holding) {
		b.deps.Log.Error().Uint64("backend", b.ID).Msg("lease: handed on with a cancel in flight")
	}
}

// Release ends the holding: the holder hands the backend back to the lane (Checkin) in the same turn.
func (b *Backend) Release() {
	b.holder, b.Pins, b.prelude.unsent, b.prelude.muted = nil, 0, false, false
	b.loop.StopTimer(&b.alarm)
	b.loop.StopTimer(&b.promotion.timer)
	CountIn(b, nil)
	if b.phase == held {
		b.phase = left
		if b.Tracker.Idle() && b.scanner.AtBoundary() && b.lastCode == "" {
			b.rest()
		}
		b.idleSince = b.loop.Now()
	}
	if b.conn != nil {
		b.conn.Resume()
	}
}

// rest makes the backend idle: its last holding is over.
func (b *Backend) rest() {
	b.phase = idle
	b.leases.Leave()
}

// Write sends p to the server. It reports false when bytes stay queued: pause the client until ServerDrained.
func (b *Backend) Write(p []byte) bool {
	if first := use(b); b.Outdated() {
		b.conn.Hold(true)
		b.Withheld = b.Withheld || first
	}
	if b.prelude.unsent {
		p = b.prelude.inFront(p)
	}
	return b.conn.Write(p)
}

// Terminate passes a client's Terminate on, once. The server's close that follows is no loss.
func Terminate(b *Backend) {
	if !b.terminated {
		b.terminated = true
		b.Write(terminate)
	}
}

// Outdated implements eventloop.Doubter: after a standstill or a rest of the shard what a holder sends waits. A fence does not: it may end the wait.
func (b *Backend) Outdated() bool {
	return b.phase != fencing && b.target.StoodStill != nil && b.target.StoodStill(b.Writes)
}

// Proceed sends what was held back: the server is still the primary. It asks again, because the caller's view may predate the standstill.
// It also delivers an answer that has waited for the election of its host.
func (b *Backend) Proceed() {
	resumeIfElected(b)
	if b.conn != nil && !b.Outdated() {
		b.Withheld = false
		b.conn.Hold(false)
	}
}

// Read says whether the server is read: not while its client takes nothing, nor while its answer waits for an election.
func (b *Backend) Read(on bool) {
	if on && !b.promotion.timer.Armed() {
		b.conn.Resume()
	} else {
		b.conn.Pause()
	}
}

// peekAfter is how long a backend is trusted to be alive without a look: the loop hears of a closed socket within a turn.
const peekAfter = 5 * time.Millisecond

// Usable reports whether an idle backend may be granted: alive, and no cancel can hit its next holder. If it was idle for
// peekAfter the socket is peeked at, which costs a system call: the server may have closed it, or said that it will.
func (b *Backend) Usable() bool {
	if b.phase != idle || !b.leases.MayBeHandedOn() || !b.scanner.AtBoundary() {
		return false
	}
	return b.loop.Now().Sub(b.idleSince) < peekAfter || b.conn.Quiet()
}

// end closes the connection and tells the holder and the lane.
func (b *Backend) end(expected bool, why error) {
	if b.phase == gone {
		return
	}
	was := b.phase
	// Before the holder or the lane can act on the loss:
	doubts := was != dialling && !expected && b.target.Lost != nil && b.target.Lost(time.Now())
	h, outstanding := b.holder, b.Tracker.Outstanding() > 0 || b.Tracker.NeedsSync()
	b.shut()
	switch {
	case h == nil:
	case b.Silent:
		h.ServerLost(pgerr.StandbySilent(why))
	default:
		h.ServerLost(pgerr.ServerLost(outstanding).WithCause(why))
	}
	if was == dialling {
		b.send(&DialFailed{Backend: b, Epoch: b.epoch, Err: pgerr.CannotConnect(why), Aborted: expected})
		return
	}
	b.send(&Lost{Backend: b, Epoch: b.epoch, Expected: expected, Doubts: doubts, Code: b.lastCode, Err: why})
}

// shut releases everything the backend owns. Idempotent.
func (b *Backend) shut() {
	b.phase, b.holder = gone, nil
	if b.stopDial != nil {
		b.stopDial()
	}
	b.loop.StopTimer(&b.cleanLimit)
	b.loop.StopTimer(&b.nextCancel)
	b.loop.StopTimer(&b.alarm)
	b.loop.StopTimer(&b.promotion.timer)
	unuse(b)
	b.dropCheck()
	if b.conn != nil {
		if b.mayTerminate && b.conn.Queued() == 0 {
			b.conn.Write(terminate)
		}
		b.conn.Close()
	}
	b.carry, b.fence = nil, nil
	b.Statements.Drop()
}

var terminate = wire.AppendTerminate(nil)

// release is shut for an actor that stops: a holder it still has loses the connection.
func (b *Backend) release() {
	h := b.holder
	was := b.phase
	b.shut()
	if h != nil && was == held {
		b.Journal.Garbled = true
		h.ServerLost(pgerr.ServerLost(true))
	}
}
