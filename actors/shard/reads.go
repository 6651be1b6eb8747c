package shard

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/walhistory"
	"fencepost/internal/role"
)

// Bans. A standby that drops its connections or takes none serves no reads for a while.
const (
	firstBan   = time.Second
	longestBan = 30 * time.Second
)

// ban keeps reads away from a host until a time, or until a probe asked for after it began is answered. The next one is
// twice as long, unless a probe has ended this one.
type ban struct {
	since, until time.Time
	length       time.Duration
}

func (w *watched) banned(now time.Time) bool { return now.Before(w.ban.until) }

// answered records a monitor's answer, which ends a ban.
func (w *watched) answered(o role.Observation) {
	if o.Asked.After(w.ban.since) {
		w.ban = ban{}
	}
	w.late = false
	w.refusedBesideLiving = false
	w.standby = o.Verdict == role.InRecovery
	w.detached = w.standby && !o.LagKnown
}

// reads decides which hosts serve reads, and in what order.
type reads struct {
	settings *Settings
	hosts    map[role.Host]*watched
	before   []string // those that served before
	sources  *sources
	trail    *walhistory.History
	primary  bool // one is elected
}

func (a *decider) reads() reads {
	return reads{&a.mem.settings, a.monitors.hosts, a.cfg.Shard.View().Standbys, &a.sources, &a.mem.trail, a.election.View().Elected != ""}
}

// objection says why a host serves no reads; "" if it does.
func (s reads) objection(now time.Time, row election.HostRow) string {
	w, last := s.hosts[row.Host], row.Last
	switch {
	case row.Elected:
		return "it is the primary"
	case row.Foreign:
		return "it belongs to another cluster"
	case w == nil || w.pid == nil:
		return "it has no monitor"
	case w.kind.Down(), w.kind == monitor.Starting, w.kind == monitor.Silent:
		return "its health check failed: " + w.kind.String()
	case w.silent(now, row, s.settings.Election.UnhealthyAfter):
		return fmt.Sprintf("it has not responded for %v", s.settings.Election.UnhealthyAfter)
	case s.sources.noReads(row) != "":
		return s.sources.noReads(row)
	case w.banned(now):
		return "it is temporarily banned after connection failures"
	case row.Pending && slices.Contains(s.before, string(row.Host)):
		return "" // what was known of it was dropped, and it has not been asked again yet
	case last.Asked.IsZero():
		return "it has not answered yet"
	case last.Verdict != role.InRecovery:
		return "it is not in recovery"
	}
	lag := s.trail.StandbyLag(last)
	if s.primary && lag.Astray != "" {
		return lag.Astray
	}
	return s.lagObjection(lag)
}

// lagObjection says which limit of the settings a lag exceeds; "" for none.
func (s reads) lagObjection(lag walhistory.Lag) string {
	switch {
	case s.settings.MaxLagTime > 0 && lag.TimeKnown && lag.Time > s.settings.MaxLagTime:
		return fmt.Sprintf("it lags %v (max_lag_time)", lag.Time.Round(time.Millisecond))
	case s.settings.MaxLagTime > 0 && lag.Unbounded:
		return "it has lagged since before this process first checked the primary (max_lag_time)"
	case s.settings.MaxLagBytes > 0 && lag.Bytes > s.settings.MaxLagBytes:
		return fmt.Sprintf("it lags %d bytes (max_lag_bytes)", lag.Bytes)
	}
	return ""
}

// objections say for each host why it serves no reads; "" if it does. One whose monitor waits for an answer, which may be frozen, does
// not while others do. late: all that serve are such ones.
func (s reads) objections(now time.Time, rows []election.HostRow) (why []string, late bool) {
	why = make([]string, len(rows))
	well := false
	for i, row := range rows {
		why[i] = s.objection(now, row)
		well = well || why[i] == "" && !s.hosts[row.Host].waits()
	}
	for i, row := range rows {
		switch {
		case why[i] != "" || !s.hosts[row.Host].waits():
		case well:
			why[i] = "its monitor waits for an answer"
		default:
			late = true
		}
	}
	return why, late
}

// waits reports whether the monitor has waited for an answer for long, or has none to ask.
func (w *watched) waits() bool { return w.late || w.kind == monitor.Connecting }

// reconnecting is how long a monitor whose probe was not answered tries to connect anew before its host counts as silent: what is wrong may be
// wrong with its old connection alone.
const reconnecting = time.Second

// silent reports whether a standby has said nothing for so long, on the monitor's old connection or a new one.
func (w *watched) silent(now time.Time, row election.HostRow, after time.Duration) bool {
	if after <= 0 || row.Elected || !w.standby || row.Last.Verdict.OutOfRecovery() || row.Heard.IsZero() || now.Before(row.Heard.Add(after)) {
		return false
	}
	switch w.kind {
	case monitor.Silent, monitor.Unreachable:
		return true
	case monitor.Connecting:
		return !now.Before(w.since.Add(reconnecting))
	}
	return false
}

// unanswered is when the primary was heard last, if its monitor waits for an answer; zero if not.
func (s reads) unanswered(rows []election.HostRow) time.Time {
	i := slices.IndexFunc(rows, func(r election.HostRow) bool { return r.Elected })
	if i < 0 {
		return time.Time{}
	}
	if w := s.hosts[rows[i].Host]; w != nil && (w.waits() || w.kind == monitor.Silent || w.kind == monitor.Unreachable) {
		return rows[i].Heard
	}
	return time.Time{}
}

// silent are the standbys that have said nothing for so long.
func (s reads) silent(now time.Time, rows []election.HostRow) (hosts []string) {
	for _, row := range rows {
		if w := s.hosts[row.Host]; w != nil && w.silent(now, row, s.settings.Election.UnhealthyAfter) {
			hosts = append(hosts, string(row.Host))
		}
	}
	return hosts
}

// forked reports whether another server has been out of recovery on the primary's timeline. Its standbys keep its WAL when it is gone, and
// their positions can equal the primary's.
func forked(onFloor iter.Seq[role.Observation], primary role.Observation) bool {
	for o := range onFloor {
		if o.Verdict.OutOfRecovery() && o.Timeline == primary.Timeline && o.Host != primary.Host && !o.SameServer(primary) {
			return true
		}
	}
	return false
}

// contested is View.Contested. One that nobody can reach may be writing.
func (s reads) contested(rows []election.HostRow, primary role.Observation) bool {
	return slices.ContainsFunc(rows, func(r election.HostRow) bool {
		w, o := s.hosts[r.Host], r.Last
		mayRun := w != nil && w.kind != monitor.Closed && w.kind != monitor.Reset
		if r.Elected || r.Foreign || !mayRun {
			return false
		}
		if o.Asked.IsZero() { // an earlier process or another member may have seen it
			fork := s.trail.ForkOf(r.Host, primary.SystemID)
			return fork.MayStillWrite && fork.Timeline == primary.Timeline
		}
		hasSameTimeline := o.Timeline != 0 && o.Timeline == primary.Timeline
		return o.Verdict.OutOfRecovery() && hasSameTimeline && !o.SameServer(primary)
	})
}

// promoted are the hosts that are out of recovery.
func promoted(rows []election.HostRow, before []string) (hosts []string) {
	for _, row := range rows {
		// FORGET and a standstill drop all answers. A host that hangs gives no new one, and its readers must still be moved.
		awaitsAnswer := row.Last.Asked.IsZero() && row.Role != election.RoleAny
		wasPromoted := awaitsAnswer && slices.Contains(before, string(row.Host))
		if row.Last.Verdict.OutOfRecovery() || wasPromoted {
			hosts = append(hosts, string(row.Host))
		}
	}
	return hosts
}

// standbys are the hosts that serve reads, those with the most of the log first, else in the order of the list; late: see objections.
func (s reads) standbys(now time.Time, rows []election.HostRow) (list []string, late bool) {
	var serve []*election.HostRow
	why, late := s.objections(now, rows)
	for i := range rows {
		if why[i] == "" {
			serve = append(serve, &rows[i])
		}
	}
	s.keepOrder(serve)
	for i := range serve {
		for j := i; j > 0 && ahead(serve[j], serve[j-1]); j-- {
			serve[j], serve[j-1] = serve[j-1], serve[j]
		}
	}
	for _, row := range serve {
		list = append(list, string(row.Host))
	}
	return list, late
}

// keepOrder puts the hosts in the order they were published in, new ones last.
func (s reads) keepOrder(rows []*election.HostRow) {
	place := func(r *election.HostRow) int {
		if i := slices.Index(s.before, string(r.Host)); i >= 0 {
			return i
		}
		return len(s.before)
	}
	slices.SortStableFunc(rows, func(a, b *election.HostRow) int { return place(a) - place(b) })
}

// none says why each host serves no reads: as of its last answer, or since when its monitor has none to ask.
func (s reads) none(now time.Time, rows []election.HostRow) role.Facts {
	all := make(role.Facts, len(rows))
	for i, r := range rows {
		all[i] = role.Fact{At: r.Last.Asked, Why: fmt.Sprintf("%s: %s", r.Host, s.objection(now, r))}
		if w := s.hosts[r.Host]; w != nil && w.kind != monitor.Up {
			all[i].At = w.since
		}
	}
	return all
}

// ahead reports whether r has more of the log than s for sure: it had when it was asked, not later than s. Two that are
// asked by turns while both follow would change places with every answer otherwise.
func ahead(r, s *election.HostRow) bool {
	return r.Last.LSN > s.Last.LSN && !r.Last.Asked.After(s.Last.Asked)
}
