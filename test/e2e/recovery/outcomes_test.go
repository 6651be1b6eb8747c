package recovery

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// Whoever ends a session, and why: its client hears 08007 if what it has sent may commit, and the end's own code if it cannot.
func TestEndsSayWhatMayHaveCommitted(t *testing.T) {
	t.Parallel()
	insert, wait := "INSERT INTO said VALUES (1)", "SELECT pg_advisory_xact_lock_shared(1)"
	block := Conversation{Says("BEGIN", "C[BEGIN] Z[T]"), Says(insert, "C[INSERT 0 1] Z[T]")}
	requests := []struct {
		before  Conversation
		send    []pgproto3.FrontendMessage
		commits bool
	}{
		{nil, Script(Query(insert)), true},
		{nil, Script(Run(insert), Sync), true},
		{block, Script(Query("COMMIT")), true},
		{block, Script(Run("COMMIT"), Sync), true},
		{block, Script(Query(wait), Query("COMMIT")), true},
		{block, Script(Query(wait)), false},
		{nil, Script(Query("BEGIN; " + insert + "; " + wait)), false},
	}
	each := func(p string) func(*Lab, []*Raw) {
		return func(l *Lab, clients []*Raw) {
			for _, c := range clients {
				Must(l.T, c.Write([]byte(p)))
			}
		}
	}
	for _, end := range []struct {
		name, code string
		do         func(*Lab, []*Raw)
	}{
		{"KILL", "57P01", func(l *Lab, _ []*Raw) { l.Command("KILL") }},
		{"KILL_CLIENT", "57P01", func(l *Lab, _ []*Raw) {
			for _, r := range l.Rows("SHOW CLIENTS") {
				if r["user"] == AnyUser {
					l.Command("KILL_CLIENT " + r["id"])
				}
			}
		}},
		{"shutdown", "57P01", func(l *Lab, _ []*Raw) { Must(l.T, l.Pooler.Signal(syscall.SIGQUIT)) }},
		{"a broken message", "08P01", each("?\x00\x00\x00\x04")},
		{"max_packet_size", "08P01", each("Q\x00\x10\x00\x00")},
	} {
		t.Run(end.name, func(t *testing.T) {
			t.Parallel()
			l := NewSaidLab(t, "max_packet_size = 10000")
			l.SQL(WaitsAtCommit...)
			release := l.Hold()
			var clients []*Raw
			for _, at := range []Place{l.Transaction(), l.Session()} {
				for _, r := range requests {
					c := MustLogin(t, at)
					Must(t, c.Hold(r.before))
					Must(t, c.Send(r.send...))
					clients = append(clients, c)
				}
			}
			l.Eventually(len(clients), "wait_event = 'advisory'")
			end.do(l, clients)
			for i, c := range clients {
				want := "E[" + end.code + "] EOF"
				if requests[i%len(requests)].commits {
					want = "E[08007] EOF"
				}
				if got, err := c.Answers(-1); err != nil || !strings.HasSuffix(got, want) {
					t.Errorf("request %d: %s, %v, want %s", i, got, err, want)
				}
			}
			release()
		})
	}
}

// A client that has all its answers and sends no Sync runs nothing: it is idle in a transaction.
func TestSuspendedPortalIsIdle(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	// The limits count from each request. With the server connections open beforehand, no request has waited for a login.
	l.Whole(l.Transaction(), 5)
	l.Whole(l.Session(), 5)
	portal := Script(Parse("", "VALUES (1), (2), (3)"), Bind("p", ""), Execute("p", 1), Flush)
	states := []Conversation{
		{{portal, "1 2 D[1] s"}},
		{Says("BEGIN", "C[BEGIN] Z[T]"), {portal, "1 2 D[1] s"}},
		{{Script(Parse("s", "SELECT 1"), Flush), "1"}},
		{{Script(Parse("", "SELEC")), "E[42601]"}},
		{{Script(Parse("", "SELECT 1")), ""}}, // the server keeps this answer back
	}
	var clients []*Raw
	var began []time.Time
	for _, state := range states {
		for _, at := range []Place{l.Transaction(), l.Session()} {
			c := MustLogin(t, at)
			clients = append(clients, c)
			began = append(began, time.Now())
			Must(t, c.Hold(state))
		}
	}
	Await(t, "every client has a server connection", func() bool { return l.ServersInState("active") == len(clients) })
	l.Set(`query_timeout = "1s"`, `idle_transaction_timeout = "8s"`)
	l.Each(len(clients), func(i int) error {
		got, err := clients[i].Answers(-1)
		Check(t, "the end", strings.TrimPrefix(got, "1 "), err, "E[25P03] EOF")
		NotBefore(t, "the session", began[i], 8*time.Second)
		return nil
	})
}

// A read that waits for a lock comes back once at most after pg_terminate_backend.
func TestTerminatedReadComesBackOnce(t *testing.T) {
	t.Parallel()
	l := NewSaidLab(t)
	locker := MustLogin(t, l.Direct())
	locker.Says(t, "C[BEGIN] C[LOCK TABLE] Z[T]", Query("BEGIN; LOCK said"))
	for _, read := range [][]pgproto3.FrontendMessage{Script(Query("TABLE said")), Script(Run("TABLE said"), Sync)} {
		c := MustLogin(t, l.Transaction())
		Must(t, c.Send(read...))
		last := "0"
		for range 2 {
			waits := "wait_event = 'relation' AND pid <> " + last
			l.Eventually(1, waits)
			last = l.Value("SELECT pid::text FROM pg_stat_activity WHERE datname = current_database() AND " + waits)
			l.SQL("SELECT pg_terminate_backend(" + last + ")")
		}
		Must(t, c.Expect("E[08007] Z[I]"))
		Same(t, "the reason", l.Rows("SHOW FAILOVERS")[0]["reason"], "lost_again")
		l.Eventually(0, "wait_event = 'relation'")
	}
}
