package checkup

import "strconv"

// serverSettings is what a server says about its limits, and about the things that matter for reads on standbys. The zero value gives no
// cause for a note.
type serverSettings struct {
	maxConnections      int
	reservedConnections int // of them, for superusers and other privileged roles

	// isBlind says that the role sees neither which timeline a standby receives nor what its replay waits for (manual, "Viewing Statistics").
	isBlind          bool
	cannotSeeLocks   bool
	lacksFeedback    bool
	waitsForever     bool
	neverWaits       bool
	commitsWaitApply bool

	// These say that the server logs every SELECT of this role: by log_statement, or by pgaudit.
	logsAll, auditsReads bool
}

// reserved_connections is new in PostgreSQL 16.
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

// scan takes the row of serverSettingsQuery.
func (s *serverSettings) scan(values [][]byte) error {
	numbers := []*int{&s.maxConnections, &s.reservedConnections}
	flags := []*bool{&s.isBlind, &s.cannotSeeLocks, &s.lacksFeedback, &s.waitsForever, &s.neverWaits, &s.commitsWaitApply,
		&s.logsAll, &s.auditsReads}
	if len(values) != len(numbers)+len(flags) {
		return nil
	}
	for i, number := range numbers {
		*number, _ = strconv.Atoi(string(values[i])) // 0 gives no cause for a note.
	}
	for i, flag := range flags {
		*flag = string(values[len(numbers)+i]) == "t"
	}
	return nil
}
