package backend

import (
	"context"
	"net"
	"time"

	"fencepost/internal/auth"
	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/room"
)

// A cancel ends a commit's wait for a synchronous standby: the transaction becomes visible although no standby has it, and the server
// reports success. This file decides whether Fencepost may cancel a request that can commit
// (docs/dev/decisions/0035-our-cancels-and-commits.md).

const (
	// checkLimit bounds one check, including its logins, while somebody waits for the verdict.
	checkLimit = 2 * time.Second
	// standbyPatience is how long a commit may wait for its standby before the standby counts as stalled.
	standbyPatience = 250 * time.Millisecond
	// shortPause is the time after which a check tries again, for example when the process was writing what may be its commit record.
	shortPause = 10 * time.Millisecond
)

// cancelCheck has what is needed to decide about one cancel. It is a copy, so that a goroutine can use it.
type cancelCheck struct {
	commits Commits
	room    *room.Room
	target  Target
	pid     uint32
	access  catalog.Access
	// timedOut is true for query_timeout. A client that is still there hears 08007 if its request commits in spite of the cancel.
	timedOut bool
	// standbysNamed is what was last known of synchronous_standby_names without this check.
	standbysNamed bool
}

// cancelVerdict is the result of a check.
type cancelVerdict struct {
	allowed    bool
	replicated bool // the server has synchronous standbys, as far as is known
	// stale says that the server has answered a request during the check, or that the connection is gone. Nothing else is valid then.
	stale bool
}

// decide blocks until it knows, or until ctx ends. With an error the verdict rests on what was known before.
func (c *cancelCheck) decide(ctx context.Context) (cancelVerdict, error) {
	activity, err := c.commits.Activity(ctx, c.target)
	replicated := c.standbysNamed || activity.StandbysNamed
	isSafeUnchecked := !replicated || c.access == catalog.OnlyReads
	if room.IsRefusal(err) && !isSafeUnchecked {
		activity, err = c.insist(ctx)
	}
	if err != nil {
		// A role whose connection limit equals its pool's size has no room for the check, and must not lose its cancels by that.
		return cancelVerdict{allowed: isSafeUnchecked, replicated: replicated}, err
	}
	process := activity.process(c.pid)
	verdict := cancelVerdict{replicated: activity.StandbysNamed || process.waitsForStandby()}
	switch {
	case !verdict.replicated:
		verdict.allowed = true
	case c.access != catalog.MayWrite && !process.HasXID && !process.waitsForStandby():
		verdict.allowed = true
		err = c.awaitTurnOfRead(ctx, activity)
	case c.timedOut:
		verdict.allowed, err = c.mayInterruptWrite(ctx, activity)
	}
	return verdict, err
}

// awaitTurnOfRead waits while the read holds up a write whose cancel is under way. What holds up the read does not matter.
func (c *cancelCheck) awaitTurnOfRead(ctx context.Context, activity Activity) error {
	for !c.commits.Claim(c.target.Host, c.pid, Activity{Asked: activity.Asked}) {
		if err := pause(ctx, shortPause); err != nil {
			return err
		}
	}
	return nil
}

// mayInterruptWrite decides for query_timeout about a request that may write. It waits for a moment at which the request is not about
// to commit. Somebody else can still free it between this check and the cancel. That is accepted only while standbys are connected
// and not known to be stalled, because they then have this commit a moment later.
func (c *cancelCheck) mayInterruptWrite(ctx context.Context, activity Activity) (bool, error) {
	if !activity.StandbyConnected {
		return false, nil
	}
	if activity.has(Process.waitsForStandby) {
		later, err := c.activityAfter(ctx, standbyPatience)
		if err != nil || later.stalledSince(activity) {
			return false, err
		}
		activity = later
	}
	// A request that has just got its lock may be about to commit, so one that runs must be seen running twice.
	ranBefore := false
	for {
		process := activity.process(c.pid)
		if process.waitsForStandby() {
			return false, nil
		}
		farFromCommit := len(process.Blockers) > 0 || ranBefore && !process.writesWAL()
		if farFromCommit && c.commits.Claim(c.target.Host, c.pid, activity) {
			return true, nil
		}
		wait := settling
		if ranBefore && process.writesWAL() {
			wait = shortPause
		}
		ranBefore = len(process.Blockers) == 0
		var err error
		if activity, err = c.activityAfter(ctx, wait); err != nil {
			return false, err
		}
	}
}

func (c *cancelCheck) activityAfter(ctx context.Context, d time.Duration) (Activity, error) {
	if err := pause(ctx, d); err != nil {
		return Activity{}, err
	}
	return c.insist(ctx)
}

// insist gets the server's activity for a cancel that depends on it, even if a pool has to give up a connection.
func (c *cancelCheck) insist(ctx context.Context) (activity Activity, _ error) {
	failure := c.room.Insist(ctx, c.target.asLogin(), func() (err error) {
		activity, err = c.commits.Activity(ctx, c.target)
		return err
	})
	return activity, failure
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// runningCheck is the check of a backend whose verdict still counts.
type runningCheck struct{ stop context.CancelFunc }

// checkBeforeCancel finds out, after a pause, whether the running request may be cancelled. The work is done by a goroutine that ends
// with the verdict or at its time limit. then is called once, on the loop.
func (b *Backend) checkBeforeCancel(access catalog.Access, after time.Duration, then func(cancelVerdict)) {
	if b.deps.Commits == nil || b.login == nil {
		then(cancelVerdict{allowed: true})
		return
	}
	check := cancelCheck{
		commits:       b.deps.Commits,
		room:          b.deps.Room,
		target:        b.SameServer("fencepost cancel"),
		pid:           b.login.PID,
		access:        access,
		timedOut:      b.phase == held || b.pastTimeLimit(after),
		standbysNamed: b.standbysNamed(),
	}
	b.dropCheck()
	limit := after + checkLimit
	// Nobody waits for a request that has left the pool, and only a check that outlasts a slow login can still get it cancelled.
	if b.clean.spared && !b.clean.hurried {
		limit += b.target.Timeout
	}
	ctx, stop := context.WithTimeout(context.Background(), limit)
	running := &runningCheck{stop}
	b.check = running
	b.deps.Cancels.Add(1)
	ended := func(verdict cancelVerdict, err error) {
		posted := b.loop.Post(func() {
			// The count falls only after the cancel that may follow has raised it, so that a shutdown waits for both.
			defer b.deps.Cancels.Add(-1)
			b.mb.Run(func() { then(b.finishCheck(running, verdict, err)) })
		})
		if !posted {
			stop()
			b.deps.Cancels.Add(-1)
		}
	}
	guard.Go(func(p *guard.Panic) { ended(cancelVerdict{}, p) }, func() {
		var verdict cancelVerdict
		err := pause(ctx, after)
		if err == nil {
			verdict, err = check.decide(ctx)
		}
		ended(verdict, err)
	})
}

func (b *Backend) finishCheck(finished *runningCheck, verdict cancelVerdict, err error) cancelVerdict {
	if b.check != finished {
		return cancelVerdict{stale: true}
	}
	b.dropCheck()
	if err != nil {
		b.deps.Log.Warn().Err(err).Uint64("backend", b.id).Str("host", b.target.Host).Msg("cannot ask the server whether a statement commits")
	}
	return verdict
}

// dropCheck makes the verdict of a running check stale.
func (b *Backend) dropCheck() {
	if b.check != nil {
		b.check.stop()
		b.check = nil
	}
}

// SameServer is the target of a short connection of Fencepost's own, to the same server and database and as the same user.
func (b *Backend) SameServer(applicationName string) Target {
	t := b.target
	t.Hosts, t.Connect, t.Catalog, t.Identify = nil, nil, nil, false
	t.Need = auth.Optional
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
	if b.Unelected() && b.target.HostState() == SeenAsStandby {
		return false // nothing commits there
	}
	if b.target.Synchronous != nil {
		return b.target.Synchronous()
	}
	return b.login.Origin.StandbysNamed
}
