package connectcheck

import (
	"fmt"

	"fencepost/internal/config"
)

// recoveryConflictWarnings returns warnings of server settings that make conflicts between reads and replay likely or expensive.
func recoveryConflictWarnings(cfg *config.Config, s *config.Shard, attempts []*loginAttempt) (warnings []string) {
	if !cfg.ShardUsesReadsMode(s, config.ReadsFresh) && !cfg.ShardUsesReadsMode(s, config.ReadsLagging) {
		return nil
	}
	for _, v := range attempts {
		if v.monitoredShard != s || v.hasRoleAny || v.identity.NoTimelines {
			continue
		}
		warnIf := func(condition bool, text string) {
			if condition {
				warnings = append(warnings, v.host+" "+text)
			}
		}
		if !v.identity.InRecovery {
			warnIf(v.settings.usesRemoteApply, "has synchronous_commit = remote_apply: commits wait for up to a second when a read conflicts with replay")
			continue
		}
		warnIf(v.settings.standbyFeedbackIsOff, "has hot_standby_feedback = off: VACUUM on the primary will end long reads there. Turn it on")
		warnIf(v.settings.streamingDelayIsZero, "has max_standby_streaming_delay = 0: it cancels even short reads that conflict with replay. Set it to 1s or more")
		warnIf(v.settings.streamingDelayIsUnlimited, "has max_standby_streaming_delay = -1: a read that Fencepost has not moved there can stop its replay and its promotion for ever")
		warnIf(v.settings.cannotSeeLocks, fmt.Sprintf("does not let %q read pg_locks and pg_stat_get_activity(): every long read there will be ended", v.target.User))
		warnIf(v.settings.lacksStatsPrivilege, fmt.Sprintf("does not let the user %q see what replay waits for, so Fencepost may cancel reads needlessly when replay is slow. Grant that user pg_monitor", v.target.User))
	}
	return warnings
}
