package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

const deferBegin = "defer_begin = true"

var (
	beginTurn    = says("BEGIN", "C[BEGIN] Z[T]")
	rollbackTurn = says("ROLLBACK", "C[ROLLBACK] Z[I]")
	insertTurn   = says("INSERT INTO w VALUES (1)", "C[INSERT 0 1] Z[T]")
)

// A client is answered as by the server itself, whatever follows its BEGIN.
func TestDeferredBeginIsAnsweredAsByTheServer(t *testing.T) {
	t.Parallel()
	type requests = [][]pgproto3.FrontendMessage
	q := func(sql string) []pgproto3.FrontendMessage { return script(query(sql)) }
	use := func(name string) []pgproto3.FrontendMessage {
		return script(bind("", name), describePortal(""), execute("", 0), sync_)
	}
	insert := "INSERT INTO w VALUES (1)"
	for _, version := range versions(t, "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, version, "default_pool_size = 1", deferBegin)
			l.sql("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
			direct, through, other := mustLogin(t, l.direct()), mustLogin(t, l.transaction()), mustLogin(t, l.transaction(), "application_name", "other")
			both := func(all ...[]pgproto3.FrontendMessage) {
				t.Helper()
				for _, request := range all {
					want, err := direct.exchange(1, request...)
					must(t, err)
					through.says(t, want, request...)
				}
			}
			both(q("SET work_mem = 77"), script(parse("b", "BEGIN"), parse("c", "END"), sync_))
			for i, begin := range (requests{q("BEGIN"), q("start transaction; -- x"), script(run("BEGIN WORK"), sync_), use("b")}) {
				for j, behind := range []requests{
					{q("COMMIT")}, {q("ABORT")}, {use("c")}, {script(run("ROLLBACK"), sync_), use("")}, {q("COMMIT AND CHAIN"), q(insert)},
					{q("BEGIN")}, {q(insert)}, {script(run(insert), sync_)}, {q("SELEC 1"), q(insert)}, {q("")}, {script(sync_), q(insert)},
					{q("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"), q("SHOW transaction_isolation")},
					{q("SAVEPOINT a"), q("SELECT 1/0"), q("ROLLBACK TO a"), q("SHOW work_mem")},
					{q("VACUUM w")}, {q("LOCK w IN ROW SHARE MODE")}, {use("")}, {script(execute("", 0), sync_)}, {script(describePortal(""), sync_)},
					{q(insert + strings.Repeat(" ", 40<<10))},
				} {
					both(begin)
					if (i+j)%2 == 0 { // the only connection is free, and comes back with other settings
						other.asks(t, "SHOW work_mem", "4MB")
					}
					both(append(behind, q("ROLLBACK"))...)
				}
			}
			same(t, "rows", l.value("SELECT count(*)::text FROM w"), "0")
		})
	}
}

// A first statement that gets no server fails the block. Nothing behind it commits by itself.
func TestDeferredBeginIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1", deferBegin)
	l.sql("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
	holder, c := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	must(t, holder.hold(conversation{beginTurn, insertTurn}))
	must(t, c.hold(conversation{beginTurn, says("COMMIT", "C[COMMIT] Z[I]"), beginTurn}))
	same(t, "holders", len(l.rows("SHOW HOLDERS")), 1)
	must(t, c.cancel(l.pooler.addr)) // it runs nothing
	failed := conversation{says("INSERT INTO w VALUES (2)", "E[25P02] Z[E]"), says("COMMIT", "C[ROLLBACK] Z[I]"), beginTurn}
	for _, request := range [][]pgproto3.FrontendMessage{script(query("INSERT INTO w VALUES (2)")), script(run("INSERT INTO w VALUES (2)"), sync_)} {
		must(t, c.send(request...))
		l.waiting(1)
		must(t, c.cancel(l.pooler.addr))
		must(t, c.expect("E[57014] Z[E]"))
		must(t, c.hold(failed))
	}
	l.pooler.rewrite(t, func(s string) string { return replaceLine(s, "defer_begin", `query_wait_timeout = "50ms"`) })
	l.command("RELOAD")
	got, err := c.exchange(2, query("INSERT INTO w VALUES (2)"), query("INSERT INTO w VALUES (2)"))
	if must(t, err); !strings.HasPrefix(got, "E[") || !strings.HasSuffix(got, "Z[E] E[25P02] Z[E]") {
		t.Errorf("a pipeline that has waited too long: %s", got)
	}
	must(t, c.hold(conversation{rollbackTurn}))
	must(t, holder.hold(conversation{rollbackTurn}))
	same(t, "rows", l.value("SELECT count(*)::text FROM w"), "0")
}

// PAUSE does not wait for such a block, a drain does.
func TestDeferredBeginPauseAndDrain(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", deferBegin)
	l.sql("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
	c, empty, idle := mustLogin(t, l.transaction()), mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	must(t, c.hold(conversation{beginTurn}))
	l.command("PAUSE")
	must(t, c.send(insertTurn.send...))
	l.waiting(1)
	l.command("RESUME")
	must(t, c.expect(insertTurn.want))
	must(t, c.hold(conversation{rollbackTurn, beginTurn}))
	must(t, empty.hold(conversation{beginTurn}))
	must(t, l.pooler.Signal(syscall.SIGTERM))
	must(t, idle.expect("E[57P01] EOF"))
	must(t, c.hold(conversation{insertTurn, says("COMMIT", "C[COMMIT] Z[I] E[57P01] EOF")}))
	must(t, empty.hold(conversation{says("COMMIT", "C[COMMIT] Z[I] E[57P01] EOF")}))
	await(t, "Fencepost ends", func() bool { return !l.pooler.Running() })
	same(t, "rows", l.value("SELECT count(*)::text FROM w"), "1")
}

// The limits are those of a transaction, as without the setting.
func TestDeferredBeginTimeLimits(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"idle_transaction_timeout", "transaction_timeout"} {
		l := newLab(t, "18", limit+` = "100ms"`, deferBegin)
		c := mustLogin(t, l.transaction())
		must(t, c.hold(conversation{beginTurn}))
		m, err := c.next()
		must(t, err)
		same(t, limit, note(m), map[string]string{"idle_transaction_timeout": "E[25P03]", "transaction_timeout": "E[25P04]"}[limit])
	}
}

// A loss that the BEGIN would have met by itself stays hidden where the first statement is known to have had no effect.
func TestDeferredBeginLosesItsServer(t *testing.T) {
	t.Parallel()
	l, s := snaredLab(t, "18")
	l.pooler.rewrite(t, func(s string) string { return strings.Replace(s, "[fencepost]\n", "[fencepost]\n"+deferBegin+"\n", 1) })
	l.command("RELOAD")
	read, lost := says("TABLE t", "T D[1] C[SELECT 1] Z[T]"), "E[57P01] Z[E]"
	for _, c := range []struct {
		database, at, reason string
		talk                 conversation
	}{
		{"transaction", "TABLE t", "", conversation{read, insertTurn}},
		{"transaction", "SET LOCAL", "", conversation{says("SET LOCAL work_mem = 77", "C[SET] Z[T]"), says("SHOW work_mem", "T D[77kB] C[SHOW] Z[T]")}},
		{"transaction", "INSERT", "in_transaction", conversation{says("INSERT INTO w VALUES (1)", lost), says("INSERT INTO w VALUES (1)", "E[25P02] Z[E]")}},
		{"transaction", "outside", "not_proved", conversation{says("TABLE outside", lost)}},
		{"transaction", "plain", "in_transaction", conversation{read, says("TABLE plain", lost)}},
		{"repeats", "TABLE t", "", conversation{read, insertTurn}},
		{"repeats", "plain", "", conversation{read, says("TABLE plain", read.want), insertTurn}},
	} {
		client, name := mustLogin(t, l.mode(c.database)), fmt.Sprint(c.database, " at ", c.at)
		s.set(c.at)
		must(t, client.hold(append(append(conversation{beginTurn}, c.talk...), rollbackTurn)), name)
		same(t, name+": snares left", len(s.set()), 0)
		same(t, name, l.lastFailover(), c.reason)
		client.close()
	}
	c := mustLogin(t, l.transaction())
	must(t, c.hold(conversation{beginTurn}))
	l.sql(terminateAll(l.db))
	l.eventually(0, "true")
	must(t, c.hold(conversation{insertTurn, rollbackTurn}))
	same(t, "rows", l.value("SELECT count(*)::text FROM w"), "0")
}
