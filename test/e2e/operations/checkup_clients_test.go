package operations

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/internal/auth"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// runProgram returns what a command of the program prints, and whether it succeeds.
func runProgram(args ...string) (string, bool) {
	out, err := exec.Command(try.Get(Program()), args...).CombinedOutput()
	return string(out), err == nil
}

func TestCheckTriesWhatClientsDo(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	g.SQL("CREATE ROLE ann LOGIN PASSWORD 'right'", "CREATE ROLE idle PASSWORD 'right'", "CREATE ROLE half LOGIN PASSWORD 'right'",
		"CREATE DATABASE closed", "REVOKE CONNECT ON DATABASE closed FROM PUBLIC",
		"DO $$BEGIN FOR i IN 1..100 LOOP EXECUTE 'CREATE ROLE u' || i || ' LOGIN'; END LOOP; END$$")
	Must(t, g.Cluster.CatchUp(t.Context()))
	for i, first := range []string{"", "host all half all reject\n"} {
		path := filepath.Join(g.Nodes[i].DataDir, "pg_hba.conf")
		Must(t, os.WriteFile(path, []byte(first+"host all ann,idle,half all scram-sha-256\nhost all all all trust\n"+File(t, path)), 0o600))
		Must(t, g.Nodes[i].Restart(t.Context()))
	}
	database := func(name, dbname string) string {
		return fmt.Sprintf("[databases.%s]\nshard='main'\ndbname=%q\n", name, dbname)
	}
	user := func(name, password string) string { return fmt.Sprintf("[users.%s]\npassword=%q\n", name, password) }
	shop := database("shop", "e2e") + database("other", "postgres")
	ann := user("ann", "right")
	const anyName = "[databases.'*']\nshard='main'\n"
	admins := "admin_users=['ann','ops']\n" + user("ops", "console")
	var crowd strings.Builder
	for i := 1; i <= 100; i++ {
		crowd.WriteString(user(fmt.Sprint("u", i), "p") + database(fmt.Sprint("d", i), "e2e"))
	}
	certificate := func(listen, address string) string {
		pair := testcert.New(t).Issue(address, func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, []net.IP{net.ParseIP(address)} })
		return strings.Join(TLSLines("require", pair), "\n") + fmt.Sprintf("\nlisten_addr=%q\n", listen) + shop + ann
	}
	refusals := func() int {
		log := g.Nodes[0].Log() + g.Nodes[1].Log()
		return strings.Count(log, "FATAL:") - strings.Count(log, "FATAL:  could not")
	}
	for name, c := range map[string]struct {
		settings, want string
		isSound        bool
	}{
		"sound":                   {shop + ann, "4 of 4 logins succeeded", true},
		"wrong password":          {shop + user("ann", "wrong"), `password authentication failed for user "ann"`, false},
		"wrong password with *":   {anyName + user("ann", "wrong"), "password authentication failed", false},
		"forced user with *":      {anyName + "user='ann'\npassword='wrong'\n" + ann, "password authentication failed", false},
		"auth_query with *":       {"auth_user='ann'\n" + anyName + ann, "permission denied", false},
		"two misspelt dbnames":    {database("a", "e3e") + database("b", "e4e") + ann, `"e4e" does not exist`, false},
		"no CONNECT":              {shop + database("a", "closed") + ann, "GRANT CONNECT", false},
		"NOLOGIN":                 {shop + user("idle", "right"), "not permitted to log in", false},
		"pg_hba on the standby":   {"server_tls_sslmode='disable'\n" + shop + user("half", "right"), "after a failover: pg_hba.conf rejects", false},
		"only a verifier":         {shop + user("ann", try.Get(auth.NewVerifier("right", ""))), `"ann" were not tested`, true},
		"only an admin":           {admins + shop + ann, "4 of 4 logins succeeded", true},
		"an admin's password":     {admins + shop + user("ann", "wrong"), "password authentication failed", false},
		"an admin and no CONNECT": {admins + database("a", "closed") + ann, "GRANT CONNECT", false},
		"one admin of two works":  {"stats_users=['ann','half']\n" + shop + ann + user("half", "other"), "this user of the console", true},
		"many":                    {crowd.String(), "200 of 200 logins succeeded", true},
		"a warning of the file":   {"admin_users=['nobody']\n" + shop + ann, "warning: fencepost.admin_users", false},
		"the right certificate":   {certificate("127.0.0.1", "127.0.0.1"), "succeeded", true},
		"another certificate":     {certificate("127.0.0.1", "127.0.0.2"), "at the listening address 127.0.0.1", false},
		"a local certificate":     {certificate("*", "127.0.0.1"), "listens on all addresses", false},
	} {
		path := filepath.Join(t.TempDir(), "f.toml")
		text := fmt.Sprintf("[shards.main]\n%s\nmonitor_user=%q\n[fencepost]\nmax_server_connections=5\n", Hosts(g.Nodes...), AppUser)
		Must(t, os.WriteFile(path, []byte(text+c.settings), 0o600))
		before := refusals()
		out, passes := runProgram("check", "--connect", path)
		t.Logf("%s:\n%s", name, out)
		Mentions(t, name, out, c.want)
		Same(t, name+": passes", passes, true)
		Same(t, name+": says no problems", strings.Contains(out, "no problems"), c.isSound)
		Same(t, name+": at most one refusal", refusals()-before <= 1, true)
		_, passes = runProgram("check", "--connect", "--strict", path)
		Same(t, name+": passes --strict", passes, c.isSound)
	}

	path := filepath.Join(t.TempDir(), "f.toml")
	Must(t, os.WriteFile(path, []byte("[shards.main]\n"+Hosts(g.Nodes...)+"\n"+shop+user("idle", "right")), 0o600))
	before := refusals()
	runProgram("check", "--connect", path)
	Same(t, "refusals of a monitor with NOLOGIN", refusals()-before, 1)

	path = filepath.Join(t.TempDir(), "f.toml")
	runProgram("init", path, "--hosts", g.Nodes[0].Addr()+","+g.Nodes[1].Addr(), "--user", "ann", "--password", "right")
	out, passes := runProgram("check", "--connect", "--strict", path)
	Same(t, "the file of init passes --strict: "+out, passes, true)
	Mentions(t, "the file of init", out, `only "postgres" was tested`)
}
