package prepared

import (
	"bytes"
	"sync/atomic"
	"testing"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

func TestPlansAreDiscardedOnlyAfterAChangeOfPath(t *testing.T) {
	const postgREST = "SELECT set_config('search_path', 'api', true), set_config('role', $1, true)"
	store := Store{Budget: new(budget), Clock: new(atomic.Uint64)}
	s := &server{has: map[string]string{}, parsed: map[string]int{}, time: new(int)}
	s.cache = Cache{Conversation: &s.conversation, counts: new(Counts)}
	s.conversation.Reset()
	names, name := NewNames(&store), []byte("s")
	store.Begin(&s.cache, names)
	s.take(t, names.Parse(nil, &s.cache, request.Parse{Name: name, Text: []byte("SELECT 1\x00\x00\x00")}, "", 1), false)

	for _, step := range []struct {
		sql, parameter string
		discards       bool
	}{
		{"", "", false},
		{"SET LOCAL work_mem = '1MB'", "", false},
		{"SET LOCAL ROLE a", "", true}, // The default path has "$user".
		{"SET LOCAL ROLE a", "", false},
		{postgREST, "a", true},
		{postgREST, "b", false},
		{"SELECT set_config('search_path', $1, true)", "a", true},
		{"SELECT set_config('search_path', $1, true)", "a", false},
		{"SELECT set_config('search_path', $1, true)", "b", true},
		{"SELECT set_config('search_path', tenant(), true)", "", true},
		{"SELECT set_config('search_path', tenant(), true)", "", true},
		{"", "", true},
		{"", "", false},
	} {
		store.Begin(&s.cache, names)
		for a := range sqltext.PathAssignments([]byte(step.sql), func(int) []byte { return []byte(step.parameter) }) {
			s.cache.NotePathAssignment(a)
		}
		for _, want := range []bool{step.discards, false} { // One discard serves the whole transaction.
			out, _, _ := names.Need(nil, &s.cache, name, 1)
			if got := bytes.Contains(names.FollowSearchPath(out, &s.cache, name), []byte("DISCARD PLANS")); got != want {
				t.Errorf("after %q with %q: discards = %t, want %t", step.sql, step.parameter, got, want)
			}
		}
	}
}
