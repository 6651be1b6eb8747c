package drift

import (
	"testing"
	"time"
)

func TestOverrideIsComparedWithMembersThatWouldHaveSentIt(t *testing.T) {
	own := map[string]string{Users: "a.reads\nbob", "users..reads": "", "users.bob.reads": "fresh"}
	for name, c := range map[string]struct {
		other map[string]string
		want  string
	}{
		"unset":         {map[string]string{Users: "a.reads\nbob", "users..reads": ""}, "users.bob.reads"},
		"auth_query":    {map[string]string{"users..reads": ""}, "users.bob.reads"},
		"older version": {map[string]string{Users: "a.reads\nbob"}, ""},
		"no such user":  {map[string]string{Users: "a.reads", "users..reads": ""}, "users.bob (local)"},
	} {
		var got string
		for _, d := range Compare(time.Time{}, []Member{{"a", own}, {"b", c.other}}, nil) {
			got += d.Key
			if IsLocal(d.Key) {
				got += " (local)"
			}
		}
		if got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}
