package monitor

import (
	"context"
	"sync"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/role"
)

// A virtual IP address or a Kubernetes Service can move to another server while the old primary runs on. Open connections stay with the old
// primary, so only a new login shows the move. That login is made beside the monitor's connection, which stays open unless the login finds
// another server. A full or slow server therefore costs the shard no probe. Decision 0132 has the reasons for the pauses.
const (
	// shortestAddressPause is the pause between checks right after the primary has lost a WAL sender, as it does when a standby is promoted.
	shortestAddressPause = 100 * time.Millisecond
	// addressPauseDivisor makes that pause grow: it is the time since the loss, divided by this number.
	addressPauseDivisor = 20
	// loneWriterPause is the pause while a primary without WAL senders takes writes. Such a primary gives no sign of being replaced.
	loneWriterPause = time.Second
	// requestedPause is the pause before a check that the shard has asked for.
	requestedPause = 2 * time.Second
)

// addressChecks decides from the monitor's probes when its address is checked next. The worker records the probes, and the goroutine of
// watchNewConnections reads the result.
type addressChecks struct {
	// pauseShrank wakes the goroutine that waits for the next check. It buffers one signal.
	pauseShrank chan struct{}

	mu           sync.Mutex     // guards the fields below; nothing blocks while it is held
	last         *role.Identity // the last answer to a probe; nil before the first
	hasWritten   bool           // a transaction that wrote has ended between the last two probes
	senderLostAt time.Time      // when the number of WAL senders fell; zero if it has risen since
	isRequested  bool           // the shard has sent CheckAddress since the last check
}

// record takes the answer to a probe.
func (c *addressChecks) record(now time.Time, id role.Identity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.last
	c.last = &id
	if before == nil {
		return
	}
	wasLoneWriter := c.hasWritten && before.NoSenders
	c.hasWritten = id.Ended > before.Ended
	hasLostSender := id.PrimarySenders < before.PrimarySenders
	switch {
	case hasLostSender:
		c.senderLostAt = now
	case id.PrimarySenders > before.PrimarySenders:
		c.senderLostAt = time.Time{}
	}
	isLoneWriter := c.hasWritten && id.NoSenders
	if hasLostSender || (isLoneWriter && !wasLoneWriter) {
		c.wake()
	}
}

func (c *addressChecks) wake() {
	select {
	case c.pauseShrank <- struct{}{}:
	default:
	}
}

// request takes the shard's CheckAddress.
func (c *addressChecks) request() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isRequested = true
	c.wake()
}

// takeRequest reports whether the shard has asked for a check since the last call.
func (c *addressChecks) takeRequest() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	wasRequested := c.isRequested
	c.isRequested = false
	return wasRequested
}

// pause returns the present pause between two checks, which is at most longest.
func (c *addressChecks) pause(now time.Time, longest time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := longest
	if c.isRequested {
		pause = min(pause, requestedPause)
	}
	if c.hasWritten && c.last.NoSenders {
		pause = min(pause, loneWriterPause)
	}
	if !c.senderLostAt.IsZero() {
		pause = min(pause, max(shortestAddressPause, now.Sub(c.senderLostAt)/addressPauseDivisor))
	}
	return pause
}

// await blocks for the pause before the next check. It returns false if ctx has ended.
func (c *addressChecks) await(ctx context.Context, longest time.Duration) bool {
	began := time.Now()
	for {
		due := began.Add(c.pause(time.Now(), longest))
		select {
		case <-ctx.Done():
			return false
		case <-c.pauseShrank:
		case <-time.After(time.Until(due)):
			return true
		}
	}
}

// primary returns the last answer to a probe if the server was out of recovery, and otherwise nil.
func (c *addressChecks) primary() *role.Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || c.last.InRecovery {
		return nil
	}
	return c.last
}

// lacksSender reports whether the primary has lost a WAL sender, and has gained none since.
func (c *addressChecks) lacksSender() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.senderLostAt.IsZero()
}

// checkAddress logs in, and returns the server's answer if the new connection leads to another server than the primary that the monitor
// watches. It blocks for a login and a probe, or until ctx ends. A server that has refused the password does not get it again.
func checkAddress(ctx context.Context, cfg Config, primary *role.Identity) (other *Observed, f *failure) {
	dialled := time.Now()
	cfg.Mark = 0
	cfg.isOptional = true
	cfg.application = "fencepost address check"
	l, f := connect(ctx, &cfg, new(slowLoginReporter))
	if f != nil {
		return nil, f
	}
	defer l.close()
	asked := time.Now()
	found, senseless, lost := l.ask()
	if lost != nil && lost.kind == Silent {
		guard.Go(guard.LogOnly, func() { l.cancel(ctx, &cfg) })
	}
	if senseless != nil || lost != nil {
		return nil, nil
	}
	l.terminate()
	// The history and the role still show a move if the monitor may not read the start time.
	hasSameHistory := found.SystemID == primary.SystemID && found.Timeline == primary.Timeline
	if found.Started.Equal(primary.Started) && hasSameHistory && !found.InRecovery {
		return nil, nil
	}
	other = &Observed{found.Observation(cfg.Host, role.Probe, asked, time.Now())}
	other.Dialled = dialled
	return other, nil
}
