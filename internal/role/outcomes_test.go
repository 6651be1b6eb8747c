package role

import "testing"

func TestHasAllCommitsOf(t *testing.T) {
	standby := Outcomes{Xmin: 102, Xmax: 104, Statuses: "ic"}
	for name, c := range map[string]struct {
		primary Outcomes
		want    bool
	}{
		"the same state":                     {Outcomes{102, 104, "ccic"}, true},
		"an earlier answer":                  {Outcomes{101, 101, "c"}, true},
		"rollbacks":                          {Outcomes{106, 106, "ccacaa"}, true},
		"an older transaction has committed": {Outcomes{106, 106, "ccccaa"}, false},
		"a commit among rollbacks":           {Outcomes{107, 107, "ccacaca"}, false},
		"a status that the server has lost":  {Outcomes{105, 105, "ac?"}, false},
		"the list is too short":              {Outcomes{106, 106, "caa"}, false},
		"the primary was not asked":          {Outcomes{}, false},
	} {
		if got := standby.HasAllCommitsOf(c.primary); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
	if (Outcomes{}).HasAllCommitsOf(Outcomes{3, 4, "a"}) {
		t.Error("a standby that was not asked has all commits")
	}
}
