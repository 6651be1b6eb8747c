package orders

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// Without a fleet, a plain PAUSE, RESUME or RELOAD is for all processes on the port, because nobody can reach the console of a
// predecessor. The others get the same operations as for PAUSE FLEET, which version 0.7 knows too. Decision 0134.

const (
	// peerPauseTimeout stands for no limit. A process that runs out of time for its PAUSE would resume.
	peerPauseTimeout = 365 * 24 * time.Hour
	// peerPingInterval is how often a PAUSE that waits for other processes checks that they still answer.
	peerPingInterval = time.Second
	// peerExitTime is how long a process that has failed a request gets to show that it was exiting.
	peerExitTime = 250 * time.Millisecond
)

// PeerIsSilent is the Err in the answer of a process on the port that has not answered in time.
const PeerIsSilent = "it does not answer"

const endPeerHint = "After a restart, the old process still serves its clients. Wait for it to exit, or end it, with SIGKILL if it hangs."

// isForPort reports whether the command was given to this process, and this process is in no fleet.
func (x *Command) isForPort() bool { return x.fleetOrderID == "" && x.ops.Fleet() == nil }

// SharesPort reports whether this process is in no fleet, and is known to share its port with another process.
func (x *Command) SharesPort() bool {
	isKnown := func(p PeerProcess) bool { return p.PID != 0 }
	return x.ops.Fleet() == nil && slices.ContainsFunc(x.ops.ContactPeerProcesses(x.ctx, "", nil), isKnown)
}

// pausePort runs a plain PAUSE without a fleet. It records an order, so that a process that starts during the pause is paused too. It
// undoes the pause if it is cancelled, or if another process does not confirm it.
func (x *Command) pausePort(db string, isForced bool) error {
	if err := x.checkPauseReachesPeers(); err != nil {
		if x.SharesPort() {
			return err
		}
		x.notice(err.Message) // The search has failed. That must not rule out PAUSE for a process that is alone.
	}
	order := rand.Text()
	p, replies, err := x.orders.beginPause(db, order, false)
	if err != nil {
		return err
	}
	if err := x.awaitLoopReplies(replies); err != nil {
		return err
	}
	var failures []cluster.Answer
	if _, err = x.awaitPause(p, isForced); err == nil && x.SharesPort() {
		failures, err = x.awaitPauseOfPeers(p, order, isForced)
	}
	if len(failures) > 0 || errors.Is(err, ask.ErrInterrupted) { // An interrupted PAUSE is undone, as in PgBouncer.
		guard.WithLock(&x.orders.mu, func() { x.orders.endPauseOrder(order) })
	}
	if len(failures) > 0 {
		return pgerr.ConsoleError("PAUSE failed in another process on the same port, and was undone").
			WithDetail(formatMemberAnswers(failures)).WithHint(endPeerHint)
	}
	return err
}

// awaitPauseOfPeers returns when the other processes on the port have closed their server connections, or have exited. Their transactions
// may take any time, so only a process that stops answering, or refuses, is a failure.
func (x *Command) awaitPauseOfPeers(p *pauseState, order string, isForced bool) (failures []cluster.Answer, err error) {
	text := statementText("PAUSE", p.database)
	if isForced {
		text += " WITH FORCE"
	}
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()
	result := make(chan []cluster.Answer, 1)
	guard.Go(func(p *guard.Panic) { result <- []cluster.Answer{{Err: p.Error()}} }, func() {
		result <- x.runOnPeers(ctx, peerPauseTimeout, statementVerb, text, order)
	})
	for {
		isDone := false
		select {
		case failures = <-result:
			isDone = true
		case <-time.After(peerPingInterval):
			failures = x.runOnPeers(ctx, ask.MemberTimeout, forceVerb) // That operation does nothing.
		}
		switch {
		case x.ctx.Err() != nil:
			return nil, context.Cause(x.ctx)
		case !p.isInForce():
			return nil, errPauseEnded
		case isDone, len(failures) > 0:
			return failures, nil
		case x.caller.HasDisconnected():
			return nil, errClientGone
		}
	}
}

// runOnPeers has the other processes on the port perform an operation. It returns the answers of those that have failed, and still run.
func (x *Command) runOnPeers(ctx context.Context, limit time.Duration, verb string, args ...string) (failures []cluster.Answer) {
	failures = slices.DeleteFunc(x.ops.RunOnPeerProcesses(ctx, limit, verb, args), func(a cluster.Answer) bool { return a.Err == "" })
	if len(failures) == 0 {
		return nil
	}
	select {
	case <-ctx.Done():
	case <-time.After(peerExitTime):
	}
	running := x.ops.ContactPeerProcesses(ctx, "", nil)
	return slices.DeleteFunc(failures, func(a cluster.Answer) bool {
		return !slices.ContainsFunc(running, func(p PeerProcess) bool { return p.String() == a.Member })
	})
}

// resumePeers runs RESUME in the other processes on the port, and reports whether it has ended anything there. They would learn of a
// pause's end from the shared orders too, but not of the end of a KILL, a SUSPEND, or a plain PAUSE of version 0.7.
func (x *Command) resumePeers(db string) (wasPaused bool) {
	if !x.isForPort() || !x.SharesPort() {
		return false
	}
	for _, a := range x.ops.RunOnPeerProcesses(x.ctx, ask.MemberTimeout, statementVerb, []string{statementText("RESUME", db), rand.Text()}) {
		wasPaused = wasPaused || a.Err == ""
		if a.Err == PeerIsSilent {
			x.notice(a.Member + " on the same port does not answer; it resumes when it runs again")
		}
	}
	return wasPaused
}

// ReloadPeers has the other processes on the port read their settings again, after this process has done so. It does nothing in a fleet.
// It fails if one of them keeps its old settings, and blocks for little more than ask.MemberTimeout.
func (x *Command) ReloadPeers() error {
	if !x.isForPort() || !x.SharesPort() {
		return nil
	}
	failures := x.runOnPeers(x.ctx, ask.MemberTimeout, statementVerb, "RELOAD", rand.Text())
	if len(failures) == 0 {
		return nil
	}
	return pgerr.ConsoleError("RELOAD took effect in this process, but failed in another one on the same port").
		WithDetail(formatMemberAnswers(failures)).WithHint(endPeerHint)
}

// statementText returns a console statement for one database, or for all if db is "".
func statementText(verb, db string) string {
	if db == "" {
		return verb
	}
	return verb + ` "` + strings.ReplaceAll(db, `"`, `""`) + `"`
}
