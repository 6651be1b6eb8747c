package logins

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// With auth_query a user or a database that does not exist is asked for the same as one that does. With auth_dbname the console's users are looked up too.
func TestLookupsTellNothing(t *testing.T) {
	t.Parallel()
	pgcluster.Need(t, "18") // for scram_iterations
	l := NewLab(t, "18", `auth_type = "md5"`, `auth_user = "`+pgcluster.Superuser+`"`, "scram_iterations = 77")
	a := newAccount(l, SCRAMUsers, "secret")
	l.SQL("SET scram_iterations = 55; ALTER ROLE " + a.name + " PASSWORD 'secret'")
	Same(t, "before any user was found", Challenge(t, l.Transaction(), "unknown"), "77")
	Same(t, "a user", Challenge(t, l.Transaction(), a.name), "55")
	l.Pooler.Edit(t, func(s string) string { return s + "\n[databases.\"*\"]\nshard = \"main\"\n" })
	reload(l)
	Same(t, "an unknown user", Challenge(t, l.Transaction(), "unknown"), "55")
	Same(t, "an unknown database", Challenge(t, l.Mode("unknown"), a.name), "55")
	Same(t, "a database of *", a.at(l.Mode(l.DB), a.password), a.name)

	l.Pooler.Edit(t, func(s string) string {
		return ReplaceLine(s, "auth_type", fmt.Sprintf("auth_dbname = \"session\"\nstats_users = [%q]", a.name))
	})
	reload(l)
	Await(t, "scram_iterations for a listed password", func() bool { return Challenge(t, l.Transaction(), AppUser) == "77" })
	c, err := Connect(t.Context(), l.Mode("fencepost"), a.name, a.password)
	Must(t, err, "the console")
	Should(t, c.Close(t.Context()))

	l.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, "auth_user", `auth_user = "`+AnyUser+`"`) })
	path, err := Program()
	Must(t, err)
	if out, _ := exec.Command(path, "check", "--connect", "-c", l.Pooler.File).CombinedOutput(); !strings.Contains(string(out), "permission denied for table pg_authid") {
		t.Errorf("check --connect with an auth_user that may not run auth_query:\n%s", out)
	}
}

// The client must not learn that its database is missing, but the operator must.
func TestLogNamesAMissingDatabase(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `auth_type = "scram-sha-256"`, `auth_user = "`+pgcluster.Superuser+`"`, `log_level = "info"`)
	existing := newAccount(l, SCRAMUsers, AppPassword).name
	isRefused := func(user, database, reason string) {
		t.Helper()
		Same(t, database, WhoAndWhere(t, l.Transaction(), user, database), "refused with 28P01")
		Await(t, reason, func() bool { return len(l.Pooler.Lines(time.Time{}, "login refused", database, reason)) > 0 })
	}
	l.Pooler.Edit(t, func(s string) string { return s + "\n[databases.\"*\"]\nshard = \"main\"\n" })
	reload(l)
	isRefused(existing, "not_on_the_server", "no such database")
	isRefused("nobody", l.DB, "no such user")

	l.Pooler.Edit(t, func(s string) string { return strings.Replace(s, `[databases."*"]`, "[databases.other]", 1) })
	l.Set(`auth_dbname = "session"`)
	isRefused(existing, "not_in_the_settings", "no such database")
}

// A login whose auth_query loses its connection, or hangs on a primary that is replaced, is answered by another server. The election has to come within
// the query's five seconds, so this is a timed test.
func TestTimedLookupsSurviveFailovers(t *testing.T) {
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions}, Lines: []string{`auth_type = "password"`, `auth_user = "` + AnyUser + `"`,
		`auth_query = "SELECT $1::text, 'secret' FROM pg_advisory_xact_lock_shared(1)"`}})
	g.Hold()
	for _, event := range []func(){
		func() { g.SQL("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'advisory'") },
		func() { g.Promote(g.Nodes[1]) },
	} {
		in := make(chan error, 1)
		go func() {
			_, err := whoIs(t.Context(), g.Transaction(), pgcluster.Superuser, "secret")
			in <- err
		}()
		g.Eventually(1, "wait_event = 'advisory'")
		event()
		Should(t, <-in)
	}
}
