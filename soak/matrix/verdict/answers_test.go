package verdict

import (
	"maps"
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
		"08007 for a health check":         {Attempt{Kind: Check, Code: "08007"}, 0, Answers{Unknown: 1, UnknownChecks: 1, AutocommitErrors: 1}},
		"unanswered in autocommit":         {Attempt{Kind: Insert, CommitSent: true}, 1, Answers{Unknown: 1, AutocommitErrors: 1}},
	} {
		found := ledger.Found{c.attempt.key(): {Count: c.rows, Of: 1}}
		result := Judge(&History{Attempts: []Attempt{c.attempt}}, &Truth{PromotionBegan: time.Second}, found)
		if result.Answers != c.want {
			t.Errorf("%s: %+v, want %+v", name, result.Answers, c.want)
		}
	}
}

func TestReasons(t *testing.T) {
	const detail = "It ended. Its outcome could not be resolved: the server has restarted."
	attempts := []Attempt{{Code: "08007", Detail: detail}, {Code: "08007", Detail: detail + " The transaction ID is 7."},
		{Code: "timeout", CommitSent: true}, {Code: "40001", CommitSent: true, Denied: true}}
	want := map[string]int{"the server has restarted": 2, "timeout without a reason": 1}
	if got := Judge(&History{Attempts: attempts}, &Truth{}, nil).Reasons; !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
