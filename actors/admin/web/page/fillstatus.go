package page

import (
	"slices"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
	"fencepost/actors/shard/story"
)

// maxFindings is how many findings a page shows.
const maxFindings = 10

// FillFromDiagnosis puts the findings, shards, failovers and fleet members on a page. For shards, hosts and members it uses the same rows
// as the console.
func (s *Status) FillFromDiagnosis(taken *introspect.Snapshot, d *diagnosis.Diagnosis) {
	s.At = taken.At
	s.Headline = d.Headline()
	s.Consoles = d.Consoles
	s.Findings = d.Findings[:min(len(d.Findings), maxFindings)]
	s.MoreFindings = len(d.Findings) - len(s.Findings)
	s.Fleet = show.FleetRows(taken)
	s.CannotJoin = membersUnableToJoin(taken)
	s.Member = d.Member
	s.BlindSpot = d.BlindSpot()
	for _, shard := range d.Shards {
		summary, replication := show.ShardAndHostRows(taken, shard.ShardStatus)
		s.Shards = append(s.Shards, Shard{Row: summary, Hosts: shard.Hosts, Replication: replication, Explanation: shard.Explanation})
		for _, one := range shard.Stories {
			if one.Elected.IsZero() {
				one.Clients.StillWaiting(s.At, shard.Queue.Waiting, shard.Queue.Oldest)
			}
			s.Stories = append(s.Stories, one)
		}
	}
	slices.SortFunc(s.Stories, func(a, b story.Story) int { return b.Lost.Compare(a.Lost) })
}

func membersUnableToJoin(taken *introspect.Snapshot) map[string]bool {
	if taken.Fleet == nil {
		return nil
	}
	isKeptOut := map[string]bool{}
	for i := range taken.Fleet.Members {
		m := &taken.Fleet.Members[i]
		isKeptOut[m.Member] = taken.Fleet.WhyReplacementCannotJoin(m) != ""
	}
	return isKeptOut
}
