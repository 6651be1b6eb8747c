package frontend

// This file tells the operator when prepare_unnamed is on, and still cannot apply to any statement of a database.

// logIfReuseIsOff is called for an unnamed Parse that is sent as it is. Each event loop logs a database again only if the reason changes.
func (l *lease) logIfReuseIsOff() {
	reason := l.whyReuseIsOff()
	if reason == "" || l.sessions.reuseOff[l.database] == reason {
		return
	}
	remember(&l.sessions.reuseOff, l.database, reason)
	l.deps.Log.Warn().Str("database", l.database).Str("reason", reason).Msg("prepare_unnamed has no effect")
}

// whyReuseIsOff returns "" if nothing lasting stands in the way. A catalog that cannot be read has log events of its own.
func (l *lease) whyReuseIsOff() string {
	switch {
	case l.route.Isolation == IsolateAlways:
		return "session_isolation is always"
	case l.route.MaxPacket > 0:
		return "max_packet_size is set"
	case l.sessions.statementLimit() == 0:
		return "max_prepared_statements is 0"
	case l.knowledge().Everywhere().Does != 0:
		return "any statement may run a user-defined function through a cast, an operator class or an overload in pg_catalog"
	}
	return ""
}
