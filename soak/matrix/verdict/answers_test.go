package verdict

import (
	"testing"
	"time"

	"fencepost/soak/ledger"
)

func TestAnswers(t *testing.T) {
	const late = 2 * time.Second
	for name, c := range map[string]struct {
		attempt Attempt
		rows    int
		want    Answers
	}{
		"lost by asynchronous replication": {Attempt{Acked: true}, 0, Answers{}},
		"acknowledged late and there":      {Attempt{Acked: true, End: late}, 1, Answers{}},
		"acknowledged late and lost":       {Attempt{Acked: true, End: late}, 0, Answers{LostLate: 1}},
		"late read":                        {Attempt{Kind: Read, Acked: true, End: late}, 0, Answers{}},
		"failed before the commit":         {Attempt{Kind: Block}, 0, Answers{}},
		"08007 before the commit":          {Attempt{Kind: Block, Code: "08007"}, 0, Answers{Unknown: 1}},
		"denied":                           {Attempt{Kind: Block, CommitSent: true, Denied: true}, 0, Answers{}},
		"denied and there":                 {Attempt{Kind: Block, CommitSent: true, Denied: true}, 1, Answers{WronglyDenied: 1}},
		"unanswered in autocommit":         {Attempt{Kind: Insert, CommitSent: true}, 1, Answers{Unknown: 1, AutocommitErrors: 1}},
	} {
		found := ledger.Found{c.attempt.key(): {Count: c.rows, Of: 1}}
		result := Judge(&History{Attempts: []Attempt{c.attempt}}, &Truth{PromotionBegan: time.Second}, found)
		if result.Answers != c.want {
			t.Errorf("%s: %+v, want %+v", name, result.Answers, c.want)
		}
	}
}
