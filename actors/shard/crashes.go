package shard

import (
	"sync"
	"time"

	"fencepost/internal/pgerr"
)

// Crashes remembers when each host last warned a connection that another server process had died. The zero value is ready, and safe
// for any goroutine.
type Crashes struct {
	warnings sync.Map // The keys are hosts, and each value is a crashWarning.
}

// crashWarning bounds the time of a crash: the server was running at openedAt, and had crashed by warnedAt.
type crashWarning struct {
	openedAt, warnedAt time.Time
}

// NoteLoss takes the SQLSTATE, which may be empty, with which a host has ended a connection. openedAt is zero if its login had not finished.
func (c *Crashes) NoteLoss(host, code string, openedAt, lostAt time.Time) {
	if code == pgerr.CrashShutdown && !openedAt.IsZero() {
		c.warnings.Store(host, crashWarning{openedAt: openedAt, warnedAt: lostAt})
	}
}

// BeganAt reports whether a host's last crash began when it closed a connection without a warning. That connection's process is then the
// one that died. Its close precedes the warnings, but another event loop may have read those a little earlier.
// If the host has admitted a login since the close, the crash is a later one.
func (c *Crashes) BeganAt(host string, closedAt time.Time) bool {
	const readEarlier = time.Second
	value, found := c.warnings.Load(host)
	if !found {
		return false
	}
	warning := value.(crashWarning)
	return warning.openedAt.Before(closedAt) && closedAt.Sub(warning.warnedAt) < readEarlier
}
