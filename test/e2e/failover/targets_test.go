package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// Clients choose the kind of server by a startup option or by their database. Reads go on while a standby is left, and
// without a primary; writes wait for one as long as query_wait_timeout, and the error says why there is none.
func TestTargets(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2,
		Sections: "[databases.reads]\nshard = \"main\"\ndbname = \"e2e\"\ntarget = \"standby\"\n"})
	ctx := t.Context()
	primary, one, two := g.Nodes[0], g.Nodes[1], g.Nodes[2]

	g.Writes(primary)
	g.Reads("standby", one, two)
	g.Reads("any", primary, one, two)
	g.By("a database with target = standby", one, two)(Served(g.Mode("reads"), false))
	g.By("a client that asks for more than its database", primary)(Served(g.Mode("reads"), true, "options", "-c fencepost.target=read-write"))
	driversPrefer(g, one, two)
	if _, err := Served(g.Transaction(), false, "options", "-c fencepost.target=primary"); err == nil || !strings.Contains(err.Error(), "E[22023]") {
		t.Errorf("a target that is none: %v", err)
	}
	if _, err := Served(g.Mode("reads"), true); err == nil || !strings.Contains(err.Error(), "25006") {
		t.Errorf("a write on a standby, as asked for: %v", err)
	}

	Must(t, one.Kill())
	g.Reads("standby", two)
	g.Reads("prefer-standby", two)
	Must(t, two.Kill())
	g.Reads("prefer-standby", primary)
	g.Reads("any", primary)
	c := MustLogin(t, g.Mode("reads"))
	g.Notes(two.Addr(), "reads=no", "note=its health check failed")
	withShortWait(g, func() {
		e, err := Refused(c, "SELECT 1")
		if err != nil || Field(e, wire.FieldCode) != "57P03" || !strings.Contains(Field(e, wire.FieldMessage), `no standby of shard "main"`) || !strings.Contains(Field(e, wire.FieldDetail), two.Addr()+": its health check failed") {
			t.Errorf("a read without a standby: %q, %v", e, err)
		}
	})

	Must(t, two.Start(ctx))
	g.Notes(two.Addr(), "reads=yes")
	g.By("the same session with a standby again", two)(c.Where(false))
	withoutPrimary(g, primary, two)
}

// driversPrefer asks for prefer-standby as users do.
func driversPrefer(g *Group, standbys ...*pgcluster.Node) {
	g.T.Helper()
	const ask = "SELECT inet_server_port()::text || pg_is_in_recovery()::text"
	allowed := map[string]bool{}
	for _, n := range standbys {
		allowed[fmt.Sprintf("%dtrue", n.Port)] = true
	}
	at, options := g.Transaction(), "-c fencepost.target=prefer-standby"
	run := func(driver, out string, err error) {
		if out = strings.TrimSpace(out); err != nil || !allowed[out] {
			g.T.Errorf("%s with options=%s: %s, %v; want one of %v", driver, options, out, err, allowed)
		}
	}
	t := g.T.(*testing.T)
	out, err := at.Command(t, []string{"PGOPTIONS=" + options}, "psql", "-XAtc", ask)
	run("psql", out, err)
	python, err := PythonWithPsycopg()
	Must(g.T, err)
	out, err = at.Command(t, []string{"ASK=" + ask, "OPTIONS=" + options}, python, "-c",
		"import os, psycopg; print(psycopg.connect('', options=os.environ['OPTIONS']).execute(os.environ['ASK']).fetchone()[0])")
	run("psycopg", out, err)
	cfg, err := at.Config()
	Must(g.T, err)
	cfg.RuntimeParams["options"] = options
	conn, err := pgx.ConnectConfig(g.T.Context(), cfg)
	Must(g.T, err)
	defer conn.Close(g.T.Context())
	err = conn.QueryRow(g.T.Context(), ask).Scan(&out)
	run("pgx", out, err)
}

// withoutPrimary kills the primary and promotes nobody.
func withoutPrimary(g *Group, primary, standby *pgcluster.Node) {
	g.T.Helper()
	stays := MustLogin(g.T, g.Mode("reads"))
	if _, err := stays.Where(false); err != nil {
		g.T.Fatal(err)
	}
	Must(g.T, primary.Kill())
	g.Elects(nil, "unhealthy failover")
	withShortWait(g, func() {
		began := time.Now()
		g.NoPrimary(primary.Addr()+": ", standby.Addr()+": ", "in recovery", "no primary has been known since 2", "the shard is ")
		NotBefore(g.T, "two writes were refused", began, 2*ShortWaitLimit)
	})
	g.By("a session that reads, without a primary", standby)(stays.Where(false))
	g.Reads("standby", standby)
	g.Reads("any", standby)

	g.Pooler.Edit(g.T, func(text string) string {
		text = ReplaceLine(text, "query_wait_timeout", `query_wait_timeout = "1h"`)
		return strings.Replace(text, "[shards.main]\n", "[shards.main]\nfailover_policy = \"refuse\"\n", 1)
	})
	g.Command("RELOAD")
	g.NoPrimary() // without waiting for that hour
	g.Reads("prefer-standby", standby)
	g.Promote(standby)
	g.Elects(standby, "healthy")
	g.Writes(standby)
}
