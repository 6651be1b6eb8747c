package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
)

// Clients choose the kind of server by a startup option or by their database. Reads go on while a standby is left, and
// without a primary; writes wait for one as long as query_wait_timeout, and the error says why there is none.
func TestTargets(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2,
		sections: "[databases.reads]\nshard = \"main\"\ndbname = \"e2e\"\ntarget = \"standby\"\n"})
	ctx := t.Context()
	primary, one, two := g.nodes[0], g.nodes[1], g.nodes[2]

	g.writes(primary)
	g.reads("standby", one, two)
	g.reads("any", primary, one, two)
	g.by("a database with target = standby", one, two)(served(g.mode("reads"), false))
	g.by("a client that asks for more than its database", primary)(served(g.mode("reads"), true, "options", "-c fencepost.target=read-write"))
	g.driversPrefer(one, two)
	if _, err := served(g.transaction(), false, "options", "-c fencepost.target=primary"); err == nil || !strings.Contains(err.Error(), "E[22023]") {
		t.Errorf("a target that is none: %v", err)
	}
	if _, err := served(g.mode("reads"), true); err == nil || !strings.Contains(err.Error(), "25006") {
		t.Errorf("a write on a standby, as asked for: %v", err)
	}

	must(t, one.Kill())
	g.reads("standby", two)
	g.reads("prefer-standby", two)
	must(t, two.Kill())
	g.reads("prefer-standby", primary)
	g.reads("any", primary)
	c := mustLogin(t, g.mode("reads"))
	g.notes(two.Addr(), "reads=no", "note=its health check failed")
	g.withShortWait(func() {
		e, err := refused(c, "SELECT 1")
		if err != nil || field(e, wire.FieldCode) != "57P03" || !strings.Contains(field(e, wire.FieldMessage), `no standby of shard "main"`) || !strings.Contains(field(e, wire.FieldDetail), two.Addr()+": its health check failed") {
			t.Errorf("a read without a standby: %q, %v", e, err)
		}
	})

	must(t, two.Start(ctx))
	g.notes(two.Addr(), "reads=yes")
	g.by("the same session with a standby again", two)(c.where(false))
	g.withoutPrimary(primary, two)
}

// driversPrefer asks for prefer-standby as users do.
func (g *group) driversPrefer(standbys ...*pgcluster.Node) {
	g.t.Helper()
	const ask = "SELECT inet_server_port()::text || pg_is_in_recovery()::text"
	allowed := map[string]bool{}
	for _, n := range standbys {
		allowed[fmt.Sprintf("%dtrue", n.Port)] = true
	}
	at, options := g.transaction(), "-c fencepost.target=prefer-standby"
	run := func(driver, out string, err error) {
		if out = strings.TrimSpace(out); err != nil || !allowed[out] {
			g.t.Errorf("%s with options=%s: %s, %v; want one of %v", driver, options, out, err, allowed)
		}
	}
	t := g.t.(*testing.T)
	out, err := at.command(t, []string{"PGOPTIONS=" + options}, "psql", "-XAtc", ask)
	run("psql", out, err)
	python, err := pythonWithPsycopg()
	must(g.t, err)
	out, err = at.command(t, []string{"ASK=" + ask, "OPTIONS=" + options}, python, "-c",
		"import os, psycopg; print(psycopg.connect('', options=os.environ['OPTIONS']).execute(os.environ['ASK']).fetchone()[0])")
	run("psycopg", out, err)
	cfg, err := at.config()
	must(g.t, err)
	cfg.RuntimeParams["options"] = options
	conn, err := pgx.ConnectConfig(g.t.Context(), cfg)
	must(g.t, err)
	defer conn.Close(g.t.Context())
	err = conn.QueryRow(g.t.Context(), ask).Scan(&out)
	run("pgx", out, err)
}

// withoutPrimary kills the primary and promotes nobody.
func (g *group) withoutPrimary(primary, standby *pgcluster.Node) {
	g.t.Helper()
	stays := mustLogin(g.t, g.mode("reads"))
	if _, err := stays.where(false); err != nil {
		g.t.Fatal(err)
	}
	must(g.t, primary.Kill())
	g.elects(nil, "unhealthy failover")
	g.withShortWait(func() {
		began := time.Now()
		g.noPrimary(primary.Addr()+": ", standby.Addr()+": ", "in recovery", "no primary has been known since 2", "the shard is ")
		notBefore(g.t, "two writes were refused", began, 2*shortWaitLimit)
	})
	g.by("a session that reads, without a primary", standby)(stays.where(false))
	g.reads("standby", standby)
	g.reads("any", standby)

	g.pooler.rewrite(g.t, func(text string) string {
		text = replaceLine(text, "query_wait_timeout", `query_wait_timeout = "1h"`)
		return strings.Replace(text, "[shards.main]\n", "[shards.main]\nfailover_policy = \"refuse\"\n", 1)
	})
	g.command("RELOAD")
	g.noPrimary() // without waiting for that hour
	g.reads("prefer-standby", standby)
	g.promote(standby)
	g.elects(standby, "healthy")
	g.writes(standby)
}
