package reuse

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
)

// This file tells the operator when prepare_unnamed is on, and still cannot apply to any statement of a database.

// Log has, by database, the reason that an event loop has logged last. The zero value is empty.
type Log struct{ reasons map[string]string }

// noteUnused is called for an unnamed Parse that is sent as it is. Each event loop logs a database again only if the reason changes.
func (log *Log) noteUnused(l *relay.Lease) {
	reason := whyReuseIsOff(l)
	if reason == "" || log.reasons[l.Database] == reason {
		return
	}
	client.Remember(&log.reasons, l.Database, reason)
	l.Deps.Log.Warn().Str("database", l.Database).Str("reason", reason).Msg("prepare_unnamed has no effect")
}

// whyReuseIsOff returns "" if nothing lasting stands in the way. A catalog that cannot be read has log events of its own.
func whyReuseIsOff(l *relay.Lease) string {
	switch {
	case l.Route.Isolation == shared.IsolateAlways:
		return "session_isolation is always"
	case l.Route.MaxPacket > 0:
		return "max_packet_size is set"
	case l.StatementLimit() == 0:
		return "max_prepared_statements is 0"
	case l.Knowledge().Everywhere().Does != 0:
		return "any statement may run a user-defined function through a cast, an operator class or an overload in pg_catalog"
	}
	return ""
}
