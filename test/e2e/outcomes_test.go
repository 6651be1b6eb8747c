package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// waitsAtCommit makes each commit of a row of said wait for lab.hold, and finish even if it is cancelled meanwhile.
var waitsAtCommit = []string{
	`CREATE FUNCTION waits() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
		LOOP BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; EXCEPTION WHEN query_canceled THEN END; END LOOP; END$$`,
	"CREATE CONSTRAINT TRIGGER waits AFTER INSERT ON said INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION waits()",
}

// Whoever ends a session, and why: its client hears 08007 if what it has sent may commit, and the end's own code if it cannot.
func TestEndsSayWhatMayHaveCommitted(t *testing.T) {
	t.Parallel()
	insert, wait := "INSERT INTO said VALUES (1)", "SELECT pg_advisory_xact_lock_shared(1)"
	block := conversation{says("BEGIN", "C[BEGIN] Z[T]"), says(insert, "C[INSERT 0 1] Z[T]")}
	requests := []struct {
		before  conversation
		send    []pgproto3.FrontendMessage
		commits bool
	}{
		{nil, script(query(insert)), true},
		{nil, script(run(insert), sync_), true},
		{block, script(query("COMMIT")), true},
		{block, script(run("COMMIT"), sync_), true},
		{block, script(query(wait), query("COMMIT")), true},
		{block, script(query(wait)), false},
		{nil, script(query("BEGIN; " + insert + "; " + wait)), false},
	}
	each := func(p string) func(*lab, []*raw) {
		return func(l *lab, clients []*raw) {
			for _, c := range clients {
				must(l.t, c.write([]byte(p)))
			}
		}
	}
	for _, end := range []struct {
		name, code string
		do         func(*lab, []*raw)
	}{
		{"KILL", "57P01", func(l *lab, _ []*raw) { l.command("KILL") }},
		{"KILL_CLIENT", "57P01", func(l *lab, _ []*raw) {
			for _, r := range l.rows("SHOW CLIENTS") {
				if r["user"] == anyUser {
					l.command("KILL_CLIENT " + r["id"])
				}
			}
		}},
		{"shutdown", "57P01", func(l *lab, _ []*raw) { must(l.t, l.pooler.Signal(syscall.SIGQUIT)) }},
		{"a broken message", "08P01", each("?\x00\x00\x00\x04")},
		{"max_packet_size", "08P01", each("Q\x00\x10\x00\x00")},
	} {
		t.Run(end.name, func(t *testing.T) {
			t.Parallel()
			l := newSaidLab(t, "max_packet_size = 10000")
			l.sql(waitsAtCommit...)
			release := l.hold()
			var clients []*raw
			for _, at := range []place{l.transaction(), l.session()} {
				for _, r := range requests {
					c := mustLogin(t, at)
					must(t, c.hold(r.before))
					must(t, c.send(r.send...))
					clients = append(clients, c)
				}
			}
			l.eventually(len(clients), "wait_event = 'advisory'")
			end.do(l, clients)
			for i, c := range clients {
				want := "E[" + end.code + "] EOF"
				if requests[i%len(requests)].commits {
					want = "E[08007] EOF"
				}
				if got, err := c.answers(-1); err != nil || !strings.HasSuffix(got, want) {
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
	l := newLab(t, "18")
	// The limits count from each request. With the server connections open beforehand, no request has waited for a login.
	l.whole(l.transaction(), 5)
	l.whole(l.session(), 5)
	portal := script(parse("", "VALUES (1), (2), (3)"), bind("p", ""), execute("p", 1), flush)
	states := []conversation{
		{{portal, "1 2 D[1] s"}},
		{says("BEGIN", "C[BEGIN] Z[T]"), {portal, "1 2 D[1] s"}},
		{{script(parse("s", "SELECT 1"), flush), "1"}},
		{{script(parse("", "SELEC")), "E[42601]"}},
		{{script(parse("", "SELECT 1")), ""}}, // the server keeps this answer back
	}
	var clients []*raw
	var began []time.Time
	for _, state := range states {
		for _, at := range []place{l.transaction(), l.session()} {
			c := mustLogin(t, at)
			clients = append(clients, c)
			began = append(began, time.Now())
			must(t, c.hold(state))
		}
	}
	await(t, "every client has a server connection", func() bool { return l.serversInState("active") == len(clients) })
	l.set(`query_timeout = "1s"`, `idle_transaction_timeout = "8s"`)
	l.each(len(clients), func(i int) error {
		got, err := clients[i].answers(-1)
		check(t, "the end", strings.TrimPrefix(got, "1 "), err, "E[25P03] EOF")
		notBefore(t, "the session", began[i], 8*time.Second)
		return nil
	})
}

// A read that waits for a lock comes back once at most after pg_terminate_backend.
func TestTerminatedReadComesBackOnce(t *testing.T) {
	t.Parallel()
	l := newSaidLab(t)
	locker := mustLogin(t, l.direct())
	locker.says(t, "C[BEGIN] C[LOCK TABLE] Z[T]", query("BEGIN; LOCK said"))
	for _, read := range [][]pgproto3.FrontendMessage{script(query("TABLE said")), script(run("TABLE said"), sync_)} {
		c := mustLogin(t, l.transaction())
		must(t, c.send(read...))
		last := "0"
		for range 2 {
			waits := "wait_event = 'relation' AND pid <> " + last
			l.eventually(1, waits)
			last = l.value("SELECT pid::text FROM pg_stat_activity WHERE datname = current_database() AND " + waits)
			l.sql("SELECT pg_terminate_backend(" + last + ")")
		}
		must(t, c.expect("E[08007] Z[I]"))
		same(t, "the reason", l.rows("SHOW FAILOVERS")[0]["reason"], "lost_again")
		l.eventually(0, "wait_event = 'relation'")
	}
}
