package admin

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/orders"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/frontend/console"
	"fencepost/actors/lane"
	"fencepost/actors/strategy"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
	"fencepost/internal/seldom"
	"fencepost/internal/wire"
)

// Console is the admin actor: it answers Commands, one Answer each, and keeps the samples behind the averages of SHOW
// STATS. Receive never blocks: each command runs on a goroutine that ends with its answer, at the latest when the actor
// stops; a session has one command at a time. What the console knows survives a restart of the actor.
type Console struct {
	// Sampled gets each sample too, on any goroutine; it may be nil, and is set before the actor starts.
	Sampled func(at time.Time, all []*survey.Pool)
	// Renewed gets the arguments of a RenewVerb, and Killed the database of a KILL, "" for all. They are like Sampled, and may block.
	Renewed func(args []string)
	Killed  func(database string)
	// HeardOfDDL is like Renewed for a DDLVerb.
	HeardOfDDL func(args []string)
	// Changed is called after each command that may have changed something. It is like Sampled.
	Changed func()

	ops      Operations
	log      zerolog.Logger
	commands map[string]command // the commands, which reach back to here
	disabled *sync.Map
	orders   *orders.Orders
	stats    show.History

	// Of the actor alone.
	self   *actor.PID
	ctx    context.Context // ends when the actor stops
	cancel context.CancelFunc
	timer  *time.Timer
	gen    uint64 // of the timer: a tick of an older one is dropped

	// mu guards what follows. Nothing that can block is done while it is held.
	mu      sync.Mutex
	running map[string]context.CancelCauseFunc

	crowdLines map[lane.PoolKey]seldom.Line

	failures seldom.Shared // of commands and operations that have panicked
}

// NewConsole makes the console of a process. disabled are the databases that take no new clients, by name: DISABLE and ENABLE change them.
func NewConsole(ops Operations, log zerolog.Logger, disabled *sync.Map) *Console {
	c := &Console{ops: ops, log: log, disabled: disabled, commands: commands, running: map[string]context.CancelCauseFunc{}}
	c.orders = orders.New(ops, log, c.statement)
	return c
}

// Orders returns the part of the console that carries out orders.
func (c *Console) Orders() *orders.Orders { return c.orders }

// Receive implements actor.Actor.
func (c *Console) Receive(ctx actor.Context) {
	life := c.ctx
	switch m := ctx.Message().(type) {
	case *console.Command:
		guard.Go(func(p *guard.Panic) { c.fail(m, p) }, func() { c.serve(life, m) })
	case *cluster.Operation:
		guard.Go(func(p *guard.Panic) { c.failOperation(m, p) }, func() { c.operation(life, m) })
	case *Order:
		guard.Go(strategy.Owner(ctx), func() { c.order(life, m.Text) })
	case *console.Login:
		c.stats.CountLogin()
	case *frontend.Crowded:
		c.crowded(m)
	case *console.Interrupt:
		c.interrupt(m.From)
	case tick:
		if m.gen == c.gen {
			self := c.self
			guard.Go(c.skipSample(), func() { c.takeSample(life, self, m.gen) })
		}
	case sampled:
		if m.gen == c.gen {
			c.keep(m.sample)
			c.arm()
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
	c.stats.Begin(time.Now())
	c.arm()
}

func (c *Console) stop() {
	c.gen++
	if c.timer != nil {
		c.timer.Stop()
	}
	if c.cancel != nil {
		c.cancel()
	}
}

func (c *Console) interrupt(from *actor.PID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cancel := c.running[from.Id]; cancel != nil {
		cancel(ask.ErrInterrupted)
	}
}

// serve carries out a command and answers it.
func (c *Console) serve(ctx context.Context, cmd *console.Command) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	guard.Locked(&c.mu, func() { c.running[cmd.From.Id] = cancel })
	if cmd.Step != console.Describe {
		c.stats.CountCommand()
	}
	x := &execution{c: c, ops: c.ops, ctx: ctx, cmd: cmd}
	began := time.Now()
	x.run()
	guard.Locked(&c.mu, func() { delete(c.running, cmd.From.Id) })
	c.stats.CountAnswer(time.Since(began), len(cmd.Text), x.sent+len(x.out))
	c.ops.System().Root.Send(cmd.From, &console.Answer{Req: cmd.Req, Bytes: x.out, Step: cmd.Step, Failed: cmd.Step != console.Query && !x.succeeded})
}

// execution is one command on its way to its answer.
type execution struct {
	c   *Console
	ops Operations
	ctx context.Context
	cmd *console.Command
	out []byte
	// sent is what of the answer went out early.
	sent int
	// order is that of a command that was given to the whole fleet; "" for one of a session.
	order string
	// succeeded: a step of the extended protocol has ended without an error.
	succeeded bool
}

// Flush sends what there is of the answer; the rest follows.
func (x *execution) Flush() {
	x.ops.System().Root.Send(x.cmd.From, &console.Answer{Req: x.cmd.Req, Bytes: x.out, More: true})
	x.sent, x.out = x.sent+len(x.out), nil
}

// notice adds one to the answer.
func (x *execution) notice(text string) { x.Notice(text, "") }

// Notice adds one with a detail.
func (x *execution) Notice(text, detail string) {
	x.out = wire.AppendNotice(x.out, &pgerr.Error{Code: pgerr.SuccessfulCompletion, Message: safetext.Lines(text), Detail: safetext.Lines(detail)})
}

// Gone reports whether the session that asked has ended.
func (x *execution) Gone() bool {
	if x.cmd.From == nil {
		return false // another member does
	}
	_, alive := x.ops.System().ProcessRegistry.GetLocal(x.cmd.From.Id)
	return !alive
}

// fail answers a command that has panicked.
func (c *Console) fail(cmd *console.Command, p *guard.Panic) {
	if count, due := c.failures.Due(time.Now()); due {
		c.log.Error().Interface("reason", p.Reason).Bytes("stack", p.Stack).Int("count", count).Msg("console command failed")
	}
	guard.Locked(&c.mu, func() { delete(c.running, cmd.From.Id) })
	refusal := wire.AppendError(nil, pgerr.Internal(fmt.Errorf("console: %v", p.Reason)))
	c.ops.System().Root.Send(cmd.From, &console.Answer{Req: cmd.Req, Bytes: refusal, Step: cmd.Step, Failed: cmd.Step != console.Query})
}

// run carries out the statements of the command up to the first that fails.
func (x *execution) run() {
	statements, err := parse(x.cmd.Text)
	if err != nil {
		x.out = wire.AppendError(x.out, err)
		return
	}
	if x.cmd.Step != console.Query {
		x.extended(statements)
		return
	}
	if len(statements) == 0 {
		x.out = wire.AppendEmptyQueryResponse(x.out)
	}
	for _, s := range statements {
		if err := x.statement(s); err != nil {
			x.out = wire.AppendError(x.out, ask.AsError(err))
			return
		}
	}
}

// logCommand records who has given a command that changes something.
func (x *execution) logCommand(text string) {
	x.c.log.Info().Str("user", x.cmd.User).Str("command", text).Msg("console command")
}

func (x *execution) statement(s statement) error {
	do, ok := x.c.commands[s.verb()]
	switch {
	case !ok:
		return pgerr.ConsoleSyntax(s.text)
	case do.admin && !x.cmd.Admin:
		return pgerr.ConsoleDenied()
	case do.admin:
		x.logCommand(s.text)
		if x.c.Changed != nil {
			defer x.c.Changed()
		}
	}
	if do.force {
		s = s.cutForce()
	}
	switch {
	case !do.fleet || !s.forFleet():
		return do.run(x, s)
	case s.verb() == "forget":
		return x.command().ForgetFleet(s.args()[0].text, func() error { return x.fleetWide(s) })
	}
	return x.fleetWide(s)
}

// limited is the context for what loops have to answer.
func (x *execution) limited() (context.Context, context.CancelFunc) {
	return context.WithTimeout(x.ctx, ask.Limit)
}

// done ends a statement.
func (x *execution) done(tag string) error {
	x.out = wire.AppendCommandComplete(x.out, tag)
	return nil
}
