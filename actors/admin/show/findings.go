package show

import (
	"slices"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
)

// showExplanations is SHOW EXPLANATIONS, which PgBouncer does not have.
func showExplanations(x *Request) *Table { return Explanations(x.diagnose()) }

func (x *Request) diagnose() *diagnosis.Diagnosis {
	return diagnosis.Diagnose(survey.Take(x.Context, x.Process))
}

// Explanations has each shard in sentences, beginning with what is wrong.
func Explanations(d *diagnosis.Diagnosis) *Table {
	t := &Table{Columns: "sss", Names: []string{"shard", "topic", "text"}}
	for i, shard := range d.Shards {
		found := d.FindingsOf(shard.Name)
		topics := findingTopics(found, d.Consoles)
		if i == 0 && d.BlindSpot() != "" {
			topics = append(topics, prose.Topic{Name: "Not checked", Sentences: []string{d.BlindSpot()}})
		}
		if d.Member != "" {
			topics = append(topics, prose.Topic{Name: "This member", Sentences: []string{"You are on member " + d.Member + ". What follows is only its own view."}})
		}
		description := shard.Explanation
		if shard.Brief != nil && !slices.ContainsFunc(found, (*diagnosis.Finding).IsProblem) {
			description = shard.Brief
		}
		for _, topic := range append(topics, description...) {
			for _, sentence := range topic.Sentences {
				t.Add(shard.Name, topic.Name, sentence)
			}
		}
	}
	return t
}

func findingTopics(found []*diagnosis.Finding, consoles []string) (topics []prose.Topic) {
	for _, f := range found {
		if !f.IsProblem() {
			topics = append(topics, prose.Topic{Name: "Note", Sentences: slices.Concat([]string{f.Headline + "."}, f.Facts)})
			continue
		}
		topics = append(topics,
			prose.Topic{Name: "What is wrong", Sentences: slices.Concat([]string{f.Headline + "."}, f.Facts, f.Statements)},
			prose.Topic{Name: "What to do", Sentences: f.Steps})
	}
	if !slices.ContainsFunc(found, (*diagnosis.Finding).IsProblem) {
		return append(topics, prose.Topic{Name: "What to do", Sentences: []string{"Nothing."}})
	}
	return append(topics, prose.Topic{Name: "Admin console", Sentences: consoles})
}

// showFindings is SHOW FINDINGS, which PgBouncer does not have.
func showFindings(x *Request) *Table { return Findings(x.diagnose()) }

// Findings has a row for each finding, the most urgent first. If there is none, one row says so.
func Findings(d *diagnosis.Diagnosis) *Table {
	t := &Table{Columns: "sssss", Names: []string{"severity", "shard", "headline", "first_step", "answered_by"}}
	if len(d.Findings) == 0 {
		t.Add(string(diagnosis.OK), null{}, d.Headline(), null{}, OrNull(d.Member))
	}
	for _, f := range d.Findings {
		var step any = null{}
		if len(f.Steps) > 0 {
			step = f.Steps[0]
		}
		t.Add(string(f.Severity()), OrNull(f.Shard), f.Headline, step, OrNull(d.Member))
	}
	return t
}
