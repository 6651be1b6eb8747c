package show

import (
	"slices"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
)

// showExplanations is SHOW EXPLANATIONS, which PgBouncer does not have.
func showExplanations(x *Request) *Table { return ExplanationsTable(x.diagnose()) }

func (x *Request) diagnose() *diagnosis.Diagnosis {
	return diagnosis.Diagnose(introspect.TakeSnapshot(x.Context, x.Process))
}

// explanationRow is one sentence about a shard.
type explanationRow struct{ shard, topic, sentence string }

var explanationColumns = Columns[explanationRow]{
	{"shard", Text, func(r *explanationRow) any { return r.shard }},
	{"topic", Text, func(r *explanationRow) any { return r.topic }},
	{"text", Text, func(r *explanationRow) any { return r.sentence }},
}

// ExplanationsTable describes each shard in sentences, one to a row, beginning with what is wrong.
func ExplanationsTable(d *diagnosis.Diagnosis) *Table {
	var rows []explanationRow
	for i, shard := range d.Shards {
		found := d.FindingsForShard(shard.Name)
		topics := findingTopics(found, d.Consoles)
		if i == 0 && d.BlindSpot() != "" {
			topics = append(topics, humanize.ShardExplanationSection{Name: "Not checked", Sentences: []string{d.BlindSpot()}})
		}
		if d.Member != "" {
			topics = append(topics, humanize.ShardExplanationSection{Name: "This member", Sentences: []string{"You are on member " + d.Member + ". What follows is only its own view."}})
		}
		description := shard.Explanation
		if shard.BriefExplanation != nil && !slices.ContainsFunc(found, (*diagnosis.Finding).IsProblem) {
			description = shard.BriefExplanation
		}
		for _, topic := range append(topics, description...) {
			for _, sentence := range topic.Sentences {
				rows = append(rows, explanationRow{shard: shard.Name, topic: topic.Name, sentence: sentence})
			}
		}
	}
	return explanationColumns.BuildTable(rows)
}

func findingTopics(found []*diagnosis.Finding, consoles []string) (topics []humanize.ShardExplanationSection) {
	for _, f := range found {
		if !f.IsProblem() {
			topics = append(topics, humanize.ShardExplanationSection{Name: "Note", Sentences: slices.Concat([]string{f.Headline + "."}, f.Facts)})
			continue
		}
		topics = append(topics,
			humanize.ShardExplanationSection{Name: "What is wrong", Sentences: slices.Concat([]string{f.Headline + "."}, f.Facts, f.Statements)},
			humanize.ShardExplanationSection{Name: "What to do", Sentences: f.Steps})
	}
	if !slices.ContainsFunc(found, (*diagnosis.Finding).IsProblem) {
		return append(topics, humanize.ShardExplanationSection{Name: "What to do", Sentences: []string{"Nothing."}})
	}
	return append(topics, humanize.ShardExplanationSection{Name: "Admin console", Sentences: consoles})
}

// showFindings is SHOW FINDINGS, which PgBouncer does not have.
func showFindings(x *Request) *Table { return FindingsTable(x.diagnose()) }

// findingRow is a finding, with the member of the fleet that has made the diagnosis.
type findingRow struct {
	*diagnosis.Finding
	answeredBy string
}

var findingColumns = Columns[findingRow]{
	{"severity", Text, func(r *findingRow) any { return string(r.Severity()) }},
	{"shard", Text, func(r *findingRow) any { return NullIfEmpty(r.Shard) }},
	{"headline", Text, func(r *findingRow) any { return r.Headline }},
	{"first_step", Text, (*findingRow).firstStep},
	{"answered_by", Text, func(r *findingRow) any { return NullIfEmpty(r.answeredBy) }},
}

// FindingsTable has a row for each finding, the most urgent first. If there is none, one row says so.
func FindingsTable(d *diagnosis.Diagnosis) *Table {
	t := findingColumns.BuildTable(nil)
	if len(d.Findings) == 0 {
		t.addSparseRow(map[string]any{"severity": string(diagnosis.SeverityOK), "headline": d.Headline(), "answered_by": NullIfEmpty(d.Member)})
	}
	for _, f := range d.Findings {
		findingColumns.addRow(t, &findingRow{Finding: f, answeredBy: d.Member})
	}
	return t
}

func (r *findingRow) firstStep() any {
	if len(r.Steps) == 0 {
		return null{}
	}
	return r.Steps[0]
}
