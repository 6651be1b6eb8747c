// Package diagnosis decides what is wrong and what to do about it. The status page, its plain text, fencepost explain and
// fencepost top only draw its result, so they cannot disagree (docs/dev/decisions/0111-one-diagnosis.md).
//
// The package is pure. All that it knows, the time too, is in the survey that it is given, and it does not change that survey.
package diagnosis

import (
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/internal/safetext"
)

// Diagnosis is what a survey means.
type Diagnosis struct {
	Findings []*Finding // the most urgent first
	Consoles []string   // how to reach the admin consoles on which the steps of the first one run
	Member   string     // the one whose view Shards is, or "" without a fleet
	Shards   []Shard    // in the order of their findings, then by name
}

// Shard is a surveyed shard with its description for people.
type Shard struct {
	*survey.Shard
	Hosts       []Host
	Explanation []prose.Topic
	// Brief takes the place of Explanation in SHOW EXPLANATIONS while nothing is wrong. It is nil if it would leave out something unusual.
	Brief []prose.Topic
}

// Diagnose returns the findings of this member together with those that the others have sent.
func Diagnose(s *survey.Survey) *Diagnosis {
	others := readOthers(s)
	found := mergeFleet(s, checkMember(s, others, rules), others)
	found.dropQueueHeads()
	var shards []Shard
	for i := range s.Shards {
		shard := &s.Shards[i]
		shards = append(shards, Shard{Shard: shard, Hosts: hostsInBrief(shard.Row), Explanation: explain(shard, s), Brief: explainBriefly(shard, s)})
	}
	slices.SortStableFunc(shards, func(a, b Shard) int { return found.rank(a.Name) - found.rank(b.Name) })
	return &Diagnosis{Findings: found, Consoles: found.firstConsoles(s), Member: safetext.Line(ownName(s.Fleet)), Shards: shards}
}

// Headline is that of the most urgent finding, or says that there is none.
func (d *Diagnosis) Headline() string {
	if len(d.Findings) == 0 {
		return "All shards are healthy"
	}
	return d.Findings[0].Headline
}

// BlindSpot says what a fleet without problems may still suffer from. Otherwise it is "".
func (d *Diagnosis) BlindSpot() string {
	if d.Member == "" || slices.ContainsFunc(d.Findings, (*Finding).IsProblem) {
		return ""
	}
	return "Fencepost cannot see connections that a load balancer or firewall keeps from reaching a member, so if clients cannot connect, " +
		"run pg_isready from their machine against the load balancer and against each member's client port."
}

// FindingsOf returns the findings of a shard, together with those that belong to none of this process's shards.
func (d *Diagnosis) FindingsOf(shard string) []*Finding {
	return slices.DeleteFunc(slices.Clone(d.Findings), func(f *Finding) bool {
		return f.Shard != shard && slices.ContainsFunc(d.Shards, func(s Shard) bool { return s.Name == f.Shard })
	})
}
