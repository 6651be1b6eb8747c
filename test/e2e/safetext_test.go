package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// Any word of a statement that the server cannot parse may be a secret that has lost its quotes.
func TestSyntaxErrorIsNotShown(t *testing.T) {
	t.Parallel()
	const broken = "SELECT login(alice hunter)"
	l := newLab(t, "18")
	for _, setting := range []string{"track_queries = true", "track_queries = false"} {
		l.set(setting)
		mustLogin(t, l.transaction()).says(t, "C[BEGIN] Z[T] E[42601] Z[E]", query("BEGIN"), query(broken))
		mustLogin(t, l.transaction()).says(t, "E[42601]", parse("", broken), flush)
		if shown := fmt.Sprint(l.rows("SHOW HOLDERS"), l.rows("SHOW QUERIES")); strings.Contains(shown, "hunter") {
			t.Errorf("%s: %s", setting, shown)
		}
	}
}
