package failover

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// A standby is promoted while Fencepost does not run. Afterwards the old primary answers at once, and the new one only after some seconds.
func TestSlowNewPrimaryLosesNoRow(t *testing.T) {
	t.Parallel()
	for _, absence := range []string{"restart", "freeze"} {
		t.Run(absence, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			g := StartGroup(t, Front{Standbys: 1})
			old, next := g.Nodes[0], g.Nodes[1]
			link := StartRelay(t, next.Addr())
			var poolers []*Pooler
			for _, way := range WaysIn {
				poolers = append(poolers, way.Start(t, old.Addr(), link.Addr()))
			}
			poolers = append(poolers, startWithOnlyVerifiers(t, g, old.Addr(), link.Addr()))
			for _, p := range poolers {
				w := p.StartWriter(t)
				Must(t, w.Await(ctx, old.Port, time.Time{}), p.Name)
				w.End()
				if absence == "freeze" {
					Freeze(t, p)
				} else {
					Must(t, p.Stop())
				}
			}
			leftAt := time.Now()
			Must(t, g.Cluster.CatchUp(ctx))
			Promoted(t, next)
			Must(t, link.Cut())

			if absence == "freeze" {
				poll.At(leftAt.Add(3500*time.Millisecond), nil) // longer than evidence_ttl
			}
			Must(t, Together(len(poolers), func(i int) error {
				if absence == "freeze" {
					return poolers[i].Signal(syscall.SIGCONT)
				}
				return poolers[i].Start(ctx)
			}))
			returnedAt := time.Now()
			var writers []*writer.Group
			for _, p := range poolers {
				p.Name += " again"
				writers = append(writers, p.StartWriter(t))
			}
			poll.At(returnedAt.Add(2500*time.Millisecond), nil)
			link.Heal()

			Must(t, old.Stop(ctx, pgcluster.Fast))
			for i, w := range writers {
				Should(t, w.Await(ctx, next.Port, time.Time{}), poolers[i].Name)
				Same(t, "rows lost by "+poolers[i].Name, LostRows(t, w, next), 0)
			}
		})
	}
}

// startWithOnlyVerifiers starts a pgbouncer.ini whose monitors cannot log in before a client has.
func startWithOnlyVerifiers(t *testing.T, g *Group, hosts ...string) *Pooler {
	p := ByINI.Start(t, hosts...)
	p.Name = "verifiers"
	Must(t, p.Stop())
	verifier := g.Value("SELECT rolpassword FROM pg_authid WHERE rolname = '" + AppUser + "'")
	Must(t, os.WriteFile(filepath.Join(filepath.Dir(p.File), "users"), fmt.Appendf(nil, "%q %q\n", AppUser, verifier), 0o600))
	Must(t, p.Start(t.Context()))
	return p
}

// With this setting, a test fails if writes wait for a host that does not answer.
const waitsForEver = `unhealthy_after = "1h"`

func TestStartBesideAStandbyThatDropsPackets(t *testing.T) {
	t.Parallel()
	servers := StartGroup(t, Front{Standbys: 1})
	primary := servers.Node
	silent := StartRelay(t, servers.Nodes[1].Addr())
	Must(t, silent.Cut())
	start := func(t *testing.T, program string, lines []string, shard ...string) *Group {
		g := &Group{Lab: &Lab{T: t, Node: primary, DB: servers.DB}, Settings: servers.Settings}
		g.Settings.Shard = strings.Join(shard, "\n")
		g.Settings.Lines = append(lines, `log_level = "info"`)
		settings := g.Settings
		settings.Program = program
		g.Pooler = StartPooler(t, settings)
		return g
	}
	both := fmt.Sprintf("hosts = [%q, %q]", primary.Addr(), silent.Addr())

	t.Run("waits for unhealthy_after", func(t *testing.T) {
		began := time.Now()
		start(t, "", nil, both, `unhealthy_after = "2s"`).Writes(primary)
		NotBefore(t, "the first write", began, 2*time.Second)
	})
	t.Run("not for a closed port", func(t *testing.T) {
		start(t, "", nil, fmt.Sprintf("hosts = [%q, %q]", primary.Addr(), FreeAddr(t)), waitsForEver).Writes(primary)
	})
	t.Run("not if a manager vouches", func(t *testing.T) {
		g := start(t, "", nil, both, waitsForEver, `sources = [{ url = "webhook", secret = "`+hookSecret+`" }]`)
		hints(g, silent.Addr()+" has not told its role yet")
		page := LeadsWith(t, g.Pooler.Fencepost, "Shard main")
		Mentions(t, "the status page", page, "Promote nothing")
		post(g, primary.Addr(), 1, http.StatusOK)
		g.Writes(primary)
	})
	for _, predecessor := range []string{"this version", "the last release"} {
		t.Run("not after a reload, or -R from "+predecessor, func(t *testing.T) {
			var program string
			if predecessor == "the last release" {
				program, _ = ReleasedProgram(t)
			}
			_, lines := upgradable(t)
			g := start(t, program, lines, Hosts(primary), waitsForEver)
			g.Writes(primary)
			g.Set("[shards.main]", both)
			g.Writes(primary)
			successor(g, g.Pooler.Process(), g.Pooler.LogFile())
			g.Writes(primary)
		})
	}
	t.Run("not after a reload that makes a new shard", func(t *testing.T) {
		g := start(t, "", nil, Hosts(primary), waitsForEver)
		g.Writes(primary)
		g.Pooler.Edit(t, func(text string) string {
			return strings.NewReplacer("shards.main", "shards.renamed", `"main"`, `"renamed"`, `'main'`, `'renamed'`).Replace(ReplaceLine(text, "hosts", both))
		})
		g.Rows("RELOAD")
		Same(t, "the shard", g.Rows("SHOW SHARDS")[0]["name"], "renamed")
		g.Writes(primary)
	})
}

func TestRollingRestartBesideAStandbyThatDropsPackets(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Change: Sharded(product.Section{"unhealthy_after": "1h"})})
	primary, standby := l.Servers[0], l.Servers[1]
	WriteAll(t, l, 1, primary).End()
	for _, m := range l.Members {
		Must(t, l.Net.Cut(m.Name, l.ServerName(standby)))
	}
	for _, m := range l.Members {
		Must(t, m.Stop())
		Must(t, m.Start(t.Context()))
		WriteAll(t, l, 1, primary).End()
	}
}
