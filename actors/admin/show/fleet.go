package show

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/cluster"
)

// MaxProblems bounds the problems that SHOW FLEET has, the latest ones.
const MaxProblems = 8

// showFleet is SHOW FLEET, which PgBouncer has not: the members as this one sees them. What is wrong with the fleet as a
// whole is among the problems of this member, whose self is yes.
func showFleet(x *Request) (*Table, error) {
	d, err := ask.Fleet(x.Context, x.Process)
	return fleetTable(d, survey.DividesDBLimit(x.Process.Config()), time.Now()), err
}

// FleetOf returns the rows of SHOW FLEET in a survey.
func FleetOf(s *survey.Survey) []Row { return fleetTable(s.Fleet, s.DividesDBLimit, s.At).ByName() }

// fleetTable has no rows if d is nil.
func fleetTable(d *cluster.Description, dividesDBLimit bool, now time.Time) *Table {
	t := &Table{Columns: "ssisssNiiqssiissii", Names: []string{"member", "address", "peer_id", "state", "version", "boot", "round_trip_ms",
		"clients", "servers", "last_heard_ms", "draining", "problems", "alive", "fleet_size", "self", "busiest_server", "demand", "share"}}
	if d == nil {
		return t
	}
	busiest := busiestServer(d.Members)
	for i := range d.Members {
		m := &d.Members[i]
		var trip, heard any = null{}, null{}
		if m.RoundTrip > 0 {
			trip = fmt.Sprintf("%.3f", float64(m.RoundTrip)/float64(time.Millisecond))
		}
		if !m.LastHeard.IsZero() {
			heard = max(now.Sub(m.LastHeard), 0).Milliseconds()
		}
		problems := memberProblems(d, m)
		if m.Self {
			problems = append(problems, fleetProblems(d, dividesDBLimit)...)
		}
		demand, share := shareAt(m, busiest)
		t.Add(m.Member, m.Address, OrNone(uint64(m.PeerID)), m.State.String(), m.Version, m.Boot, trip, m.Clients, m.Servers, heard,
			prose.YesNo(m.Draining), OrNull(strings.Join(problems, "; ")), d.Alive, d.Size, prose.YesNo(m.Self), OrNull(busiest), demand, share)
	}
	return t
}

// busiestServer is the one at which the members together want the most connections, or "" without fleet_max_server_connections. All rows
// are about that server, so that their shares can be compared and added up.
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

func shareAt(m *cluster.MemberRow, server string) (demand, share any) {
	for _, s := range m.Shares {
		if s.Server == server {
			return s.Demand, s.Share
		}
	}
	return null{}, null{}
}

func memberProblems(d *cluster.Description, m *cluster.MemberRow) []string {
	switch cause := d.KeptOutBy(m); {
	case cause != "":
		return []string{fmt.Sprintf("a process at its address cannot join, and may be writing: its %s in [fleet] differs", cause)}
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
		problems = append(problems, fmt.Sprintf("it has never heard of %s, fleet_size is %d", prose.Count(d.Unknown, "member"), d.Size))
	}
	if dividesDBLimit && d.Alive > d.Size {
		problems = append(problems, fmt.Sprintf("%d members are alive, fleet_size is %d, so they can exceed fleet_max_db_connections", d.Alive, d.Size))
	}
	for _, p := range d.Problems[:min(len(d.Problems), MaxProblems)] { // the latest one is first
		text := p.What
		if p.Detail != "" {
			text += " (" + p.Detail + ")"
		}
		problems = append(problems, fmt.Sprintf("%s: %s, last at %s", text, prose.Count(int(p.Count), "time"), timestamp(p.Last)))
	}
	return problems
}

// showEvidence is SHOW EVIDENCE, which PgBouncer has not: what each member said of each host, and the highest timeline
// that it claims to have seen a primary on there. It is what was told, not what is believed: SHOW REPLICATION has that.
func showEvidence(x *Request) (*Table, error) {
	t := &Table{Columns: "sssssqsqssqqqs", Names: []string{"shard", "host", "member", "kind", "verdict", "timeline", "lsn", "age_ms", "source",
		"system_identifier", "claim_timeline", "claim_generation", "claim_age_ms", "self"}}
	d, err := ask.Fleet(x.Context, x.Process)
	if d == nil || err != nil {
		return t, err
	}
	for i := range d.Evidence {
		t.evidence(&d.Evidence[i])
	}
	return t, nil
}

func (t *Table) evidence(r *cluster.EvidenceRow) {
	var kinds []string
	var verdict, timeline, lsn, age, source, id any = null{}, null{}, null{}, null{}, null{}, null{}
	if o := &r.Observation; !o.Asked.IsZero() {
		kinds = append(kinds, "seen")
		verdict, timeline, age, source, id = o.Verdict.String(), OrNone(uint64(o.Timeline)), r.Age.Milliseconds(), o.Source.String(), OrNone(o.SystemID)
		if o.LSN != 0 {
			lsn = prose.LogPosition(o.LSN)
		}
	}
	var claim, generation, claimAge any = null{}, null{}, null{}
	if r.Claim.Timeline != 0 {
		kinds = append(kinds, "claimed")
		claim, generation, claimAge = r.Claim.Timeline, r.Claim.Generation, r.ClaimAge.Milliseconds()
	}
	if n := r.Notice; n != nil {
		kinds = append(kinds, fmt.Sprintf("%s (%d ms ago)", n, r.NoticeAge.Milliseconds()))
	}
	t.Add(r.Shard, string(r.Host), r.Member, strings.Join(kinds, ", "), verdict, timeline, lsn, age, source, id, claim, generation, claimAge, prose.YesNo(r.Self))
}
