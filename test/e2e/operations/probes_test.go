package operations

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// Each process starts while the primary runs and its standby streams, but cannot log in there.
func TestFailedProbeIsQuoted(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	ca := testcert.New(t)
	OfferTLS(t, g.Nodes[1], ca, ca.Issue("localhost", nil))
	offer := func(by *testcert.Authority, edit func(*x509.Certificate)) func() {
		return func() { OfferTLS(t, g.Node, ca, by.Issue("localhost", edit)) }
	}
	validFrom := func(d time.Duration) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Now().Add(d), time.Now().Add(d+time.Hour) }
	}
	settings := g.Settings
	settings.Lines = append(settings.Lines, `server_tls_sslmode = "verify-full"`, fmt.Sprintf("server_tls_ca_file = %q", ca.CA))
	listAs := func(primary string) func() {
		return func() { settings.Shard = fmt.Sprintf("hosts = [%q, %q]", primary, g.Nodes[1].Addr()) }
	}
	for _, c := range []struct {
		name        string
		stage       func()
		quote, step string
	}{
		{"no TLS", func() {}, "server does not support SSL", "Set ssl = on"},
		{"expired", offer(ca, validFrom(-2*time.Hour)), "certificate has expired", "Renew"},
		{"early", offer(ca, validFrom(time.Hour)), "is before", "Check this machine's clock"},
		{"unknown CA", offer(testcert.New(t), nil), "unknown authority", "Check who has issued"},
		{"wrong name", offer(ca, func(c *x509.Certificate) { c.IPAddresses = []net.IP{{127, 0, 0, 2}} }), "not 127.0.0.1", "List"},
		// The resolver refuses a label of this length without asking a server.
		{"no address", listAs(strings.Repeat("x", 64) + ":5432"), "no such host", "Check the spelling"},
		{"no route", listAs(FreeAddr(t)), "connection refused", "Promote nothing yet. Check from another machine"},
	} {
		c.stage()
		t.Run(c.name, func(t *testing.T) {
			p := StartPooler(t, settings)
			Await(t, c.quote+" and "+c.step, func() bool {
				page, _ := p.Get(t.Context(), "/")
				return strings.Contains(page, c.quote) && strings.Contains(page, c.step)
			})
			page := LeadsWith(t, p.Fencepost, "Shard main has no primary")
			Mentions(t, "the page", page, "1. "+c.step)
			explained, _ := runProgram("explain", p.File)
			explained = strings.Join(strings.Fields(explained), " ")
			Mentions(t, "explain", explained, c.quote)
			for _, wrong := range []string{"promote a standby", "Reason: started", "does not speak"} {
				Same(t, "it says "+wrong, strings.Contains(page+explained, wrong), false)
			}
		})
	}
}

// The error changes under one process, whose monitor is refused all the time.
func TestLatestRefusalIsQuoted(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	g.SQL("CREATE ROLE watcher LOGIN PASSWORD 'right' CONNECTION LIMIT 0")
	path := filepath.Join(g.Node.DataDir, "pg_hba.conf")
	rules := File(t, path)
	g.Settings.Shard += "\nmonitor_user = 'watcher'\nmonitor_password = 'wrong'"
	for _, c := range []struct{ rule, quote, step string }{
		{"hostnossl all watcher all reject", "no encryption", "set server_tls_sslmode"},
		{"host all watcher all trust", "too many connections", "CONNECTION LIMIT"},
		{"host all watcher all scram-sha-256", "password authentication failed", "monitor_password"},
	} {
		Must(t, os.WriteFile(path, []byte(c.rule+"\n"+rules), 0o600))
		g.SQL("SELECT pg_reload_conf()")
		if g.Pooler == nil {
			g.Pooler = StartPooler(t, g.Settings)
		}
		Await(t, c.quote+" and "+c.step, func() bool {
			first := g.Rows("SHOW FINDINGS")[0]
			return strings.Contains(first["headline"], c.quote) && strings.Contains(first["first_step"], c.step)
		})
	}
}
