package operations

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// The first finding names the cause of an everyday incident, and a safe step. The incidents take turns on one cluster, each with a
// Fencepost of its own.
func TestFirstScreenOfEverydayIncidents(t *testing.T) {
	t.Parallel()
	servers := StartGroup(t, Front{Standbys: 1, Lines: []string{"event_loops = 2", "default_pool_size = 20", `server_connect_timeout = "2m"`}})
	for _, incident := range []struct {
		name  string
		stage func(*testing.T, *Group)
	}{
		{"max_client_conn", tooManyClients},
		{"changed password", changedPassword},
		{"read-only primary", readOnlyPrimary},
		{"synchronous standby", synchronousStandbyIsDown},
		{"full disk", fullDisk},
		{"broken statement", brokenStatement},
		{"idle timeout", serverEndsIdleTransactions},
		{"terminated sessions", administratorEndsSessions},
		{"impatient clients", impatientClients},
		{"slow logins", slowLogins},
		{"pg_hba.conf", promotedServerRefusesFencepost}, // It comes last, because it kills the primary.
	} {
		t.Run(incident.name, func(t *testing.T) {
			g := *servers
			g.Lab = &Lab{T: t, Node: servers.Node, DB: servers.DB, Pooler: StartPooler(t, servers.Settings)}
			g.Elects(g.Node, "healthy")
			incident.stage(t, &g)
		})
	}
}

// firstFinding waits until the page and explain begin with a headline, and checks what else the first finding says.
func firstFinding(t *testing.T, g *Group, headline string, parts ...string) {
	t.Helper()
	page := LeadsWith(t, g.Pooler.Fencepost, headline)
	finding, _, _ := strings.Cut(page, "\n\n")
	Mentions(t, "the first finding", finding, parts...)
	Await(t, "explain begins with it", func() bool { return strings.HasPrefix(g.Rows("SHOW EXPLANATIONS")[0]["text"], headline) })
	for _, wrong := range []string{"promote a standby", "Raise pool_size", "is working"} {
		if strings.Contains(page, wrong) {
			t.Errorf("the page says %q:\n%s", wrong, page)
		}
	}
}

// configure changes a setting of the primary until the test ends.
func configure(t *testing.T, g *Group, name, value, usual string) {
	t.Helper()
	primary := g.Node
	Must(t, primary.Configure(map[string]string{name: value}))
	t.Cleanup(func() { Should(t, primary.Configure(map[string]string{name: usual})) })
}

// keepRefused tries logins until the page begins with a headline, since that lasts only while clients are refused.
func keepRefused(t *testing.T, g *Group, headline string, params ...string) {
	t.Helper()
	Await(t, "the status begins with "+headline, func() bool {
		if c, err := g.Transaction().Login(params...); err == nil {
			t.Cleanup(func() { c.Socket.Close() })
		}
		page, _ := g.Pooler.Get(t.Context(), "/")
		return strings.HasPrefix(page, headline)
	})
}

func tooManyClients(t *testing.T, g *Group) {
	g.Set("max_client_conn = 2")
	const headline = `Clients of database "transaction" (user "` + AnyUser + `") get an error: no more connections allowed (max_client_conn)`
	keepRefused(t, g, headline)
	firstFinding(t, g, headline, "53300", "max_client_conn is 2", "1. Raise max_client_conn")
}

func changedPassword(t *testing.T, g *Group) {
	g.SQL("ALTER ROLE " + AppUser + " PASSWORD 'changed'")
	defer g.SQL("ALTER ROLE " + AppUser + " PASSWORD $$" + AppPassword + "$$")
	const headline = `Clients of database "transaction" (user "` + AppUser + `") get an error: password authentication failed for user "` + AppUser + `"`
	keepRefused(t, g, headline, "user", AppUser)
	firstFinding(t, g, headline, "28P01", "1. The server refuses the password that Fencepost has")
}

func fullDisk(t *testing.T, g *Group) {
	c := MustLogin(t, g.Transaction())
	c.Says(t, "E[42P01] Z[I]", Query("TABLE missing"))
	c.Says(t, "E[53100] Z[I]", Query("DO $$ BEGIN RAISE 'No space left on device' USING ERRCODE = 'disk_full'; END $$"))
	firstFinding(t, g, `Clients of database "transaction" (user "`+AnyUser+`") get an error: No space left on device`, "53100", "1. Free or add disk space")
}

func brokenStatement(t *testing.T, g *Group) {
	c := MustLogin(t, g.Transaction())
	const fails, works = "SELECT 'secret'::int", "SELECT '1'::int"
	for range 3 {
		for range 9 {
			c.Says(t, "E[22P02] Z[I]", Query(fails))
		}
		c.Does(t, works)
	}
	if page, _ := g.Pooler.Get(t.Context(), "/"); strings.Contains(page, "keeps failing") {
		t.Errorf("a statement that sometimes works is reported:\n%s", page)
	}
	for range 12 {
		c.Says(t, "E[22P02] Z[I]", Query(fails))
	}
	firstFinding(t, g, `Clients of database "transaction" (user "`+AnyUser+`") get an error: a statement keeps failing`,
		"(an invalid value)", "on the primary "+g.Node.Addr(), "22P02 39 times", `invalid input syntax for type integer: "..." (in: select ?::int)`)
}

func serverEndsIdleTransactions(t *testing.T, g *Group) {
	for range 3 {
		c := MustLogin(t, g.Transaction(), "application_name", "cart")
		c.Does(t, "BEGIN", "SET LOCAL idle_in_transaction_session_timeout = 100")
	}
	firstFinding(t, g, `Clients of database "transaction" (user "`+AnyUser+`") get an error: the server ends their sessions`,
		"idle_in_transaction_session_timeout", `application name "cart"`, "1. Have the application commit")
}

func administratorEndsSessions(t *testing.T, g *Group) {
	for range 3 {
		c := MustLogin(t, g.Transaction(), "application_name", "cart")
		c.Does(t, "BEGIN", "SELECT 1")
		Must(t, c.Send(Query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = pg_backend_pid()")))
	}
	firstFinding(t, g, `Clients of database "transaction" (user "`+AnyUser+`") get an error: `,
		"ended by an administrator", `application name "cart"`, "pg_terminate_backend()")
}

// Each client leaves after a wait that is too short to be reported by itself, and nobody waits in between.
func impatientClients(t *testing.T, g *Group) {
	g.Set("default_pool_size = 1")
	var clients []*Raw
	for range 10 { // Each event loop needs five.
		clients = append(clients, MustLogin(t, g.Transaction()))
	}
	MustLogin(t, g.Transaction()).Does(t, "BEGIN", "SELECT 1")
	for _, c := range clients {
		Must(t, c.Send(Query("SELECT 1")))
	}
	Await(t, "all have waited for a moment", func() bool {
		waiters := g.Rows("SHOW WAITERS")
		return len(waiters) == len(clients) && len(waiters[len(waiters)-1]["wait_ms"]) >= len("100")
	})
	for _, c := range clients {
		c.Reset()
	}
	Await(t, "they have left", func() bool { return len(g.Rows("SHOW WAITERS")) == 0 })
	firstFinding(t, g, "Clients of database transaction wait: the pool is held by clients that are idle in transaction", "Clients cancel their requests or disconnect")
}

func readOnlyPrimary(t *testing.T, g *Group) {
	configure(t, g, "default_transaction_read_only", "on", "off")
	firstFinding(t, g, "Shard main takes no writes, because its primary "+g.Node.Addr()+" is set to read-only",
		"default_transaction_read_only", "1. Find out who set it", "Promote nothing")
}

func synchronousStandbyIsDown(t *testing.T, g *Group) {
	standby := g.Nodes[1]
	Must(t, standby.Stop(t.Context(), pgcluster.Fast))
	defer func() { Should(t, standby.Start(t.Context())) }()
	configure(t, g, "synchronous_standby_names", "*", "")
	// A commit waits only once the checkpointer has read the setting, so the client commits until one does.
	c := MustLogin(t, g.Transaction())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			if _, err := c.Where(true); err != nil {
				return
			}
		}
	}()
	defer func() {
		c.Socket.Close()
		<-stopped
	}()
	firstFinding(t, g, "Commits in database transaction wait for a synchronous standby",
		"1 statement waits on "+g.Node.Addr(), "1. Bring the synchronous standby back", "Do not cancel")
}

func slowLogins(t *testing.T, g *Group) {
	holders := []*Raw{MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())}
	for _, c := range holders {
		c.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
	}
	configure(t, g, "pre_auth_delay", "60", "0")
	Await(t, "the server delays logins", func() bool {
		delay, err := holders[0].Query("SHOW pre_auth_delay")
		Must(t, err)
		return delay != "0"
	})
	for range 6 {
		Must(t, MustLogin(t, g.Transaction()).Send(Query("BEGIN")))
	}
	firstFinding(t, g, "Clients of database transaction wait because logins to the server are slow", "of 20 connections open", "A bigger pool does not help")
}

func promotedServerRefusesFencepost(t *testing.T, g *Group) {
	heir := g.Nodes[1]
	Must(t, os.WriteFile(filepath.Join(heir.DataDir, "pg_hba.conf"), []byte("local all all trust\n"), 0o600))
	Must(t, heir.Restart(t.Context()))
	Must(t, g.Node.Kill())
	g.Promote(heir)
	firstFinding(t, g, "Shard main has no primary, and "+heir.Addr()+` refuses Fencepost's login: no pg_hba.conf entry for host "127.0.0.1", user "`,
		"Add a line for Fencepost's address to that server's pg_hba.conf", "Promote nothing")
}
