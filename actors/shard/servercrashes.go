package shard

import (
	"sync"
	"time"

	"fencepost/internal/pgerr"
)

// CrashTracker remembers when each host last warned a connection that another server process had died. The zero value is ready, and safe
// for any goroutine.
type CrashTracker struct {
	warnings sync.Map // The keys are hosts, and each value is a crashWarning.
}

// crashWarning bounds the time of a crash: the server was running at openedAt, and had crashed by warnedAt.
type crashWarning struct {
	openedAt, warnedAt time.Time
}

// RecordConnectionLoss records that a host has ended a connection with the SQLSTATE code, which may be empty. openedAt is zero if the
// connection's login had not finished.
func (c *CrashTracker) RecordConnectionLoss(host, code string, openedAt, lostAt time.Time) {
	if code == pgerr.CrashShutdown && !openedAt.IsZero() {
		c.warnings.Store(host, crashWarning{openedAt: openedAt, warnedAt: lostAt})
	}
}

// CrashBeganAt reports whether a host's last crash began at closedAt, when the host closed a connection without sending an error. If so,
// that connection's server process is the one that died.
//
// After such a death, the server warns its other connections with a crash_shutdown error. The close precedes those warnings, but another
// event loop may have read one a little earlier. If the host has admitted a login since the close, the crash is a later one.
func (c *CrashTracker) CrashBeganAt(host string, closedAt time.Time) bool {
	const readEarlier = time.Second
	value, found := c.warnings.Load(host)
	if !found {
		return false
	}
	warning := value.(crashWarning)
	return warning.openedAt.Before(closedAt) && closedAt.Sub(warning.warnedAt) < readEarlier
}
