package routine

import (
	"slices"
	"strings"
	"time"

	"fencepost/soak/raw"
	"fencepost/soak/routine/pools"
)

// This file says what clients may notice of a stage.

// promise says which clients must have no failed request in a stage. All other checks apply to every stage.
type promise int

const (
	sparesAll             promise = iota
	sparesAllButListeners         // They must reconnect, and that must succeed.
	sparesConfigured
	sparesNobody
)

func (p promise) covers(c *client) bool {
	switch p {
	case sparesConfigured:
		return c.configured
	case sparesNobody:
		return c.isBystander
	default:
		return true
	}
}

// keepsSessionOf reports whether a worker must stay connected.
func (p promise) keepsSessionOf(c *client) bool {
	return p == sparesAll || p == sparesAllButListeners && c.name != listenerName
}

// forbids reports whether an error is a failure for any client, and at any moment of the stage. No planned step may leave a client in doubt
// about a commit.
func (p promise) forbids(err error) bool {
	answer := raw.ServerError(err)
	return p != sparesNobody && answer != nil && answer.Code == outcomeUnknown
}

const outcomeUnknown = "08007"

// lastProcessMayExit reports whether the stage stops all processes, and they have served for as long as they must. Requests and
// cancels may then fail until the stage ends, because a pool finds a closed connection only when it uses it.
func (s *stage) lastProcessMayExit() bool {
	return !s.exitsFrom.IsZero() && !time.Now().Before(s.exitsFrom)
}

// hasPassedLockDeadline reports whether a stopping process has used up its drain_timeout since a time.
func (s *stage) hasPassedLockDeadline(since time.Time) bool {
	hasPassed := func(deadline time.Time) bool { return since.Before(deadline) && !time.Now().Before(deadline) }
	return slices.ContainsFunc(s.lockDeadlines, hasPassed)
}

func (s *stage) killsMember() bool { return strings.HasPrefix(s.name, "kill") }

// maxGap is how long a client may go unserved while the direct client can write.
const maxGap = 5 * time.Second

// longestHold is how long a process without a successor may keep back the request that follows a long transaction.
const longestHold = 5 * time.Second

// gapLimit is higher than maxGap for a few clients, in the stages that must end their connections.
func (s *stage) gapLimit(c *client) time.Duration {
	stopsAll := !s.exitsFrom.IsZero()
	maySleep := stopsAll && c.sleepsBetweenLogins() || s.killsMember() && c.sleepsBetweenChecks()
	switch {
	case maySleep:
		// The pool doubles its sleep after each failure, and may begin the longest just before it could be served.
		return 2 * maxGap
	case stopsAll && (c.isSlow() || c.name == cancellerName): // A cancel can take seconds while the members close their ports.
		return maxGap + longestHold
	default:
		return maxGap
	}
}

func (c *client) isSlow() bool { return c.name == reportsName || c.name == slowWriterName }

func (c *client) sleepsBetweenLogins() bool {
	return c.name == pools.PsycopgPool.Name || c.name == pools.HikariCP.Name
}

func (c *client) sleepsBetweenChecks() bool { return c.name == pools.PsycopgPool.Name && c.configured }
