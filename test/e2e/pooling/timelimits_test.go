package pooling

import (
	"fmt"
	"strconv"
	"syscall"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// query_timeout, idle_transaction_timeout, transaction_timeout and client_idle_timeout: each ends what it is for and nothing else, and the
// server connections are there again afterwards.
func TestTimedTimeLimits(t *testing.T) {
	n, db := NewDatabase(t, "18")
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: []string{"default_pool_size = 12", "cancel_on_disconnect = false",
		`query_timeout = "1s"`, `query_wait_notify = "250ms"`, `idle_transaction_timeout = "1s"`, `transaction_timeout = "3s"`, `client_idle_timeout = "2s"`},
		Sections: "[users." + AppUser + "]\ntransaction_timeout = \"0s\""})}
	sleep := "SELECT pg_sleep(60)"
	over := Conversation{{Script(Query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}
	t.Run("each", func(t *testing.T) {
		for _, c := range []struct {
			name string
			at   Place
			talk Conversation
		}{
			{"query", l.Transaction(), append(Conversation{{Script(Query(sleep)), "T E[57014] Z[I]"}}, over...)},
			{"query in session mode", l.Session(), append(Conversation{{Script(Query(sleep)), "T E[57014] Z[I]"}}, over...)},
			{"query in a pipeline", l.Transaction(), append(Conversation{{Script(Run("SELECT 1"), Sync, Run(sleep), Sync, Query("SELECT 'third'")),
				"1 2 D[1] C[SELECT 1] Z[I] 1 2 E[57014] Z[I] T D[third] C[SELECT 1] Z[I]"}}, over...)},
			{"query in a transaction", l.Transaction(), append(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}, {Script(Query(sleep)), "T E[57014] Z[E]"},
				{Script(Query("ROLLBACK")), "C[ROLLBACK] Z[I]"}}, over...)},
			{"idle in a transaction", l.Transaction(), Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}, {nil, "E[25P03] EOF"}}},
			{"idle in a transaction in session mode", l.Session(), Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}, {nil, "E[25P03] EOF"}}},
			{"idle", l.Transaction(), append(over, Turn{nil, "E[57P05] EOF"})},
		} {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				cl := MustLogin(t, c.at)
				defer cl.Terminate()
				Should(t, cl.Hold(c.talk))
			})
		}
		t.Run("transaction", func(t *testing.T) {
			t.Parallel()
			cl, began := MustLogin(t, l.Transaction()), time.Now()
			defer cl.Terminate()
			Must(t, cl.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
			for got := ""; got != "E[25P04] EOF"; {
				var err error
				if got, err = cl.Exchange(1, Query("SELECT pg_sleep(0.1)")); err != nil || got != "T D[] C[SELECT 1] Z[T]" && got != "E[25P04] EOF" && got != "T E[08007] EOF" {
					t.Fatal(got, err)
				}
			}
			Lasted(t, "the transaction", began, 3*time.Second)
		})
		t.Run("a server that takes no cancel", func(t *testing.T) {
			t.Parallel()
			cl := MustLogin(t, l.Transaction(), "user", AppUser)
			defer cl.Terminate()
			Must(t, cl.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
			text, err := cl.Query("SELECT pg_backend_pid()")
			Must(t, err)
			pid, err := strconv.Atoi(text)
			Must(t, err)
			Must(t, syscall.Kill(pid, syscall.SIGSTOP))
			defer syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone
			Should(t, cl.Hold(Conversation{{Script(Query("INSERT INTO nowhere VALUES (1)")), "E[57014] EOF"}}))
		})
		t.Run("idle in session mode", func(t *testing.T) {
			t.Parallel()
			cl := MustLogin(t, l.Session())
			defer cl.Terminate()
			Must(t, cl.Hold(over))
			if m, err := cl.Conn.Next(time.Now().Add(4 * time.Second)); err == nil || Gone(err) {
				t.Errorf("%q, %v: a client that has a server connection is not idle", m.Body, err)
			}
		})
	})
	l.Eventually(0, "query LIKE '%pg_sleep(60)%' AND state = 'active'")
	l.AtRest()
	l.Whole(l.Transaction(), 4)
	l.Command("PAUSE transaction")
	cl := MustLogin(t, l.Transaction())
	defer cl.Terminate()
	Should(t, cl.Hold(Conversation{{Script(Query("SELECT 1")), "N[No server connection available in postgres backend, client being queued] E[57014] Z[I]"}}))
	l.Command("RESUME transaction")
	Should(t, cl.Hold(over))
}

// The limits on waiting end a wait when they are due. Other tests check what the client is told in each case.
func TestTimedWaitsEnd(t *testing.T) {
	const limit = 300 * time.Millisecond
	g := NewGroup(t, Front{Lines: []string{"default_pool_size = 1"}})
	holder, waiter := MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())
	holder.Does(t, "BEGIN")
	g.Set(fmt.Sprintf("query_wait_timeout = %q", limit))
	began := time.Now()
	waiter.Says(t, "E[53300] Z[I]", Query("SELECT 1"))
	Lasted(t, "a wait for a full pool", began, limit)
	holder.Does(t, "ROLLBACK")

	g.Set(fmt.Sprintf("idle_transaction_timeout = %q", limit))
	began = time.Now()
	holder.Says(t, "1 2 D[1] s E[25P03] EOF", Parse("", "VALUES (1), (2)"), Bind("p", ""), Execute("p", 1), Flush)
	Lasted(t, "a suspended portal", began, limit)

	Must(t, g.Node.Kill())
	g.Elects(nil, "unhealthy failover")
	began = time.Now()
	g.NoPrimary()
	Lasted(t, "two waits for a primary", began, 2*limit)
}
