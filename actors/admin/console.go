package admin

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/orders"
	"fencepost/actors/admin/show"
	"fencepost/actors/frontend"
	"fencepost/actors/frontend/console"
	"fencepost/actors/lane"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
	"fencepost/internal/supervision"
	"fencepost/internal/wire"
)

// Console is the admin actor. It answers each console.Command with a console.Answer, and keeps the samples from which SHOW STATS computes
// its averages.
//
// Receive never blocks. Each command runs on its own goroutine, which ends when it has sent the answer, and at the latest when the actor
// stops. A session runs one command at a time. The console's state survives a restart of the actor.
type Console struct {
	// OnStatsSample receives each statistics sample. It may be nil, must be set before the actor starts, and may be called on any
	// goroutine.
	OnStatsSample func(at time.Time, all []*introspect.PoolStatus)
	// OnMemberRenewRequest receives the arguments of a RenewConnectionsVerb request. OnKill receives the database of a KILL command, or ""
	// for all databases. Both may be nil, must be set before the actor starts, may be called on any goroutine, and may block.
	OnMemberRenewRequest func(args []string)
	OnKill               func(database string)
	// OnMemberDDL receives the arguments of a ReportDDLVerb request. The rules for OnMemberRenewRequest apply to it too.
	OnMemberDDL func(args []string)
	// OnAdminCommand is called after each command that is marked admin in the table of commands, even if it has failed. SET and RESET
	// QUERIES are not marked. The rules for OnStatsSample apply to it too.
	OnAdminCommand func()

	ops               ProcessControl
	log               zerolog.Logger
	commands          map[string]command // the global table; referring to it directly would be an initialization cycle
	disabledDatabases *sync.Map
	orders            *orders.Orders
	stats             show.StatsHistory

	// Only the actor itself uses this group of fields. The goroutines of commands must not.
	self            *actor.PID
	ctx             context.Context // ends when the actor stops
	cancel          context.CancelFunc
	sampleTimer     *time.Timer
	timerGeneration uint64 // identifies sampleTimer; an older timer's messages are dropped

	// mu guards cancelBySession and fullPoolLogLimits. Nothing that can block is done while it is held.
	mu              sync.Mutex
	cancelBySession map[string]context.CancelCauseFunc

	fullPoolLogLimits map[lane.PoolKey]loglimit.Limiter

	panicLogLimit loglimit.SyncLimiter // limits the log lines about panics in commands and members' requests
}

// NewConsole returns the console of a process. The parameter disabled has a key for each database that accepts no new clients. DISABLE and
// ENABLE change that map.
func NewConsole(ops ProcessControl, log zerolog.Logger, disabled *sync.Map) *Console {
	c := &Console{ops: ops, log: log, disabledDatabases: disabled, commands: commands, cancelBySession: map[string]context.CancelCauseFunc{}}
	c.orders = orders.New(ops, log, c.runFleetStatement)
	return c
}

// Orders returns the part of the console that carries out PAUSE, SWITCHOVER and similar commands.
func (c *Console) Orders() *orders.Orders { return c.orders }

// Receive implements actor.Actor.
func (c *Console) Receive(ctx actor.Context) {
	actorCtx := c.ctx
	switch m := ctx.Message().(type) {
	case *console.Command:
		guard.Go(func(p *guard.Panic) { c.answerPanickedCommand(m, p) }, func() { c.serveCommand(actorCtx, m) })
	case *cluster.Operation:
		guard.Go(func(p *guard.Panic) { c.answerPanickedRequest(m, p) }, func() { c.serveMemberRequest(actorCtx, m) })
	case *RunStatementForSignal:
		guard.Go(supervision.PanicForwarder(ctx), func() { c.runSignalCommand(actorCtx, m.Text) })
	case *console.LoginOccurred:
		c.stats.CountConsoleLogin()
	case *frontend.Crowded:
		c.handleLongWaits(m)
	case *console.CancelCommand:
		c.cancelCommand(m.From)
	case sampleDue:
		if m.gen == c.timerGeneration {
			self := c.self
			guard.Go(c.skipSampleOnPanic(), func() { c.takeSample(actorCtx, self, m.gen) })
		}
	case sampleTaken:
		if m.gen == c.timerGeneration {
			c.storeSample(m.sample)
			c.scheduleSample()
		}
	case *actor.Started:
		c.start(ctx)
	case *actor.Stopping, *actor.Restarting:
		c.stop()
	case *actor.Stopped:
	default:
		c.log.Error().Type("message", m).Msg("admin: unhandled message")
	}
}

func (c *Console) start(ctx actor.Context) {
	c.self = ctx.Self()
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.stats.StartFirstPeriod(time.Now())
	c.scheduleSample()
}

func (c *Console) stop() {
	c.timerGeneration++
	if c.sampleTimer != nil {
		c.sampleTimer.Stop()
	}
	if c.cancel != nil {
		c.cancel()
	}
}

func (c *Console) cancelCommand(from *actor.PID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cancel := c.cancelBySession[from.Id]; cancel != nil {
		cancel(ask.ErrInterrupted)
	}
}

// serveCommand carries out a command and answers it.
func (c *Console) serveCommand(ctx context.Context, cmd *console.Command) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	guard.WithLock(&c.mu, func() { c.cancelBySession[cmd.From.Id] = cancel })
	if cmd.Kind != console.Describe {
		c.stats.CountConsoleCommand()
	}
	x := &execution{c: c, ops: c.ops, ctx: ctx, cmd: cmd}
	began := time.Now()
	x.run()
	guard.WithLock(&c.mu, func() { delete(c.cancelBySession, cmd.From.Id) })
	c.stats.CountConsoleResponse(time.Since(began), len(cmd.Text), x.flushedBytes+len(x.out))
	c.ops.System().Root.Send(cmd.From, &console.Answer{Req: cmd.Req, Bytes: x.out, Kind: cmd.Kind, Failed: cmd.Kind != console.Query && !x.succeeded})
}

// execution holds the state of one running console command, and collects its answer.
type execution struct {
	c   *Console
	ops ProcessControl
	ctx context.Context
	cmd *console.Command
	out []byte
	// flushedBytes counts the bytes of the answer that Flush has already sent.
	flushedBytes int
	// fleetOrderID identifies the fleet-wide command of which this one is a part. It is "" for a command from a session or a signal.
	fleetOrderID string
	// notices has the texts of the notices so far, for the member that has ordered the command.
	notices []string
	// succeeded is set when a step of the extended protocol has ended without an error.
	succeeded bool
}

// Flush sends the session the part of the answer that has been collected so far. The rest follows later.
func (x *execution) Flush() {
	x.ops.System().Root.Send(x.cmd.From, &console.Answer{Req: x.cmd.Req, Bytes: x.out, HasMore: true})
	x.flushedBytes = x.flushedBytes + len(x.out)
	x.out = nil
}

// notice adds a NoticeResponse to the answer.
func (x *execution) notice(text string) { x.Notice(text, "") }

// Notice adds a NoticeResponse with a detail field to the answer.
func (x *execution) Notice(text, detail string) {
	x.notices = append(x.notices, text)
	x.out = wire.AppendNotice(x.out, &pgerr.Error{Code: pgerr.SuccessfulCompletion, Message: safetext.SanitizeLines(text), Detail: safetext.SanitizeLines(detail)})
}

// HasDisconnected reports whether the session that sent the command has ended.
func (x *execution) HasDisconnected() bool {
	if x.cmd.From == nil {
		return false // The command came from a fleet member or a signal, so it has no session.
	}
	_, alive := x.ops.System().ProcessRegistry.GetLocal(x.cmd.From.Id)
	return !alive
}

// answerPanickedCommand answers a command that has panicked.
func (c *Console) answerPanickedCommand(cmd *console.Command, p *guard.Panic) {
	if count, due := c.panicLogLimit.ShouldLog(time.Now()); due {
		c.log.Error().Interface("reason", p.Reason).Bytes("stack", p.Stack).Int("count", count).Msg("console command failed")
	}
	guard.WithLock(&c.mu, func() { delete(c.cancelBySession, cmd.From.Id) })
	refusal := wire.AppendError(nil, pgerr.Internal(fmt.Errorf("console: %v", p.Reason)))
	c.ops.System().Root.Send(cmd.From, &console.Answer{Req: cmd.Req, Bytes: refusal, Kind: cmd.Kind, Failed: cmd.Kind != console.Query})
}

// run executes the command's statements in order, and stops at the first one that fails.
func (x *execution) run() {
	statements, err := parse(x.cmd.Text)
	if err != nil {
		x.out = wire.AppendError(x.out, err)
		return
	}
	if x.cmd.Kind != console.Query {
		x.extended(statements)
		return
	}
	if len(statements) == 0 {
		x.out = wire.AppendEmptyQueryResponse(x.out)
	}
	for _, s := range statements {
		if err := x.runStatement(s); err != nil {
			x.out = wire.AppendError(x.out, ask.ToClientError(err))
			return
		}
	}
}

// logCommand records who has given a command that changes something.
func (x *execution) logCommand(text string) {
	x.c.log.Info().Str("user", x.cmd.User).Str("command", text).Msg("console command")
}

func (x *execution) runStatement(s statement) error {
	do, ok := x.c.commands[s.verb()]
	switch {
	case !ok:
		return pgerr.ConsoleSyntax(s.text)
	case do.admin && !x.cmd.IsAdmin:
		return pgerr.ConsoleDenied()
	case do.admin:
		x.logCommand(s.text)
		if x.c.OnAdminCommand != nil {
			defer x.c.OnAdminCommand()
		}
	}
	if do.force {
		s = s.cutForce()
	}
	switch {
	case !do.fleet || !s.hasFleetSuffix():
		return do.run(x, s)
	case s.verb() == "forget":
		return x.orderCommand().ForgetShardHistoryOnAllMembers(s.args()[0].text, func() error { return x.runOnAllMembers(s) })
	}
	return x.runOnAllMembers(s)
}

// withAskTimeout returns a context that bounds the wait for this process's event loops and other actors.
func (x *execution) withAskTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(x.ctx, ask.LocalTimeout)
}

// sendCommandComplete ends a statement by adding CommandComplete to the answer. It always returns nil.
func (x *execution) sendCommandComplete(tag string) error {
	x.out = wire.AppendCommandComplete(x.out, tag)
	return nil
}
