package page

import (
	"slices"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/shard/story"
)

// Sections returns the names of the home page's non-empty sections, in display order. Sections that are the subject of a problem come
// first.
func (s *Status) Sections() []string {
	var wanted, sections []string
	for _, f := range s.Findings {
		if !f.IsProblem() {
			continue
		}
		wanted = append(wanted, string(f.Subject))
		if f.Subject == diagnosis.SectionHolders {
			wanted = append(wanted, string(diagnosis.SectionPools))
		}
	}
	// The list of holders changes its length with each update. Unless a problem is about it, it comes last, so that it moves no other
	// section.
	wanted = append(wanted, "shards", "failovers", "pools", "reads", "queries", "fleet", "holders")
	rows := map[string]int{"shards": len(s.Shards), "failovers": len(s.Stories), "pools": len(s.Pools), "reads": len(s.Reads),
		"holders": len(s.Holders) + len(s.Waiters), "queries": len(s.Queries), "fleet": len(s.Fleet)}
	for _, name := range wanted {
		if rows[name] > 0 && !slices.Contains(sections, name) {
			sections = append(sections, name)
		}
	}
	return sections
}

// IndexedFinding is a finding with its index in Status.Findings.
type IndexedFinding struct {
	*diagnosis.Finding
	Place int
}

// WorstAt returns the most urgent finding about a fleet member, or nil. The fleet's table shows this finding in the member's row, because a
// headline names only a few members.
func (s *Status) WorstAt(member string) *IndexedFinding {
	for i, f := range s.Findings {
		if slices.Contains(f.Members, member) {
			return &IndexedFinding{f, i}
		}
	}
	return nil
}

// severityColorClass returns the CSS class that gives a severity its colour.
func severityColorClass(severity diagnosis.Severity) story.Tone {
	return map[diagnosis.Severity]story.Tone{
		diagnosis.SeverityCritical: story.Away,
		diagnosis.SeverityWarning:  story.Doubted,
		diagnosis.SeverityNotice:   story.Reads,
	}[severity]
}
