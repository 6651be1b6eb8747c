package dropin

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

const readWrite = " target_session_attrs=read-write"

// serversOf returns the pairs of a line for a group's servers. The standby comes first, so a pooler that ignores roles writes to it.
func serversOf(g *Group) string {
	return fmt.Sprintf("host=127.0.0.1,127.0.0.1 port=%d,%d dbname=$DB", g.Nodes[1].Port, g.Nodes[0].Port)
}

// withDatabases returns PlainINI with more settings, and with other lines for its databases.
func withDatabases(lines, more string) string {
	_, settings, _ := strings.Cut(PlainINI, "[pgbouncer]\n")
	return "[databases]\n" + lines + "\n[pgbouncer]\n" + settings + "log_connections = 0\nlog_disconnections = 0\n" + more + "\n"
}

// startWriters starts two clients that log in as AppUser, and write to the database app until the test ends.
func startWriters(t *testing.T, b *Bouncer, name string) *writer.Group {
	url := fmt.Sprintf("host=127.0.0.1 port=%d dbname=app user=%s password='%s' sslmode=disable",
		b.Port(), AppUser, strings.ReplaceAll(AppPassword, "'", `\'`))
	writers := &writer.Group{}
	t.Cleanup(writers.End)
	for i := range 2 {
		writers.Start(writer.Client{Name: fmt.Sprint(name, i), Connect: writer.To(url), Transaction: writer.Insert,
			Pause: writer.Every(20 * time.Millisecond), Limit: Patience})
	}
	return writers
}

// checkFailover waits until all writers have reached the new primary. Each may have lost only the request that was under way.
func checkFailover(t *testing.T, name string, writers *writer.Group, next *pgcluster.Node) {
	t.Helper()
	Should(t, writers.Await(t.Context(), next.Port, time.Time{}), name)
	writers.End()
	hasFailed := map[string]bool{}
	for _, f := range writers.Failures() {
		if hasFailed[f.Who] || f.Code != "08007" && f.Code != "57P01" {
			t.Errorf("%s: errors %v, among them %s %s", name, writers.Codes(), f.Code, f.Text)
			return
		}
		hasFailed[f.Who] = true
	}
}

// One failover happens behind several poolers, each with another kind of login.
func TestINIFollowsAFailover(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	g.SQL("CREATE ROLE watcher LOGIN PASSWORD 'watches' IN ROLE "+SCRAMUsers, "CREATE ROLE owner LOGIN PASSWORD 'owns' IN ROLE "+SCRAMUsers,
		"CREATE ROLE asker SUPERUSER LOGIN PASSWORD 'asks' IN ROLE "+SCRAMUsers)
	Must(t, g.Cluster.CatchUp(t.Context()))
	verifier := fmt.Sprintf("%q %q\n", AppUser, g.Value("SELECT rolpassword FROM pg_authid WHERE rolname = '"+AppUser+"'"))

	writersByLogin := map[string]*writer.Group{}
	for name, c := range map[string]struct{ pairs, more, users, warning string }{
		"verifiers":       {more: "monitor_user = watcher\nmonitor_password = watches", users: verifier},
		"verifiers alone": {users: verifier, warning: "Add monitor_user, and monitor_password"},
		"auth_query":      {more: "auth_user = asker\nstats_users = asker", users: `"asker" "asks"`},
		"forced user":     {pairs: " user=owner password=owns", users: verifier},
	} {
		b := LayBouncer(t, g.Lab, withDatabases("app = "+serversOf(g)+readWrite+c.pairs, "auth_type = scram-sha-256\nadmin_users =\n"+c.more))
		b.File("users", c.users)
		out, err := exec.Command(b.Program, "check", "--connect", "--strict", b.Dir+"/pgbouncer.ini").CombinedOutput()
		if (err == nil) != (c.warning == "") || !strings.Contains(string(out), c.warning) {
			t.Errorf("check with %s: %v\n%s", name, err, out)
		}
		b.Start(nil)
		b.Logs(c.warning)
		writersByLogin[name] = startWriters(t, b, name)
		Must(t, writersByLogin[name].Await(t.Context(), old.Port, time.Time{}), name)
	}

	Must(t, old.Kill())
	g.Promote(next)
	for name, writers := range writersByLogin {
		checkFailover(t, name, writers, next)
	}
}

// After a switchover, the name still leads to the old primary, which is a standby. Clients wait until the name moves.
func TestININameMovesLate(t *testing.T) {
	t.Parallel()
	zone := NewZone(t)
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	zone.Lead("db.test", old)
	b := LayBouncer(t, g.Lab, withDatabases("app = host=db.test port="+zone.Port+" dbname=$DB"+readWrite, ""))
	b.Zone = zone
	b.Start(nil)
	writers := startWriters(t, b, "client")
	Must(t, writers.Await(t.Context(), old.Port, time.Time{}))

	Must(t, old.Stop(t.Context(), pgcluster.Fast))
	g.Promote(next)
	Must(t, old.Follow(t.Context(), next))
	Must(t, old.Start(t.Context()))
	Await(t, "the old primary answers as a standby", func() bool {
		return strings.Contains(fmt.Sprint(showRows(t, b, "SHOW REPLICATION")), "role:standby") || writers.Codes()["25006"] > 0
	})
	Same(t, "no write reaches the standby", poll.Stays(time.Second, func() bool { return writers.Codes()["25006"] == 0 }), true)
	zone.Lead("db.test", next)
	checkFailover(t, "a moving name", writers, next)
}

// With on_promotion, writes wait while two servers take them. With state_file, a restart does not go back to the old one.
func TestINIHoldsAndRemembersAPromotion(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	b := LayBouncer(t, g.Lab, withDatabases("app = "+serversOf(g)+readWrite, "on_promotion = hold\nstate_file = state"))
	process := b.Start(nil)
	servedBy(t, "a write", old)(Served(b.Place, true))

	shard := func(column string) string { return fmt.Sprint(showRows(t, b, "SHOW SHARDS")[0][column]) }
	Promoted(t, next)
	Await(t, "the promotion is held", func() bool { return strings.Contains(shard("hint"), "ACCEPT "+shard("name")) })
	order(b, "ACCEPT "+shard("name"))
	servedBy(t, "a write after ACCEPT", next)(Served(b.Place, true))

	Must(t, process.Process.Signal(syscall.SIGINT))
	Must(t, process.Wait())
	Must(t, next.Kill())
	b.Start(nil)
	Await(t, "the old primary is refused", func() bool { return strings.Contains(shard("hint"), "FORGET") })
	Same(t, "the elected host", shard("elected"), "<nil>")
	Same(t, "SHOW DATABASES without a primary", showRows(t, b, "SHOW DATABASES")[0]["host"], "127.0.0.1,127.0.0.1")
}

// A line for readers that lists only the standbys raises no alarm, and leaves a standby that is promoted.
func TestINIWithALineOfStandbys(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 2})
	old, next, other := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	all := fmt.Sprintf("app = host=127.0.0.1,127.0.0.1,127.0.0.1 port=%d,%d,%d dbname=$DB"+readWrite, old.Port, next.Port, other.Port)
	readers := fmt.Sprintf("other = host=127.0.0.1,127.0.0.1 port=%d,%d dbname=$DB target_session_attrs=standby", next.Port, other.Port)
	check := func(b *Bouncer) string {
		out, err := exec.Command(b.Program, "check", "--connect", b.Dir+"/pgbouncer.ini").CombinedOutput()
		Must(t, err, string(out))
		return string(out)
	}
	Mentions(t, "check of the line alone", check(LayBouncer(t, g.Lab, withDatabases(readers, ""))), "all hosts are standbys")

	b := LayBouncer(t, g.Lab, withDatabases(all+"\n"+readers, "state_file = state"))
	Mentions(t, "check", check(b), "advice: other: lacks "+old.Addr())
	b.Start(nil)
	var shard any
	Await(t, "the readers' hosts are listed as replicas", func() bool {
		for _, row := range showRows(t, b, "SHOW REPLICATION") {
			if row["configured_role"] == "replica" {
				shard = row["shard"]
			}
		}
		return shard != nil
	})
	hasNoAlarm := func() bool {
		out, err := exec.Command(b.Program, "explain", fmt.Sprint(shard), b.Dir+"/pgbouncer.ini").CombinedOutput()
		Must(t, err, string(out))
		return strings.Contains(string(out), "- Nothing.")
	}
	Await(t, "the readers' shard is healthy", hasNoAlarm)

	Must(t, old.Kill())
	g.Promote(next)
	servedBy(t, "a write", next)(Served(b.Place, true))
	Await(t, "the readers' shard has seen the promotion", func() bool {
		return strings.Contains(fmt.Sprint(showRows(t, b, "SHOW REPLICATION")), "role:writable")
	})
	servedBy(t, "a read", other)(Served(b.Place, false, "database", "other"))
	Await(t, "the readers' shard is healthy after the promotion", hasNoAlarm)
}

// showRows returns the rows of a console command.
func showRows(t *testing.T, b *Bouncer, command string) []map[string]any {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), "postgres://ops@"+b.Place.Addr+"/pgbouncer?default_query_exec_mode=simple_protocol")
	Must(t, err)
	defer conn.Close(t.Context())
	rows, err := conn.Query(t.Context(), command)
	Must(t, err)
	all, err := pgx.CollectRows(rows, pgx.RowToMap)
	Must(t, err)
	return all
}

// A reload that adds the key interrupts no transaction, one that removes it disconnects no client, and PgBouncer's commands work in between.
func TestReloadAddsAndRemovesTheKey(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	primary, standby := g.Nodes[0], g.Nodes[1]
	without := withDatabases("app = $PG", "")
	b := LayBouncer(t, g.Lab, without)
	b.Start(nil)
	client := b.Client()
	reload := func(ini string) {
		t.Helper()
		client.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
		servedBy(t, "a write before the reload", primary)(client.Where(true))
		b.File("pgbouncer.ini", ini)
		order(b, "RELOAD")
		servedBy(t, "a write in the open transaction", primary)(client.Where(true))
		client.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
		servedBy(t, "a write after the reload", primary)(client.Where(true))
	}

	reload(withDatabases("app = "+serversOf(g)+readWrite+"\nother = "+serversOf(g)+" target_session_attrs=standby", ""))
	servedBy(t, "a read", standby)(Served(b.Place, false, "database", "other"))
	databases := showRows(t, b, "SHOW DATABASES")
	Same(t, "the server of app", fmt.Sprint(databases[0]["host"], ":", databases[0]["port"]), primary.Addr())
	Same(t, "the hosts of other", databases[1]["host"], "127.0.0.1,127.0.0.1")
	for _, commands := range []string{"PAUSE app; RESUME app", "DISABLE app; ENABLE app", "RECONNECT app; WAIT_CLOSE app", "KILL other; RESUME other"} {
		for command := range strings.SplitSeq(commands, "; ") {
			order(b, command)
		}
		servedBy(t, "a write after "+commands, primary)(client.Where(true))
	}

	reload(withDatabases("app = "+serversOf(g)+readWrite, "state_file = state"))
	const isMonitored = "SELECT (count(*) > 0)::text FROM pg_stat_activity WHERE application_name = 'fencepost monitor'"
	Same(t, "the primary is monitored", g.Value(isMonitored), "true")
	b.File("pgbouncer.ini", without)
	order(b, "RELOAD")
	servedBy(t, "a write without the key", primary)(client.Where(true))
	Await(t, "the monitor has left", func() bool { return g.Value(isMonitored) == "false" })
}

// servedBy returns a check for the result of Served or Where.
func servedBy(t *testing.T, what string, want *pgcluster.Node) func(port string, err error) {
	return func(port string, err error) {
		t.Helper()
		Check(t, what, port, err, fmt.Sprint(want.Port))
	}
}
