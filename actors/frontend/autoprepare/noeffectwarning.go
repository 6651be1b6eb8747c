package autoprepare

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
)

// This file warns the operator when prepare_unnamed is on, but cannot apply to any statement of a database.

// NoEffectLog remembers, by database, the last reason that an event loop has logged for why prepare_unnamed has no effect. The zero value
// is ready to use.
type NoEffectLog struct{ reasons map[string]string }

// warnIfNoEffect logs why prepare_unnamed has no effect on the lease's database, if there is a lasting reason. It is called for an unnamed
// Parse that is sent unchanged. Each event loop logs a database again only if the reason changes.
func (log *NoEffectLog) warnIfNoEffect(l *relay.Lease) {
	reason := whyNoEffect(l)
	if reason == "" || log.reasons[l.Database] == reason {
		return
	}
	client.PutBounded(&log.reasons, l.Database, reason)
	l.Deps.Log.Warn().Str("database", l.Database).Str("reason", reason).Msg("prepare_unnamed has no effect")
}

// whyNoEffect returns the lasting reason why prepare_unnamed cannot apply to the lease's database, or "" if there is none. A catalog that
// cannot be read is not reported here, because it has log events of its own.
func whyNoEffect(l *relay.Lease) string {
	switch {
	case l.Route.SessionIsolation == shared.IsolateAlways:
		return "session_isolation is always"
	case l.Route.MaxPacketSize > 0:
		return "max_packet_size is set"
	case l.MaxPreparedStatements() == 0:
		return "max_prepared_statements is 0"
	case l.CurrentCatalog().EffectsOfEveryStatement().Flags&^catalog.TestsSetting != 0:
		return "any statement may run a user-defined function through a cast, an operator class or an overload in pg_catalog"
	}
	return ""
}
