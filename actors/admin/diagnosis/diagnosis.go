// Package diagnosis decides what is wrong and what to do about it. The status page, its plain text, fencepost explain and fencepost top
// only display the result, so they cannot disagree (docs/dev/decisions/0111-one-diagnosis.md).
//
// The package is pure. All its input, including the current time, comes from an introspect.Snapshot, which it does not change.
package diagnosis

import (
	"slices"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/internal/safetext"
)

// Diagnosis is the interpretation of an introspect.Snapshot: the findings, and a description of each shard.
type Diagnosis struct {
	Findings []*Finding       // the most urgent first
	Consoles []string         // how to reach the admin consoles on which the first finding's steps run
	Member   string           // the member from whose point of view Shards is described, or "" without a fleet
	Shards   []ExplainedShard // in the order of their findings, then by name
}

// ExplainedShard is a shard's status from the snapshot, together with its description for people.
type ExplainedShard struct {
	*introspect.ShardStatus
	Hosts       []HostSummary
	Explanation []humanize.ShardExplanationSection
	// BriefExplanation takes the place of Explanation in SHOW EXPLANATIONS while no finding for the shard is a problem. It is nil if the
	// shard needs the full explanation anyway, as when clients wait.
	BriefExplanation []humanize.ShardExplanationSection
}

// Diagnose returns this member's findings, merged with the findings that the other members have sent.
func Diagnose(s *introspect.Snapshot) *Diagnosis {
	others := readOtherMemberReports(s)
	found := mergeFleetFindings(s, runRules(s, others, rules), others)
	found.dropLockQueueHeads()
	var shards []ExplainedShard
	for i := range s.Shards {
		shard := &s.Shards[i]
		shards = append(shards, ExplainedShard{
			ShardStatus:      shard,
			Hosts:            summarizeHosts(shard.Row),
			Explanation:      explainShard(shard, s),
			BriefExplanation: explainHealthyShard(shard, s),
		})
	}
	slices.SortStableFunc(shards, func(a, b ExplainedShard) int {
		return found.firstIndexOfShard(a.Name) - found.firstIndexOfShard(b.Name)
	})
	return &Diagnosis{Findings: found, Consoles: found.consolesForFirstFinding(s), Member: safetext.SanitizeLine(ownMemberName(s.Fleet)), Shards: shards}
}

// Headline returns the headline of the most urgent finding, or says that all is healthy if there is no finding.
func (d *Diagnosis) Headline() string {
	if len(d.Findings) == 0 {
		return "All shards are healthy"
	}
	return d.Findings[0].Headline
}

// BlindSpot returns a warning about the network faults that Fencepost cannot detect, for a fleet in which no problem was found. It returns
// "" without a fleet, or if there is a problem.
func (d *Diagnosis) BlindSpot() string {
	if d.Member == "" || slices.ContainsFunc(d.Findings, (*Finding).IsProblem) {
		return ""
	}
	return "Fencepost cannot see connections that a load balancer or firewall keeps from reaching a member, so if clients cannot connect, " +
		"run pg_isready from their machine against the load balancer and against each member's client port."
}

// FindingsForShard returns the findings about the given shard, together with the findings that concern none of this process's shards.
func (d *Diagnosis) FindingsForShard(shard string) []*Finding {
	return slices.DeleteFunc(slices.Clone(d.Findings), func(f *Finding) bool {
		return f.Shard != shard && slices.ContainsFunc(d.Shards, func(s ExplainedShard) bool { return s.Name == f.Shard })
	})
}
