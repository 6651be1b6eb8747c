package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard"
)

// IsStandbyNotFollowing reports whether a standby gets no reads because it does not follow the primary.
func IsStandbyNotFollowing(h shard.HostRow) bool {
	return h.Lag.Astray != "" && h.ReadsWhy == h.Lag.Astray
}

// leftBehindStandbyHint returns advice about the first standby that is left behind, which means that it does not follow the primary. It
// returns "" if there is no such standby or no primary.
func leftBehindStandbyHint(r *shard.Row) string {
	i := slices.IndexFunc(r.Hosts, IsStandbyNotFollowing)
	if i < 0 || r.View.Elected == "" {
		return ""
	}
	if h := r.Hosts[i]; h.Last.Timeline > r.Floor.Timeline {
		return fmt.Sprintf("The standby %s is on a later timeline than %s, so another server was promoted. Find that server in the standby's "+
			"primary_conninfo. If it is the real primary, add it to hosts and RELOAD. If not, save its data before you rebuild the standby.", h.Host, r.View.Elected)
	}
	if h := r.Hosts[i]; h.Lag.HasOtherWAL && h.Last.Timeline == r.Floor.Timeline {
		return fmt.Sprintf("The standby %s has a WAL history that differs from that of %s. Save its data first, because it may have commits that the primary lacks. "+
			"Rebuild it from a new base backup: pg_rewind may find nothing to do, "+
			"because both have the same timeline number. It gets reads again once it replays the primary's WAL.", h.Host, r.View.Elected)
	}
	if h := r.Hosts[i]; h.Lag.HasOtherWAL {
		return fmt.Sprintf("The standby %s has WAL that %s lacks. Save its data first, because it may be the last copy of some commits. "+
			"Then run pg_rewind or rebuild it.", h.Host, r.View.Elected)
	}
	return fmt.Sprintf("The standby %s does not follow %s. Point its primary_conninfo there. If it has WAL that the primary lacks, "+
		"that may be the last copy of some commits: save its data before you run pg_rewind or rebuild it.",
		r.Hosts[i].Host, r.View.Elected)
}

// describeBestStandby returns a text that names the standbys whose promotion would lose the least WAL. It considers only standbys that
// answer, and returns "" if none of them has a known WAL position.
func describeBestStandby(r *shard.Row) string {
	all := slices.DeleteFunc(slices.Clone(r.Hosts), func(h shard.HostRow) bool { return HostRoleLabel(&h) != roleStandby || h.Last.LSN == 0 })
	if len(all) == 0 {
		return ""
	}
	onHistory := func(h shard.HostRow) int {
		if h.Lag.Astray == "" || h.Last.Timeline > r.Floor.Timeline {
			return 1
		}
		return 0
	}
	// A standby on the last primary's WAL history ranks first, and only then do WAL positions count. The timeline that a standby reports
	// may be out of date, so timelines replace that test only if a standby has not been measured against a primary.
	further := func(a, b shard.HostRow) int {
		history := cmp.Compare(a.Last.Timeline, b.Last.Timeline)
		if a.Lag.Measured && b.Lag.Measured {
			history = cmp.Compare(onHistory(a), onHistory(b))
		}
		return cmp.Or(history, cmp.Compare(a.Last.LSN, b.Last.LSN))
	}
	best := slices.MaxFunc(all, further)
	text := fmt.Sprintf("The standby that is furthest ahead is %s, with WAL up to %s.", best.Host, humanize.LSN(best.Last.LSN))
	var level []string
	for _, h := range all {
		if h.Host != best.Host && further(h, best) == 0 {
			level = append(level, string(h.Host))
		}
	}
	if level != nil {
		text += " Equally far ahead: " + strings.Join(level, ", ") + "."
	}
	if !best.Lag.Measured && len(all) > 1+len(level) {
		text += " This process has seen no primary. A standby that an earlier failover left behind may only seem to be ahead." +
			" Before you promote, check in the standbys' logs that they last streamed the same timeline."
	}
	if unreplayed := best.Last.LagBytes; best.Lag.Measured && best.Lag.Bytes > unreplayed {
		text += fmt.Sprintf(" It lacks at least %d bytes of the last primary's WAL.", best.Lag.Bytes-unreplayed)
	}
	for _, h := range all {
		mayBeOnHistory := onHistory(h) == 0 && !h.Lag.HasOtherWAL
		if mayBeOnHistory && h.Last.LSN > best.Last.LSN {
			text += fmt.Sprintf(" %s has more WAL, but perhaps of an earlier timeline. Prefer it if its log says that it last streamed timeline %d.",
				h.Host, r.Floor.Timeline)
		}
	}
	return text
}
