package pooling

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/poll"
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

// lingeringProcess starts a process, and returns the function that replaces it and waits until it lingers.
func lingeringProcess(t *testing.T, mode string) (b *Bouncer, replace func()) {
	ini := strings.NewReplacer("$DIR/log", "", "pool_mode = transaction", "pool_mode = "+mode).Replace(PlainINI)
	b = LayBouncer(t, BareLab(t), ini+"sigterm = drain\ndrain_linger = 3600")
	b.Start(nil)
	return b, func() {
		b.Start(nil, "-R")
		b.Logs("LOG lingering")
	}
}

func TestLingerEndsSessionsOnlyAtPings(t *testing.T) {
	t.Parallel()
	pings := [][]pgproto3.FrontendMessage{
		Script(Query("-- ping")), Script(Query(";")), Script(Sync), Script(Run(""), Sync), Script(Bind("", "ping"), Execute("", 0), Sync),
	}
	for _, mode := range []string{"transaction", "session"} {
		b, replace := lingeringProcess(t, mode)
		var spared, pooled []*Raw
		for _, sql := range []string{"BEGIN", "SELECT pg_advisory_lock(1)", "CREATE TEMP TABLE mine ()", "LISTEN news"} {
			c := b.Client()
			c.Does(t, sql)
			spared = append(spared, c)
		}
		for range pings {
			c := b.Client()
			c.Says(t, "1 Z[I]", Parse("ping", ""), Sync)
			pooled = append(pooled, c)
		}
		replace()

		began := time.Now()
		for i, c := range pooled {
			Await(t, "a ping is refused", func() bool {
				for _, other := range spared {
					other.Does(t, "-- ping")
				}
				c.Asks(t, "SELECT 1", "1")
				Must(t, c.Send(pings[i]...))
				got, err := c.First("EZ")
				Must(t, err)
				return strings.HasSuffix(got, "E[57P01]")
			})
		}
		NotBefore(t, "the last of five refusals", began, 900*time.Millisecond)

		for _, c := range spared {
			c.Terminate()
		}
		b.Logs("LOG stopped")
		Same(t, "the log blames an application", strings.Contains(b.Log(), "sessions ended by the shutdown"), false)
	}
}

// An application's own SELECT 1 is served for most of the linger. A pool that checks with it then leaves without the drain.
func TestLingerRefusesSelectOneLate(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), strings.Replace(PlainINI, "$DIR/log", "", 1)+"sigterm = wait_for_clients\ndrain_linger = 4")
	b.Start(nil)
	c := b.Client()
	began := time.Now()
	b.Start(nil, "-R")
	Await(t, "SELECT 1 is refused", func() bool {
		Must(t, c.Send(Query("SELECT 1")))
		got, err := c.First("EZ")
		Must(t, err)
		return strings.HasSuffix(got, "E[57P01]")
	})
	NotBefore(t, "the refusal", began, 3*time.Second)
}

func TestNoLingerWithoutAnotherProcess(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "drain_linger = '1h'")
	beginDrain(t, l)
}

// psycopg leaves a pipeline with a Sync of its own, after the commit. An error there would make the application repeat its transaction.
func TestSyncAfterAPipelineEndsNoSession(t *testing.T) {
	t.Parallel()
	b, replace := lingeringProcess(t, "transaction")
	c := b.Client()
	c.Says(t, "1 2 T D[2] C[SELECT 1] Z[I]", Parse("", "SELECT 2"), Bind("", ""), DescribePortal(""), Execute("", 0), Sync)
	replace()
	isServed := func() bool { return c.Hold(Conversation{{Script(Sync), "Z[I]"}}) == nil }
	Same(t, "every Sync is served", poll.Stays(2*time.Second, isServed), true)
}

func TestLingerOnASharedPort(t *testing.T) {
	t.Parallel()
	ini := strings.NewReplacer("$DIR/log", "", "unix_socket_dir = $DIR", "unix_socket_dir =").Replace(PlainINI)
	web := FreeAddr(t)
	b := LayBouncer(t, BareLab(t), ini+"sigterm = drain\ndrain_linger = 3600\nso_reuseport = 1\nadmin_http = "+web)
	old := b.Start(nil)
	c, console := b.Client(), b.Client("user", "ops", "database", "pgbouncer")
	successor := b.Start(nil)
	Must(t, old.Process.Signal(syscall.SIGTERM))
	b.Logs("LOG lingering")
	balancer := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for range 20 {
		answer, err := balancer.Get("http://" + web + "/readyz")
		Must(t, err)
		Must(t, answer.Body.Close())
		Same(t, "/readyz of the shared port", answer.StatusCode, http.StatusOK)
	}
	console.Does(t, "PAUSE", "RESUME")
	c.Asks(t, "SELECT 2", "2")
	console.Does(t, "SET drain_linger = 0")
	Must(t, c.Expect(Administrator))

	last := b.Client()
	Must(t, successor.Process.Signal(syscall.SIGTERM))
	Must(t, last.Expect(Administrator))
}
