package e2e

import (
	"fmt"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// query_timeout, idle_transaction_timeout, transaction_timeout and client_idle_timeout: each ends what it is for and nothing else, and the
// server connections are there again afterwards.
func TestTimedTimeLimits(t *testing.T) {
	n, db := newDatabase(t, "18")
	l := &lab{t: t, node: n, db: db, pooler: startPooler(t, settings{host: n.Addr(), dbname: db, lines: []string{"default_pool_size = 12", "cancel_on_disconnect = false",
		`query_timeout = "1s"`, `query_wait_notify = "250ms"`, `idle_transaction_timeout = "1s"`, `transaction_timeout = "3s"`, `client_idle_timeout = "2s"`},
		sections: "[users." + appUser + "]\ntransaction_timeout = \"0s\""})}
	sleep := "SELECT pg_sleep(60)"
	over := conversation{{script(query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}
	t.Run("each", func(t *testing.T) {
		for _, c := range []struct {
			name string
			at   place
			talk conversation
		}{
			{"query", l.transaction(), append(conversation{{script(query(sleep)), "T E[57014] Z[I]"}}, over...)},
			{"query in session mode", l.session(), append(conversation{{script(query(sleep)), "T E[57014] Z[I]"}}, over...)},
			{"query in a pipeline", l.transaction(), append(conversation{{script(run("SELECT 1"), sync_, run(sleep), sync_, query("SELECT 'third'")),
				"1 2 D[1] C[SELECT 1] Z[I] 1 2 E[57014] Z[I] T D[third] C[SELECT 1] Z[I]"}}, over...)},
			{"query in a transaction", l.transaction(), append(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}, {script(query(sleep)), "T E[57014] Z[E]"},
				{script(query("ROLLBACK")), "C[ROLLBACK] Z[I]"}}, over...)},
			{"idle in a transaction", l.transaction(), conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}, {nil, "E[25P03] EOF"}}},
			{"idle in a transaction in session mode", l.session(), conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}, {nil, "E[25P03] EOF"}}},
			{"idle", l.transaction(), append(over, turn{nil, "E[57P05] EOF"})},
		} {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				cl := mustLogin(t, c.at)
				defer cl.close()
				should(t, cl.hold(c.talk))
			})
		}
		t.Run("transaction", func(t *testing.T) {
			t.Parallel()
			cl, began := mustLogin(t, l.transaction()), time.Now()
			defer cl.close()
			must(t, cl.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}))
			for got := ""; got != "E[25P04] EOF"; {
				var err error
				if got, err = cl.exchange(1, query("SELECT pg_sleep(0.1)")); err != nil || got != "T D[] C[SELECT 1] Z[T]" && got != "E[25P04] EOF" && got != "T E[08007] EOF" {
					t.Fatal(got, err)
				}
			}
			lasted(t, "the transaction", began, 3*time.Second)
		})
		t.Run("a server that takes no cancel", func(t *testing.T) {
			t.Parallel()
			cl := mustLogin(t, l.transaction(), "user", appUser)
			defer cl.close()
			must(t, cl.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}))
			text, err := cl.query("SELECT pg_backend_pid()")
			must(t, err)
			pid, err := strconv.Atoi(text)
			must(t, err)
			must(t, syscall.Kill(pid, syscall.SIGSTOP))
			defer syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone
			should(t, cl.hold(conversation{{script(query("INSERT INTO nowhere VALUES (1)")), "E[57014] EOF"}}))
		})
		t.Run("idle in session mode", func(t *testing.T) {
			t.Parallel()
			cl := mustLogin(t, l.session())
			defer cl.close()
			must(t, cl.hold(over))
			if m, err := cl.Next(time.Now().Add(4 * time.Second)); err == nil || gone(err) {
				t.Errorf("%q, %v: a client that has a server connection is not idle", m.Body, err)
			}
		})
	})
	l.eventually(0, "query LIKE '%pg_sleep(60)%' AND state = 'active'")
	l.atRest()
	l.whole(l.transaction(), 4)
	l.command("PAUSE transaction")
	cl := mustLogin(t, l.transaction())
	defer cl.close()
	should(t, cl.hold(conversation{{script(query("SELECT 1")), "N[No server connection available in postgres backend, client being queued] E[57014] Z[I]"}}))
	l.command("RESUME transaction")
	should(t, cl.hold(over))
}

// The limits on waiting end a wait when they are due. Other tests check what the client is told in each case.
func TestTimedWaitsEnd(t *testing.T) {
	const limit = 300 * time.Millisecond
	g := newGroup(t, front{lines: []string{"default_pool_size = 1"}})
	holder, waiter := mustLogin(t, g.transaction()), mustLogin(t, g.transaction())
	holder.does(t, "BEGIN")
	g.set(fmt.Sprintf("query_wait_timeout = %q", limit))
	began := time.Now()
	waiter.says(t, "E[53300] Z[I]", query("SELECT 1"))
	lasted(t, "a wait for a full pool", began, limit)
	holder.does(t, "ROLLBACK")

	g.set(fmt.Sprintf("idle_transaction_timeout = %q", limit))
	began = time.Now()
	holder.says(t, "1 2 D[1] s E[25P03] EOF", parse("", "VALUES (1), (2)"), bind("p", ""), execute("p", 1), flush)
	lasted(t, "a suspended portal", began, limit)

	must(t, g.node.Kill())
	g.elects(nil, "unhealthy failover")
	began = time.Now()
	g.noPrimary()
	lasted(t, "two waits for a primary", began, 2*limit)
}
