package supervisor

import (
	"fmt"
	"maps"
	"slices"

	"fencepost/internal/config"
)

// seesTimelines asks whether the role may see which timeline a standby receives (manual, "Viewing Statistics").
const seesTimelines = `SELECT pg_catalog.pg_has_role('pg_read_all_stats', 'USAGE')`

// wantsFresh reports whether the settings give any client of a shard fresh reads.
func wantsFresh(cfg *config.Config, s *config.Shard) bool {
	users := append(slices.Collect(maps.Keys(cfg.Users)), "")
	for _, db := range cfg.Databases {
		if db.Shard == s.Name && db.Target == config.TargetReadWrite && slices.ContainsFunc(users, func(client string) bool {
			user, _ := cfg.ServerLogin(db, client)
			mode, _ := cfg.Reads(db, client, user)
			return mode == config.ReadsFresh
		}) {
			return true
		}
	}
	return false
}

// aboutFresh says what keeps fresh reads on a shard's primary; "" if nothing does. Aurora is named whatever the settings say, since a
// client may ask for fresh reads itself.
func aboutFresh(cfg *config.Config, s *config.Shard, visits []*visit) string {
	standbys, unknown, blind := false, false, ""
	for _, v := range visits {
		switch {
		case v.monitors != s:
		case v.err != nil:
			unknown = true
		case v.identity.NoTimelines:
			return `on Aurora, reads = "fresh" uses the primary: its instances have no WAL positions to compare. reads = "lagging" uses the readers`
		case v.identity.InRecovery && !v.unchecked:
			if standbys = true; v.blind {
				blind = v.target.User
			}
		}
	}
	switch {
	case !wantsFresh(cfg, s):
	case blind != "":
		return fmt.Sprintf(`after a failover, reads = "fresh" will use the primary for minutes: %q cannot see which timeline a standby receives. Grant it pg_monitor`, blind)
	case !standbys && !unknown:
		return `reads = "fresh" uses the primary: none of the hosts that monitors watch is a standby`
	}
	return ""
}
