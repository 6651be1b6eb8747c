package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// Options say what Run does.
type Options struct {
	Binary    string // Fencepost; "": built from this module
	Splits    int    // split brains of each kind
	Controls  int    // the same without a fleet
	Left      int    // promotions beside a primary that lives, in each of Lefts; one more without a fleet is the control
	Way       Left   // "": all of them
	Cancels   int
	Partition time.Duration
	Planned   int           // switchovers
	Slow      time.Duration // of every server, each way, in further switchovers; 0: none of them
	Rolling   int           // restarts of all members in turn
	Lossy     int           // failovers, of two kinds, while members lose much of what they send each other
	OneWay    time.Duration // how long a member is not heard, or does not hear; 0: not at all
	Seed      uint64
	Network   network.Kind
	Out       io.Writer
}

// DefaultOptions are those of make soak-fleet.
func DefaultOptions() Options {
	return Options{Splits: 10, Controls: 2, Left: 2, Cancels: 10000, Partition: 5 * time.Minute, Planned: 10, Slow: 50 * time.Millisecond, Rolling: 3, Lossy: 5,
		OneWay: 30 * time.Second, Seed: 1, Network: network.Auto, Out: io.Discard}
}

// Report is what came of it.
type Report struct {
	Splits     []SplitResult
	Cancels    CancelResult
	Partition  PartitionResult
	Switches   []SwitchoverResult
	Slows      []SwitchoverResult // with servers that are far away
	Rollings   []RollingResult
	Loss       LossResult
	OneWays    []OneWayResult
	unfinished []string
}

// Run does all of it, one after the other, and prints a line that says on what network, a line for each thing, and a table at
// the end.
func Run(ctx context.Context, o Options) (_ *Report, err error) {
	defer try.Catch(&err)
	kind, why, err := network.Choose(o.Network)
	try.To(err)
	o.Network = kind
	fmt.Fprintf(o.Out, "network: %s (%s)\n", kind, why)
	dir := try.Get(os.MkdirTemp("", "fencepost-fleet-"))
	defer os.RemoveAll(dir)
	o.Binary = try.Get(product.Build(ctx, o.Binary, dir))
	r := &Report{}
	for _, part := range []func(context.Context, Options) error{r.alone, r.left, r.together} {
		if err := part(ctx, o); err != nil {
			r.unfinished = append(r.unfinished, err.Error())
		}
	}
	r.table(o.Out)
	return r, ctx.Err()
}

// attempt says what becomes of one thing. Its failure is a problem of the report, not the end of it. A success goes into the list, if there is one.
func attempt[T fmt.Stringer](r *Report, o Options, what string, list *[]T, do func() (T, error)) T {
	began := time.Now()
	got, err := do()
	fmt.Fprintf(o.Out, "%s %s: %s\n", began.UTC().Format("15:04:05"), what, got)
	if err != nil {
		fmt.Fprintf(o.Out, "         %v\n", err)
		r.unfinished = append(r.unfinished, fmt.Sprintf("%s: %v", what, err))
	} else if list != nil {
		*list = append(*list, got)
	}
	return got
}

func (r *Report) split(ctx context.Context, o Options, l *Lab, what string, s Split) error {
	attempt(r, o, what, &r.Splits, func() (SplitResult, error) {
		if s.Left != "" {
			return l.LeftBehind(ctx, s.Left)
		}
		return l.SplitBrain(ctx, s)
	})
	if err := ctx.Err(); err != nil {
		return err
	}
	return l.Mend(ctx)
}

// splits does the same split so often, in a lab of its own.
func (r *Report) splits(ctx context.Context, o Options, c Config, what string, s Split, rounds int) (err error) {
	if rounds == 0 {
		return nil
	}
	c.Program, c.Lines, c.Network = o.Binary, quick, cmp.Or(c.Network, o.Network)
	c.Follows = true
	l, err := Start(ctx, c)
	if err != nil {
		return err
	}
	for i := 0; i < rounds && err == nil; i++ {
		err = r.split(ctx, o, l, fmt.Sprintf(what, i+1), s)
	}
	return errors.Join(err, l.Close())
}

// alone is the control.
func (r *Report) alone(ctx context.Context, o Options) error {
	return r.splits(ctx, o, Config{Alone: true}, "control %d", Split{}, o.Controls)
}

// left has members left behind in every way, first once without a fleet, which is the control.
func (r *Report) left(ctx context.Context, o Options) (err error) {
	defer try.Catch(&err)
	for _, how := range Lefts {
		if o.Way == "" || o.Way == how {
			control := how.Config()
			control.Alone = true
			try.To(r.splits(ctx, o, control, "left behind %d, alone true", Split{Left: how}, min(o.Left, 1)))
			try.To(r.splits(ctx, o, how.Config(), "left behind %d, alone false", Split{Left: how}, o.Left))
		}
	}
	return nil
}

// quick has clients without a primary hear of it soon.
var quick = []string{`query_wait_timeout = "1s"`}

// What is not worth an option.
const (
	slowSwitchovers = 3
	lossPercent     = 30
	lossCancels     = 300
)

func (r *Report) together(ctx context.Context, o Options) (err error) {
	l, err := Start(ctx, Config{Program: o.Binary, Network: o.Network, Follows: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	defer try.Catch(&err)
	if o.Cancels > 0 {
		r.Cancels = attempt(r, o, "cancels", nil, func() (CancelResult, error) { return l.RandomCancels(ctx, Cancels{Count: o.Cancels, Seed: o.Seed}) })
	}
	for i := range o.Planned {
		attempt(r, o, fmt.Sprintf("switchover %d", i+1), &r.Switches, func() (SwitchoverResult, error) { return l.Switchover(ctx, 8) })
	}
	if o.Slow > 0 {
		for i := range slowSwitchovers {
			what := fmt.Sprintf("switchover %d, servers %s away", i+1, o.Slow)
			attempt(r, o, what, &r.Slows, func() (SwitchoverResult, error) { return l.SlowSwitchover(ctx, 8, o.Slow) })
		}
	}
	for i := range o.Rolling {
		attempt(r, o, fmt.Sprintf("rolling restart %d", i+1), &r.Rollings, func() (RollingResult, error) { return l.Rolling(ctx, 8) })
	}
	for i := range o.Splits {
		for _, freeze := range []bool{false, true} {
			try.To(r.split(ctx, o, l, fmt.Sprintf("split brain %d", i+1), Split{Freeze: freeze}))
		}
	}
	if o.Lossy > 0 {
		r.Loss = attempt(r, o, "loss", nil, func() (LossResult, error) {
			return l.Lossy(ctx, Loss{Percent: lossPercent, Rounds: o.Lossy, Cancels: lossCancels, Seed: o.Seed})
		})
		try.To(l.Mend(ctx))
	}
	if o.OneWay > 0 { // the failover comes before members miss each other, and after
		early, late := o.OneWay/30, o.OneWay/2
		for _, w := range []OneWay{{false, o.OneWay, early}, {false, o.OneWay, late}, {true, o.OneWay, early}, {true, o.OneWay, late}} {
			attempt(r, o, "one way", &r.OneWays, func() (OneWayResult, error) { return l.OneWay(ctx, w) })
			try.To(cmp.Or(ctx.Err(), l.Mend(ctx)))
		}
	}
	if o.Partition > 0 {
		r.Partition = attempt(r, o, "partition", nil, func() (PartitionResult, error) { return l.Partition(ctx, o.Partition) })
	}
	return ctx.Err()
}
