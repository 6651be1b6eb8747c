package page

import (
	"slices"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/shard/story"
)

// Sections names the sections of the first page that have something to show. Those that a finding is about come first.
func (s *Status) Sections() []string {
	var wanted, sections []string
	for _, f := range s.Findings {
		if !f.IsProblem() {
			continue
		}
		wanted = append(wanted, string(f.Subject))
		if f.Subject == diagnosis.AboutHolders {
			wanted = append(wanted, string(diagnosis.AboutPools))
		}
	}
	// Holders come and go with each update. At the end of the page that moves nothing else.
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

// PlacedFinding is a finding with its index in Status.Findings.
type PlacedFinding struct {
	*diagnosis.Finding
	Place int
}

// WorstAt returns the most urgent finding of a member, or nil. A headline names only a few members, so the fleet's table shows the rest.
func (s *Status) WorstAt(member string) *PlacedFinding {
	for i, f := range s.Findings {
		if slices.Contains(f.Members, member) {
			return &PlacedFinding{f, i}
		}
	}
	return nil
}

// tone is the class that gives a severity its colour.
func tone(severity diagnosis.Severity) story.Tone {
	return map[diagnosis.Severity]story.Tone{diagnosis.Critical: story.Away, diagnosis.Warning: story.Doubted, diagnosis.Notice: story.Reads}[severity]
}
