package supervisor

import (
	"fmt"

	"fencepost/internal/config"
)

// readSettings is what a server says about the things that matter for reads on standbys. The zero value gives no cause for a note.
type readSettings struct {
	// isBlind says that the role sees neither which timeline a standby receives nor what its replay waits for (manual, "Viewing Statistics").
	isBlind          bool
	cannotSeeLocks   bool
	lacksFeedback    bool
	waitsForever     bool
	neverWaits       bool
	commitsWaitApply bool
}

const readSettingsQuery = `SELECT NOT pg_has_role('pg_read_all_stats', 'USAGE'),
  NOT (has_table_privilege('pg_locks', 'SELECT') AND has_function_privilege('pg_lock_status()', 'EXECUTE')
    AND has_function_privilege('pg_stat_get_activity(int)', 'EXECUTE')),
  current_setting('hot_standby_feedback') = 'off',
  current_setting('max_standby_streaming_delay') = '-1',
  current_setting('max_standby_streaming_delay') = '0',
  current_setting('synchronous_commit') = 'remote_apply' AND current_setting('synchronous_standby_names') <> ''`

// columns are in the order of readSettingsQuery.
func (s *readSettings) columns() []*bool {
	return []*bool{&s.isBlind, &s.cannotSeeLocks, &s.lacksFeedback, &s.waitsForever, &s.neverWaits, &s.commitsWaitApply}
}

// aboutConflicts returns warnings of server settings that make conflicts between reads and replay likely or expensive.
func aboutConflicts(cfg *config.Config, s *config.Shard, visits []*visit) (warnings []string) {
	if !wantsReads(cfg, s, config.ReadsFresh) && !wantsReads(cfg, s, config.ReadsLagging) {
		return nil
	}
	for _, v := range visits {
		if v.monitors != s || v.unchecked || v.identity.NoTimelines {
			continue
		}
		warnIf := func(condition bool, text string) {
			if condition {
				warnings = append(warnings, v.host+" "+text)
			}
		}
		if !v.identity.InRecovery {
			warnIf(v.reads.commitsWaitApply, "has synchronous_commit = remote_apply: commits wait for up to a second when a read conflicts with replay")
			continue
		}
		warnIf(v.reads.lacksFeedback, "has hot_standby_feedback = off: VACUUM on the primary will end long reads there. Turn it on")
		warnIf(v.reads.neverWaits, "has max_standby_streaming_delay = 0: it cancels even short reads that conflict with replay. Set it to 1s or more")
		warnIf(v.reads.waitsForever, "has max_standby_streaming_delay = -1: a read that Fencepost has not moved there can stop its replay and its promotion for ever")
		warnIf(v.reads.cannotSeeLocks, fmt.Sprintf("does not let %q read pg_locks and pg_stat_get_activity(): every long read there will be ended", v.target.User))
		warnIf(v.reads.isBlind, fmt.Sprintf("does not let the user %q see what replay waits for, so Fencepost may cancel reads needlessly when replay is slow. Grant that user pg_monitor", v.target.User))
	}
	return warnings
}
