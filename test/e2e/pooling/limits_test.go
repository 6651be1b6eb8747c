package pooling

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// Field case 5.18: a client that gets no backend in time gets an error where a server would put one: with ReadyForQuery
// behind a Query, at the Sync in an extended batch. Its session goes on.
func TestQueryWaitTimeout(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	holder := MustLogin(t, l.Transaction())
	Must(t, holder.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	l.Set(`query_wait_timeout = "500ms"`)
	whole := Script(Parse("", "SELECT 1"), DescribeStatement(""), Bind("", ""), Execute("", 0), Sync)
	for _, c := range []struct {
		name string
		talk Conversation
	}{
		{"simple", Conversation{{Script(Query("SELECT 1")), "E[53300] Z[I]"}}},
		{"a whole batch", Conversation{{whole, "E[53300] Z[I]"}}},
		{"a batch in two parts", Conversation{{whole[:2], "E[53300]"}, {whole[2:], "Z[I]"}}},
		{"a batch with Flush", Conversation{{Script(whole[:2], Flush), "E[53300]"}, {Script(whole[2:4], Query("SELECT 1"), Flush, Sync), "Z[I]"}}},
		{"two batches in one write", Conversation{{Script(whole, whole), "E[53300] Z[I] E[53300] Z[I]"}}},
		{"three queries in one write", Conversation{{Script(Query("SELECT 1"), Query("SELECT 2"), Query("SELECT 3")), "E[53300] Z[I] E[53300] Z[I] E[53300] Z[I]"}}},
		{"COPY without waiting", Conversation{{Script(Query("COPY x FROM STDIN"), CopyData("1\n"), CopyDone), "E[53300] Z[I]"}}},
		{"function call", Conversation{{Script(&pgproto3.FunctionCall{Function: 177}), "E[53300] Z[I]"}}},
		{"large", Conversation{{Script(Query("SELECT '" + strings.Repeat("x", 1<<20) + "'")), "E[53300] Z[I]"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			began := time.Now()
			cl := MustLogin(t, l.Transaction())
			Should(t, cl.Hold(c.talk))
			NotBefore(t, "it", began, 400*time.Millisecond)
			cl.Says(t, "E[53300] Z[I]", Query("SELECT 4"))
			cl.Terminate()
		})
	}
}

// The error says what was waited for and what to do.
func TestErrorsSayWhatToDo(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	holder := MustLogin(t, l.Transaction())
	Must(t, holder.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	l.Set(`query_wait_timeout = "100ms"`)
	c := MustLogin(t, l.Transaction())
	Must(t, c.Send(Query("SELECT 1")))
	m, err := c.Next()
	if err != nil || Field(m.Body, wire.FieldLocalizedSeverity) != "ERROR" || Field(m.Body, wire.FieldSeverity) != "ERROR" || !strings.HasPrefix(Field(m.Body, wire.FieldMessage), "query_wait_timeout") || Field(m.Body, wire.FieldHint) == "" {
		t.Errorf("%q, %v", m.Body, err)
	}
}

// max_db_connections bounds the pools of a database together, and lets each of them have its turn.
func TestMaxDBConnections(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 5", "max_db_connections = 3")
	l.SQL("DROP ROLE IF EXISTS another", "CREATE ROLE another LOGIN")
	l.Each(20, func(i int) error {
		user := []string{AnyUser, "another"}[i%2]
		for range 10 {
			c := try.Get(Dial(l.Pooler.Addr))
			if got, err := c.Startup(Version30, "user", user, "database", "transaction"); err != nil || got != "R[0] Z[I]" {
				return fmt.Errorf("%s, %w", got, err)
			}
			// Not pg_stat_activity: a process that was told to go may still be there when the next one begins.
			if servers := l.Rows("SHOW SERVERS"); len(servers) > 3 {
				return fmt.Errorf("%d backends: %v", len(servers), servers)
			}
			try.To(c.Hold(Conversation{{Script(Query("SELECT pg_sleep(0.01)")), "T D[] C[SELECT 1] Z[I]"}}))
			c.Terminate()
		}
		return nil
	})
	l.PoolsAtRest()
	Await(t, "the server processes that were told to go have ended", func() bool { return l.Backends("true") <= 3 })
}

// A client that waits for another pool of its database is told so in time, at its login or at its query.
func TestMaxDBConnectionsReached(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "max_db_connections = 1", `client_login_timeout = "1h"`)
	holder := MustLogin(t, l.Transaction())
	Must(t, holder.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	l.Set(`query_wait_timeout = "200ms"`)
	c := MustDial(t, l.Pooler.Addr)
	got, err := c.Startup(Version30, "user", "another", "database", "transaction")
	Check(t, "login of another pool", got, err, "E[53300] EOF")
	err = Converse(l.Transaction(), Conversation{{Script(Query("SELECT 1")), "E[53300] Z[I]"}})
	if err != nil {
		t.Errorf("the same pool: %v", err)
	}
}

// Server connections that are too old, or idle for too long, are replaced without anybody's notice.
func TestBackendsAge(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 3", `server_lifetime = "1s"`, "min_pool_size = 2")
	idle := NewLab(t, "18", "default_pool_size = 3", `server_idle_timeout = "1s"`)
	idle.Whole(idle.Transaction(), 3)
	c := MustLogin(t, l.Transaction())
	pids := map[string]bool{}
	err := poll.Eventually(func() (bool, error) {
		pid, err := c.Query("SELECT pg_backend_pid()")
		pids[pid] = true
		return len(pids) >= 4, err
	})
	if err != nil {
		t.Errorf("with server_lifetime = 1s: %d backends, %v", len(pids), err)
	}
	idle.Eventually(0, "true")
	c.Terminate()
	l.Eventually(2, "true")
}

// Statement mode takes no transaction blocks.
func TestStatementMode(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2")
	at := l.Mode("statement")
	for _, c := range []Conversation{
		{{Script(Query("SELECT 1"), Query("SELECT 2; SELECT 3")), "T D[1] C[SELECT 1] Z[I] T D[2] C[SELECT 1] T D[3] C[SELECT 1] Z[I]"}, {Script(Run("SELECT 1"), Sync), "1 2 D[1] C[SELECT 1] Z[I]"}},
		{{Script(Query("BEGIN")), "C[BEGIN] Z[T] E[0A000] EOF"}},
		{{Script(Run("BEGIN"), Sync), "1 2 C[BEGIN] Z[T] E[0A000] EOF"}},
	} {
		Should(t, Converse(at, c))
	}
	l.AtRest()
	l.PoolsAtRest()
}

// PAUSE makes clients wait, RESUME lets them go on; whoever waits too long is told why.
func TestPauseAndResume(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2")
	MustServe(t, l, 5)
	l.Command("PAUSE transaction")
	l.Eventually(0, "true")
	waits := MustLogin(t, l.Transaction())
	l.Set(`query_wait_timeout = "200ms"`)
	Should(t, waits.Hold(Conversation{{Script(Query("SELECT 1")), "E[57P03] Z[I]"}}))
	l.Set(`query_wait_timeout = "1h"`)
	Must(t, waits.Send(Query("SELECT 2")))
	l.Waiting(1)
	l.Command("RESUME transaction")
	Should(t, waits.Expect("T D[2] C[SELECT 1] Z[I]"))
}

// SIGTERM: sessions end at their next transaction boundary, none is cut, nobody new comes in; then the process ends.
func TestDrain(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 5")
	idle, open, session, running := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Session()), MustLogin(t, l.Transaction())
	for c, talk := range map[*Raw]Conversation{open: {{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}, session: {{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}} {
		Must(t, c.Hold(talk))
	}
	release := l.Hold()
	Must(t, running.Send(Query("SELECT pg_advisory_xact_lock_shared(1), 'done'")))
	l.Eventually(1, "wait_event = 'advisory'")
	Must(t, l.Pooler.Signal(syscall.SIGTERM))
	for _, c := range []*Raw{idle, session} {
		Should(t, c.Expect(Administrator))
	}
	if c, err := l.Transaction().Login(); err == nil {
		c.Terminate()
		t.Error("a client was let in")
	}
	release()
	Should(t, running.Expect("T D[|done] C[SELECT 1] Z[I] "+Administrator))
	if !l.Pooler.Running() {
		t.Error("Fencepost ended with a transaction open")
	}
	Should(t, open.Hold(Conversation{{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[T]"}, {Script(Query("COMMIT")), "C[COMMIT] Z[I] " + Administrator}}))
	Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
	l.Eventually(0, "true")
}

// A process that may not open the files that its settings need says so at its start. Clients it cannot serve are told at once, whether
// they say something or not; those it serves are served on, also by server connections that are opened then.
func TestDescriptorsExhausted(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "18")
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Files: 60, Lines: []string{"default_pool_size = 2", `log_level = "info"`, `client_login_timeout = "1h"`}})}
	if err := poll.Eventually(func() (bool, error) {
		return len(l.Pooler.Lines(time.Time{}, `"warn"`, "limit of open files", `"limit":60`, `"needed":`, `"max_client_conn":1000`)) == 1, nil
	}); err != nil {
		t.Errorf("no warning at the start: %v", err)
	}
	MustServe(t, l, 2)
	stays := MustLogin(t, l.Transaction())
	const refused = "E[53300] EOF"
	var others []*Raw
	packet := StartupPacket(Version30, "user", AnyUser, "database", "session")
	for got := ""; got != refused; {
		c := MustDial(t, l.Pooler.Addr)
		Must(t, c.Write(packet))
		var err error
		if got, err = c.Answers(1); err != nil || len(others) > 60 {
			t.Fatalf("client %d: %s, %v", len(others), got, err)
		}
		others = append(others, c)
	}
	if len(others) < 5 {
		t.Errorf("%d clients were served", len(others))
	}
	for range 60 {
		others = append(others, MustDial(t, l.Pooler.Addr))
	}
	got, err := others[len(others)-1].Answers(1)
	Check(t, "one that says nothing", got, err, refused)
	got, err = Greet(l.Pooler.Addr, packet)
	Check(t, "one that logs in beside", got, err, refused)
	before := l.Pooler.Busy(t)
	for range 10 {
		<-time.After(100 * time.Millisecond)
		for _, c := range []*Raw{stays, others[0], others[1]} {
			c.Asks(t, "SELECT 'served'", "served")
		}
	}
	if used := l.Pooler.Busy(t) - before; used > 200*time.Millisecond && !RaceDetector {
		t.Errorf("it used %s of processor time in a second", used)
	}
	if log := l.Pooler.Log(); strings.Contains(log, "cannot accept") {
		t.Error("it ran out of files")
	}
	silent := others
	for _, c := range silent {
		c.Socket.Close()
	}
	MustServe(t, l, 2)
}

// A database and a user have no more clients than allowed; one that leaves makes room, and a client that was refused took none.
func TestClientLimits(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "max_db_client_connections = 3", "max_user_client_connections = 2")
	refused := func(at Place, user string) {
		t.Helper()
		c, err := Dial(at.Addr)
		Must(t, err)
		defer c.Terminate()
		if got, err := c.Startup(Version30, "user", user, "database", at.Database); err != nil || got != "E[53300] EOF" && got != "R[0] E[53300] EOF" {
			t.Errorf("%s, %v", got, err)
		}
	}
	first, second := MustLogin(t, l.Transaction()), MustLogin(t, l.Session())
	for range 3 {
		refused(l.Transaction(), AnyUser)
	}
	MustLogin(t, l.Transaction(), "user", AppUser)
	MustLogin(t, l.Transaction(), "user", AppUser)
	refused(l.Transaction(), "ops")
	second.Terminate()
	Must(t, poll.Eventually(func() (bool, error) {
		c, err := l.Session().Login()
		if err == nil {
			c.Terminate()
		}
		return err == nil, nil
	}))
	first.Terminate()
}
