package connectcheck

import "strconv"

// serverSettings has a server's connection limits, and its settings and privileges that matter for reads on standbys and for logging. The
// zero value causes no note or warning.
type serverSettings struct {
	maxConnections      int
	reservedConnections int // the part reserved for superusers and other privileged roles

	// lacksStatsPrivilege says that the role sees neither which timeline a standby receives nor what its replay waits for (manual, "Viewing Statistics").
	lacksStatsPrivilege       bool
	cannotSeeLocks            bool
	standbyFeedbackIsOff      bool
	streamingDelayIsUnlimited bool
	streamingDelayIsZero      bool
	usesRemoteApply           bool

	// These say that the server logs every SELECT of this role: by log_statement, or by pgaudit.
	logsAllStatements, auditsReads bool
}

// serverSettingsQuery returns the fields of serverSettings in one row. reserved_connections may be missing, because it is new in PostgreSQL
// 16.
const serverSettingsQuery = `SELECT current_setting('max_connections'),
  current_setting('superuser_reserved_connections')::int + coalesce(current_setting('reserved_connections', true)::int, 0),
  NOT pg_has_role('pg_read_all_stats', 'USAGE'),
  NOT (has_table_privilege('pg_locks', 'SELECT') AND has_function_privilege('pg_lock_status()', 'EXECUTE')
    AND has_function_privilege('pg_stat_get_activity(int)', 'EXECUTE')),
  current_setting('hot_standby_feedback') = 'off',
  current_setting('max_standby_streaming_delay') = '-1',
  current_setting('max_standby_streaming_delay') = '0',
  current_setting('synchronous_commit') = 'remote_apply' AND current_setting('synchronous_standby_names') <> '',
  current_setting('log_statement') = 'all',
  current_setting('pgaudit.log', true) ~* '(^|[ ,])(all|read)' AND current_setting('pgaudit.log', true) !~* '-read'`

// scan fills s from the row of serverSettingsQuery.
func (s *serverSettings) scan(values [][]byte) error {
	numbers := []*int{&s.maxConnections, &s.reservedConnections}
	flags := []*bool{&s.lacksStatsPrivilege, &s.cannotSeeLocks, &s.standbyFeedbackIsOff, &s.streamingDelayIsUnlimited, &s.streamingDelayIsZero, &s.usesRemoteApply,
		&s.logsAllStatements, &s.auditsReads}
	if len(values) != len(numbers)+len(flags) {
		return nil
	}
	for i, number := range numbers {
		*number, _ = strconv.Atoi(string(values[i])) // An error leaves 0, which causes no warning.
	}
	for i, flag := range flags {
		*flag = string(values[len(numbers)+i]) == "t"
	}
	return nil
}
