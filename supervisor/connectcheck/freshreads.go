package connectcheck

import (
	"fmt"

	"fencepost/internal/config"
)

// freshReadsAdvice explains why a shard's fresh reads would run on the primary instead of a standby, or returns "". The note about Aurora
// is given whatever the settings say, since a client may ask for fresh reads itself.
func freshReadsAdvice(cfg *config.Config, s *config.Shard, attempts []*loginAttempt) string {
	standbys, unknown, blind := false, false, ""
	for _, v := range attempts {
		switch {
		case v.monitoredShard != s:
		case v.err != nil, v.skipReason != "":
			unknown = true
		case v.identity.NoTimelines:
			return `on Aurora, reads = "fresh" uses the primary: its instances have no WAL positions to compare. reads = "lagging" uses the readers`
		case v.identity.InRecovery && !v.hasRoleAny:
			standbys = true
			if v.settings.lacksStatsPrivilege {
				blind = v.target.User
			}
		}
	}
	switch {
	case !cfg.ShardUsesReadsMode(s, config.ReadsFresh):
	case blind != "":
		return fmt.Sprintf(`after a failover, reads = "fresh" will use the primary for minutes: %q cannot see which timeline a standby receives. Grant it pg_monitor`, blind)
	case !standbys && !unknown:
		return `reads = "fresh" uses the primary: none of the hosts that monitors watch is a standby`
	}
	return ""
}
