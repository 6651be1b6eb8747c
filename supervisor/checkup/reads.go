package checkup

import (
	"fmt"

	"fencepost/internal/config"
)

// aboutFresh says what keeps fresh reads on a shard's primary; "" if nothing does. Aurora is named whatever the settings say, since a
// client may ask for fresh reads itself.
func aboutFresh(cfg *config.Config, s *config.Shard, visits []*visit) string {
	standbys, unknown, blind := false, false, ""
	for _, v := range visits {
		switch {
		case v.monitors != s:
		case v.err != nil, v.untested != "":
			unknown = true
		case v.identity.NoTimelines:
			return `on Aurora, reads = "fresh" uses the primary: its instances have no WAL positions to compare. reads = "lagging" uses the readers`
		case v.identity.InRecovery && !v.unchecked:
			standbys = true
			if v.settings.isBlind {
				blind = v.target.User
			}
		}
	}
	switch {
	case !cfg.WantsReads(s, config.ReadsFresh):
	case blind != "":
		return fmt.Sprintf(`after a failover, reads = "fresh" will use the primary for minutes: %q cannot see which timeline a standby receives. Grant it pg_monitor`, blind)
	case !standbys && !unknown:
		return `reads = "fresh" uses the primary: none of the hosts that monitors watch is a standby`
	}
	return ""
}
