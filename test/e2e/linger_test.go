package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// A replaced process serves its clients until --linger is over or a signal comes, and drains then. Level debug follows the session.
func TestLinger(t *testing.T) {
	t.Parallel()
	l := bareLab(t)
	for _, linger := range []string{"1h", "1ms"} {
		b := layBouncer(t, l, strings.Replace(plainINI, "$DIR/log", "", 1)+"sigterm=drain\nlog_level=debug")
		old := b.start(nil, "serve", "--linger", linger)
		c := b.holder()
		b.start(nil, "-R")
		b.logs(fmt.Sprintf(`\[%d\] LOG shutting down`, old.Process.Pid))
		if linger == "1h" {
			c.says(t, "T D[] C[SELECT 1] C[COMMIT] Z[I]", query("SELECT pg_sleep(0.5); COMMIT"))
			c.says(t, "C[BEGIN] Z[T]", query("BEGIN"))
			must(t, old.Process.Signal(syscall.SIGTERM))
		}
		must(t, c.hold(conversation{{script(query("COMMIT")), "C[COMMIT] Z[I]"}, {nil, "E[57P01] EOF"}}))
		must(t, old.Wait())
		b.logs("(?s)client connected.*client asks for.*client got a.*client returned its")
	}
}
