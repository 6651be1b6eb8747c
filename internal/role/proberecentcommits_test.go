package role

import "testing"

func TestHasAllCommitsOf(t *testing.T) {
	standby := RecentCommitStatuses{Xmin: 102, Xmax: 104, Statuses: "ic"}
	for name, c := range map[string]struct {
		primary RecentCommitStatuses
		want    bool
	}{
		"the same state":                     {RecentCommitStatuses{102, 104, "ccic"}, true},
		"an earlier answer":                  {RecentCommitStatuses{101, 101, "c"}, true},
		"rollbacks":                          {RecentCommitStatuses{106, 106, "ccacaa"}, true},
		"an older transaction has committed": {RecentCommitStatuses{106, 106, "ccccaa"}, false},
		"a commit among rollbacks":           {RecentCommitStatuses{107, 107, "ccacaca"}, false},
		"a status that the server has lost":  {RecentCommitStatuses{105, 105, "ac?"}, false},
		"the list is too short":              {RecentCommitStatuses{106, 106, "caa"}, false},
		"the primary was not asked":          {RecentCommitStatuses{}, false},
	} {
		if got := standby.HasAllCommitsOf(c.primary); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
	if (RecentCommitStatuses{}).HasAllCommitsOf(RecentCommitStatuses{3, 4, "a"}) {
		t.Error("a standby that was not asked has all commits")
	}
}
