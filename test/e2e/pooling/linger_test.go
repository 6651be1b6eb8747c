package pooling

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	. "fencepost/test/e2e"
)

// A replaced process serves its clients until --linger is over or a signal comes, and drains then. Level debug follows the session.
func TestLinger(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	for _, linger := range []string{"1h", "1ms"} {
		b := LayBouncer(t, l, strings.Replace(PlainINI, "$DIR/log", "", 1)+"sigterm=drain\nlog_level=debug")
		old := b.Start(nil, "serve", "--linger", linger)
		c := b.Holder()
		b.Start(nil, "-R")
		b.Logs(fmt.Sprintf(`\[%d\] LOG shutting down`, old.Process.Pid))
		if linger == "1h" {
			c.Says(t, "T D[] C[SELECT 1] C[COMMIT] Z[I]", Query("SELECT pg_sleep(0.5); COMMIT"))
			c.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
			Must(t, old.Process.Signal(syscall.SIGTERM))
		}
		Must(t, c.Hold(Conversation{{Script(Query("COMMIT")), "C[COMMIT] Z[I]"}, {nil, "E[57P01] EOF"}}))
		Must(t, old.Wait())
		b.Logs("(?s)client connected.*client asks for.*client got a.*client returned its")
	}
}
