package logins

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// methods are also the names of the users who log in by them.
var methods = []string{"trust", "password", "md5", "scram-sha-256", "cert"}

// TestLoginsAreThoseOfPostgreSQL: whatever client_tls_sslmode and the method, a client gets in, or gets the SQLSTATE, that a server with the
// same rules gives it.
func TestLoginsAreThoseOfPostgreSQL(t *testing.T) {
	t.Parallel()
	counted := map[string]int{}
	outcome := func(at Place, more string) string {
		said := ask(t, at, more)
		if strings.Contains(said, "server refused TLS") {
			return "no TLS"
		}
		return said
	}
	eachTLSMode(t, func(mode string, server, pooler Place, logins []string) {
		if mode == "require" {
			Same(t, "channel binding that was stripped", stripped(t, pooler), stripped(t, server))
		}
		for _, more := range logins {
			want, got := outcome(server, more), outcome(pooler, more)
			if counted[want]++; got != want {
				t.Errorf("client_tls_sslmode %s, %s: %s, from a server %s", mode, more, got, want)
			}
		}
	})
	if len(counted) != 4 { // in, no TLS, 28000 and 28P01
		t.Errorf("from servers: %v", counted)
	}
}

// stripped is the error for a client that says over TLS that it was offered no channel binding.
func stripped(t *testing.T, at Place) string {
	t.Helper()
	c := MustDial(t, at.Addr)
	Must(t, c.Write(AskTLS))
	answersTLS(c, t, 'S')
	c.Socket = tls.Client(c.Socket, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // a test's
	c.In.Reset(c.Socket)
	var last pgproto3.BackendMessage
	for _, m := range Script(&pgproto3.StartupMessage{ProtocolVersion: Version30, Parameters: map[string]string{"user": "scram-sha-256", "database": at.Database}},
		&pgproto3.SASLInitialResponse{AuthMechanism: "SCRAM-SHA-256", Data: []byte("y,,n=,r=abc")}) {
		Must(t, c.Send(m))
		answer, err := c.Receive(Deadline())
		Must(t, err)
		last = answer
	}
	if e, ok := last.(*pgproto3.ErrorResponse); ok {
		return e.Code + " " + e.Message
	}
	return "no error"
}

// rulesLike are a server's that do what client_tls_sslmode does. "allow" are also Fencepost's own.
func rulesLike(mode string) (rules string) {
	for _, m := range methods {
		kind, more := "host", ""
		if m == "cert" || mode == "require" || mode == "verify-full" {
			kind = "hostssl"
		}
		if m != "cert" && mode == "verify-full" {
			more = " clientcert=verify-ca"
		}
		if m != "cert" || mode != "disable" { // a server without TLS refuses the whole file
			rules += fmt.Sprintf("%s all %s all %s%s\n", kind, m, m, more)
		}
	}
	return rules + "host all " + strings.Join(methods, ",") + " all reject\n"
}

// eachTLSMode has f compare a server whose rules do what client_tls_sslmode does, and Fencepost in front of it.
func eachTLSMode(t *testing.T, f func(mode string, server, pooler Place, logins []string)) {
	t.Helper()
	a := testcert.New(t)
	pair := a.Issue("localhost", nil)
	g := StartGroup(t, Front{})
	hba := filepath.Join(g.Node.DataDir, "pg_hba.conf")
	base := File(t, hba)
	serveTLS(t, g.Node, a, pair)
	users, logins := "", []string{}
	for _, m := range methods {
		g.SQL(fmt.Sprintf("SET password_encryption = '%s'; CREATE ROLE %q LOGIN PASSWORD 'secret'", map[bool]string{true: "md5", false: "scram-sha-256"}[m == "md5"], m))
		users += fmt.Sprintf("[users.%q]\npassword = \"secret\"\n", m)
		own := a.Issue(m, nil)
		shown := " sslmode=require sslcert=" + own.Cert + " sslkey=" + own.Key
		ways := []string{"", " sslmode=disable", " sslmode=require", shown}
		if Full {
			ways = append(ways, " sslmode=allow", " sslmode=prefer", " sslmode=verify-ca sslrootcert="+a.CA, " sslmode=verify-full sslrootcert="+a.CA)
		}
		if m == "scram-sha-256" {
			ways = append(ways, shown+" channel_binding=require")
		}
		for _, more := range ways {
			logins = append(logins, "user="+m+" password=secret"+more)
		}
		logins = append(logins, "user="+m+" password=wrong"+shown)
	}
	path := filepath.Join(t.TempDir(), "hba")
	Must(t, os.WriteFile(path, []byte(rulesLike("allow")+"host all ops all trust\n"), 0o600))
	lines := TLSLines("disable", pair, fmt.Sprintf("client_tls_ca_file = %q", a.CA), `auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", path))
	g.Pooler = StartPooler(t, Settings{Host: g.Node.Addr(), DBName: "e2e", Lines: lines,
		Sections: users + fmt.Sprintf("[databases.e2e]\nshard = \"main\"\nuser = %q\npassword = %q\n", AppUser, AppPassword)})
	for _, mode := range []string{"disable", "allow", "require", "verify-full"} {
		ssl := map[bool]string{true: "on", false: "off"}[mode != "disable"]
		Must(t, os.WriteFile(hba, []byte(rulesLike(mode)+base), 0o600))
		before := g.Value("SELECT pg_conf_load_time()::text")
		Must(t, g.Node.Configure(map[string]string{"ssl": ssl}))
		Must(t, poll.Eventually(func() (bool, error) { return g.Value("SELECT pg_conf_load_time()::text") != before, nil }))
		Same(t, "rules with a mistake", g.Value("SELECT count(*)::text FROM pg_hba_file_rules WHERE error IS NOT NULL"), "0")
		g.Pooler.Edit(t, func(s string) string {
			return ReplaceLine(s, "client_tls_sslmode", fmt.Sprintf("client_tls_sslmode = %q", mode))
		})
		if mode != "disable" {
			reload(g.Lab)
		}
		f(mode, g.Direct(), g.Mode("e2e"), logins)
	}
}
