package show

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/cluster"
)

// MaxFleetProblems is how many of the fleet's latest problems SHOW FLEET lists.
const MaxFleetProblems = 8

// memberRow is a member of the fleet as this member sees it at the time now.
type memberRow struct {
	*cluster.MemberRow
	fleet         *cluster.Description
	now           time.Time
	problems      []string
	busiestServer string
	demand, share any // NULL if the member has no share of the busiest server
}

var fleetColumns = Columns[memberRow]{
	{"member", Text, func(m *memberRow) any { return m.Member }},
	{"address", Text, func(m *memberRow) any { return m.Address }},
	{"peer_id", Int4, func(m *memberRow) any { return NullIfZero(uint64(m.PeerID)) }},
	{"state", Text, func(m *memberRow) any { return m.State.String() }},
	{"version", Text, func(m *memberRow) any { return m.Version }},
	{"boot", Text, func(m *memberRow) any { return m.Boot }},
	{"round_trip_ms", Numeric, func(m *memberRow) any { return nullUnless(m.RoundTrip > 0, formatMillis(m.RoundTrip)) }},
	{"clients", Int4, func(m *memberRow) any { return m.Clients }},
	{"servers", Int4, func(m *memberRow) any { return m.Servers }},
	{"last_heard_ms", Int8, func(m *memberRow) any {
		return nullUnless(!m.LastHeard.IsZero(), max(m.now.Sub(m.LastHeard), 0).Milliseconds())
	}},
	{"draining", Text, func(m *memberRow) any { return humanize.YesNo(m.Draining) }},
	{"problems", Text, func(m *memberRow) any { return NullIfEmpty(strings.Join(m.problems, "; ")) }},
	{"alive", Int4, func(m *memberRow) any { return m.fleet.Alive }},
	{"fleet_size", Int4, func(m *memberRow) any { return m.fleet.Size }},
	{"self", Text, func(m *memberRow) any { return humanize.YesNo(m.Self) }},
	{"busiest_server", Text, func(m *memberRow) any { return NullIfEmpty(m.busiestServer) }},
	{"demand", Int4, func(m *memberRow) any { return m.demand }},
	{"share", Int4, func(m *memberRow) any { return m.share }},
}

// showFleet is SHOW FLEET, which PgBouncer does not have. It lists the members as this member sees them. Problems of the fleet as a whole
// appear in this member's own row, where the column self is yes.
func showFleet(x *Request) (*Table, error) {
	d, err := ask.DescribeFleet(x.Context, x.Process)
	return fleetTable(d, introspect.HasFleetDBConnectionLimit(x.Process.Config()), time.Now()), err
}

// FleetRows returns the rows of SHOW FLEET for a snapshot.
func FleetRows(s *introspect.Snapshot) []Row {
	return fleetTable(s.Fleet, s.DividesDBLimit, s.At).RowMaps()
}

// fleetTable builds the table of SHOW FLEET. The table has no rows if d is nil.
func fleetTable(d *cluster.Description, dividesDBLimit bool, now time.Time) *Table {
	t := fleetColumns.BuildTable(nil)
	if d == nil {
		return t
	}
	busiest := busiestServer(d.Members)
	for i := range d.Members {
		m := &d.Members[i]
		row := memberRow{MemberRow: m, fleet: d, now: now, problems: memberProblems(d, m), busiestServer: busiest}
		if m.Self {
			row.problems = append(row.problems, fleetProblems(d, dividesDBLimit)...)
		}
		row.demand, row.share = demandAndShareAt(m, busiest)
		fleetColumns.addRow(t, &row)
	}
	return t
}

// busiestServer returns the server at which the members together want the most connections, or "" if fleet_max_server_connections is not
// set. All rows of SHOW FLEET show demand and share for this one server, so that they can be compared and added up.
func busiestServer(members []cluster.MemberRow) (busiest string) {
	demands := map[string]int{}
	for i := range members {
		for _, s := range members[i].Shares {
			demands[s.Server] += s.Demand
		}
	}
	for _, server := range slices.Sorted(maps.Keys(demands)) {
		if busiest == "" || demands[server] > demands[busiest] {
			busiest = server
		}
	}
	return busiest
}

func demandAndShareAt(m *cluster.MemberRow, server string) (demand, share any) {
	for _, s := range m.Shares {
		if s.Server == server {
			return s.Demand, s.Share
		}
	}
	return null{}, null{}
}

func memberProblems(d *cluster.Description, m *cluster.MemberRow) []string {
	switch cause := d.WhyReplacementCannotJoin(m); {
	case cause != "":
		return []string{fmt.Sprintf("a process at its address cannot join, and may be writing: its %s in [fleet] differs", cause)}
	case m.IsTooOld:
		return []string{"its version is too old for this fleet, and it may be writing: upgrade it or stop it"}
	case m.State == cluster.Dead:
		return []string{"it is missing, and may still be writing: DISMISS it if it is stopped"}
	case m.Self || len(m.Differs) == 0:
		return nil
	}
	return []string{"its settings differ: " + strings.Join(m.Differs, ", ")}
}

func fleetProblems(d *cluster.Description, dividesDBLimit bool) (problems []string) {
	if !d.Open {
		problems = append(problems, "it is not listening on its fleet address")
	}
	if !d.Ready {
		problems = append(problems, "it waits for the other members before it allows writes")
	}
	if d.Unknown > 0 {
		problems = append(problems, fmt.Sprintf("it has never heard of %s, fleet_size is %d", humanize.CountWithNoun(d.Unknown, "member"), d.Size))
	}
	if dividesDBLimit && d.Alive > d.Size {
		problems = append(problems, fmt.Sprintf("%d members are alive, fleet_size is %d, so they can exceed fleet_max_db_connections", d.Alive, d.Size))
	}
	for _, p := range d.Problems[:min(len(d.Problems), MaxFleetProblems)] { // the latest one is first
		text := p.What
		if p.Detail != "" {
			text += " (" + p.Detail + ")"
		}
		problems = append(problems, fmt.Sprintf("%s: %s, last at %s", text, humanize.CountWithNoun(int(p.Count), "time"), formatTimestamp(p.Last)))
	}
	return problems
}

var evidenceColumns = Columns[cluster.EvidenceRow]{
	{"shard", Text, func(r *cluster.EvidenceRow) any { return r.Shard }},
	{"host", Text, func(r *cluster.EvidenceRow) any { return string(r.Host) }},
	{"member", Text, func(r *cluster.EvidenceRow) any { return r.Member }},
	{"kind", Text, evidenceKinds},
	{"verdict", Text, func(r *cluster.EvidenceRow) any { return nullUnless(hasObservation(r), r.Observation.Verdict.String()) }},
	{"timeline", Int8, func(r *cluster.EvidenceRow) any {
		return nullUnless(hasObservation(r), NullIfZero(uint64(r.Observation.Timeline)))
	}},
	{"lsn", Text, func(r *cluster.EvidenceRow) any {
		return nullUnless(hasObservation(r) && r.Observation.LSN != 0, humanize.LSN(r.Observation.LSN))
	}},
	{"age_ms", Int8, func(r *cluster.EvidenceRow) any { return nullUnless(hasObservation(r), r.Age.Milliseconds()) }},
	{"source", Text, func(r *cluster.EvidenceRow) any { return nullUnless(hasObservation(r), r.Observation.Source.String()) }},
	{"system_identifier", Text, func(r *cluster.EvidenceRow) any {
		return nullUnless(hasObservation(r), NullIfZero(r.Observation.SystemID))
	}},
	{"claim_timeline", Int8, func(r *cluster.EvidenceRow) any { return nullUnless(hasTimelineClaim(r), r.Claim.Timeline) }},
	{"claim_generation", Int8, func(r *cluster.EvidenceRow) any { return nullUnless(hasTimelineClaim(r), r.Claim.Generation) }},
	{"claim_age_ms", Int8, func(r *cluster.EvidenceRow) any { return nullUnless(hasTimelineClaim(r), r.ClaimAge.Milliseconds()) }},
	{"self", Text, func(r *cluster.EvidenceRow) any { return humanize.YesNo(r.Self) }},
}

// showEvidence is SHOW EVIDENCE, which PgBouncer does not have. It lists what each member has reported about each host, and the highest
// timeline on which the member claims to have seen that host as a primary. These are the reports as received. SHOW REPLICATION has this
// member's conclusions.
func showEvidence(x *Request) (*Table, error) {
	d, err := ask.DescribeFleet(x.Context, x.Process)
	if d == nil || err != nil {
		return evidenceColumns.BuildTable(nil), err
	}
	return evidenceColumns.BuildTable(d.Evidence), nil
}

func hasObservation(r *cluster.EvidenceRow) bool   { return !r.Observation.Asked.IsZero() }
func hasTimelineClaim(r *cluster.EvidenceRow) bool { return r.Claim.Timeline != 0 }

func evidenceKinds(r *cluster.EvidenceRow) any {
	var kinds []string
	if hasObservation(r) {
		kinds = append(kinds, "seen")
	}
	if hasTimelineClaim(r) {
		kinds = append(kinds, "claimed")
	}
	if n := r.Notice; n != nil {
		kinds = append(kinds, fmt.Sprintf("%s (%d ms ago)", n, r.NoticeAge.Milliseconds()))
	}
	return strings.Join(kinds, ", ")
}
