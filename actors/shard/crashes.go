package shard

import (
	"sync"
	"time"

	"fencepost/internal/pgerr"
)

// Crashes remembers when each host last warned a connection that another server process had died. The zero value is ready, and safe
// for any goroutine.
type Crashes struct {
	warnedAt sync.Map // The keys are hosts, and the values are times.
}

// NoteLoss takes the SQLSTATE, which may be empty, with which a host has ended a connection.
func (c *Crashes) NoteLoss(host, code string, at time.Time) {
	if code == pgerr.CrashShutdown {
		c.warnedAt.Store(host, at)
	}
}

// BeganAt reports whether a host has crashed about when it closed a connection without a warning, or since. That connection's process
// is then the one that died. Its close precedes the warnings, but another event loop may have read those a little earlier.
func (c *Crashes) BeganAt(host string, closedAt time.Time) bool {
	const readEarlier = time.Second
	warnedAt, found := c.warnedAt.Load(host)
	return found && closedAt.Sub(warnedAt.(time.Time)) < readEarlier
}
