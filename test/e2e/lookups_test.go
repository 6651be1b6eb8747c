package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
)

// challenge is what a user is asked for: "md5", or the iterations of SCRAM.
func challenge(t testing.TB, at place, user string) string {
	t.Helper()
	c, err := dial(at.addr)
	must(t, err)
	defer c.close()
	must(t, c.write(startupPacket(version30, "user", user, "database", at.database)))
	m, err := c.next()
	must(t, err)
	if m.Type == wire.MsgErrorResponse {
		return field(m.Body, wire.FieldCode)
	} else if m.Body[3] == byte(wire.AuthMD5) {
		return "md5"
	}
	must(t, c.send(&pgproto3.SASLInitialResponse{AuthMechanism: "SCRAM-SHA-256", Data: []byte("n,,n=,r=abc")}))
	m, err = c.next()
	must(t, err)
	_, iterations, _ := strings.Cut(string(m.Body), ",i=")
	return iterations
}

// With auth_query a user or a database that does not exist is asked for the same as one that does. With auth_dbname the console's users are looked up too.
func TestLookupsTellNothing(t *testing.T) {
	t.Parallel()
	pgcluster.Need(t, "18") // for scram_iterations
	l := newLab(t, "18", `auth_type = "md5"`, `auth_user = "`+pgcluster.Superuser+`"`, "scram_iterations = 77")
	a := l.account(scramUsers, "secret")
	l.sql("SET scram_iterations = 55; ALTER ROLE " + a.name + " PASSWORD 'secret'")
	same(t, "before any user was found", challenge(t, l.transaction(), "unknown"), "77")
	same(t, "a user", challenge(t, l.transaction(), a.name), "55")
	l.pooler.rewrite(t, func(s string) string { return s + "\n[databases.\"*\"]\nshard = \"main\"\n" })
	l.reload()
	same(t, "an unknown user", challenge(t, l.transaction(), "unknown"), "55")
	same(t, "an unknown database", challenge(t, l.mode("unknown"), a.name), "55")
	same(t, "a database of *", a.at(l.mode(l.db), a.password), a.name)

	l.pooler.rewrite(t, func(s string) string {
		return replaceLine(s, "auth_type", fmt.Sprintf("auth_dbname = \"session\"\nstats_users = [%q]", a.name))
	})
	l.reload()
	await(t, "scram_iterations for a listed password", func() bool { return challenge(t, l.transaction(), appUser) == "77" })
	c, err := connect(t.Context(), l.mode("fencepost"), a.name, a.password)
	must(t, err, "the console")
	should(t, c.Close(t.Context()))

	l.pooler.rewrite(t, func(s string) string { return replaceLine(s, "auth_user", `auth_user = "`+anyUser+`"`) })
	path, err := program()
	must(t, err)
	if out, _ := exec.Command(path, "check", "--connect", "-c", l.pooler.File).CombinedOutput(); !strings.Contains(string(out), "permission denied for table pg_authid") {
		t.Errorf("check --connect with an auth_user that may not run auth_query:\n%s", out)
	}
}

// The client must not learn that its database is missing, but the operator must.
func TestLogNamesAMissingDatabase(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", `auth_type = "scram-sha-256"`, `auth_user = "`+pgcluster.Superuser+`"`, `log_level = "info"`)
	existing := l.account(scramUsers, appPassword).name
	isRefused := func(user, database, reason string) {
		t.Helper()
		same(t, database, whoAndWhere(t, l.transaction(), user, database), "refused with 28P01")
		await(t, reason, func() bool { return len(l.pooler.Lines(time.Time{}, "login refused", database, reason)) > 0 })
	}
	l.pooler.rewrite(t, func(s string) string { return s + "\n[databases.\"*\"]\nshard = \"main\"\n" })
	l.reload()
	isRefused(existing, "not_on_the_server", "no such database")
	isRefused("nobody", l.db, "no such user")

	l.pooler.rewrite(t, func(s string) string { return strings.Replace(s, `[databases."*"]`, "[databases.other]", 1) })
	l.set(`auth_dbname = "session"`)
	isRefused(existing, "not_in_the_settings", "no such database")
}

// A login whose auth_query loses its connection, or hangs on a primary that is replaced, is answered by another server. The election has to come within
// the query's five seconds, so this is for a full run.
func TestLookupsSurviveFailovers(t *testing.T) {
	if !full {
		t.Skip("needs a machine that does nothing else: make test-quiet")
	}
	t.Parallel()
	g := newGroup(t, front{standbys: 1, lines: []string{`auth_type = "password"`, `auth_user = "` + anyUser + `"`,
		`auth_query = "SELECT $1::text, 'secret' FROM pg_advisory_xact_lock_shared(1)"`}})
	g.hold()
	for _, event := range []func(){
		func() { g.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'advisory'") },
		func() { g.promote(g.nodes[1]) },
	} {
		in := make(chan error, 1)
		go func() {
			_, err := whoIs(t.Context(), g.transaction(), pgcluster.Superuser, "secret")
			in <- err
		}()
		g.eventually(1, "wait_event = 'advisory'")
		event()
		should(t, <-in)
	}
}
