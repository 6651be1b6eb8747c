package operations

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// Any word of a statement that the server cannot parse may be a secret that has lost its quotes.
func TestSyntaxErrorIsNotShown(t *testing.T) {
	t.Parallel()
	const broken = "SELECT login(alice hunter)"
	l := NewLab(t, "18")
	for _, setting := range []string{"track_queries = true", "track_queries = false"} {
		l.Set(setting)
		MustLogin(t, l.Transaction()).Says(t, "C[BEGIN] Z[T] E[42601] Z[E]", Query("BEGIN"), Query(broken))
		MustLogin(t, l.Transaction()).Says(t, "E[42601]", Parse("", broken), Flush)
		if shown := fmt.Sprint(l.Rows("SHOW HOLDERS"), l.Rows("SHOW QUERIES")); strings.Contains(shown, "hunter") {
			t.Errorf("%s: %s", setting, shown)
		}
	}
}
