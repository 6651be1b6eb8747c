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
	ctx, cancel := x.limited()
	defer cancel()
	return diagnosis.Diagnose(survey.Take(ctx, x.Process))
}

// Explanations has each shard in sentences, beginning with what is wrong.
func Explanations(d *diagnosis.Diagnosis) *Table {
	t := &Table{Columns: "sss", Names: []string{"shard", "topic", "text"}}
	for _, shard := range d.Shards {
		for _, topic := range append(findingTopics(d.Findings, shard.Name, d.Console), shard.Explanation...) {
			for _, sentence := range topic.Sentences {
				t.Add(shard.Name, topic.Name, sentence)
			}
		}
	}
	return t
}

// findingTopics has the findings of a shard, and those of the whole process.
func findingTopics(all []*diagnosis.Finding, shardName, console string) (topics []prose.Topic) {
	for _, f := range all {
		if f.Shard == "" || f.Shard == shardName {
			topics = append(topics,
				prose.Topic{Name: "What is wrong", Sentences: slices.Concat([]string{f.Headline + "."}, f.Facts, f.Statements)},
				prose.Topic{Name: "What to do", Sentences: f.Steps})
		}
	}
	if topics == nil {
		return []prose.Topic{{Name: "What to do", Sentences: []string{"Nothing."}}}
	}
	return append(topics, prose.Topic{Name: "Admin console", Sentences: []string{console}})
}
