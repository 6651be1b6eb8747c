package logins

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// loginMethod is a way to set up authentication.
type loginMethod struct {
	authType, rules, more string
	// difference quotes docs/compatibility.md if Fencepost may admit more clients than PgBouncer.
	difference string
	// admitsAlike says that Fencepost must also admit every client that PgBouncer admits.
	admitsAlike bool
}

var loginMethods = []loginMethod{
	{authType: "trust"}, {authType: "any"}, {authType: "plain"}, {authType: "md5"}, {authType: "scram-sha-256"},
	{authType: "cert", more: "client_tls_sslmode = verify-full"},
	{authType: "trust", more: "client_tls_sslmode = require"},
	{authType: "trust", more: "client_tls_sslmode = verify-ca"},
	{authType: "trust", more: "client_tls_sslmode = verify-full"},
	{authType: "hba", rules: "local all all trust\nhostssl all all all password\nhostnossl all all all scram-sha-256"},
	{authType: "hba", rules: "local all all peer\nhostssl all all all cert", more: "client_tls_sslmode = verify-full"},
	{authType: "hba", rules: "local all all peer map=m\nhostssl all all all cert map=m", more: "client_tls_sslmode = verify-full"},
	{authType: "hba", rules: "hostssl all all all cert"},
	{authType: "hba", rules: "host pgbouncer all all reject\nlocal pgbouncer all md5\nhost all all all trust\nlocal all all trust"},
	{authType: "hba", rules: "host fencepost all all trust\nhost pgbouncer all all md5\nhost all all all reject"},
	{authType: "hba", rules: "hostssl all all all trust clientcert=verify-full\nlocal /. all trust", difference: "syntax that only PostgreSQL has"},
}

// attempt is one login. Its transport is "socket", "tcp", "tls" or "certificate".
type attempt struct{ user, password, database, transport string }

// loginTable has what all settings of the comparison share.
type loginTable struct {
	lab          *Lab
	pgbouncer    []string
	ini          string
	files        map[string]string
	listed       string // the user who has a password in auth_file
	certificates map[string]tls.Certificate
	attempts     []attempt
}

// With the same files, Fencepost admits nobody whom PgBouncer refuses. FENCEPOST_PGBOUNCER names another build than Debian's.
func TestLoginsBesidePgBouncer(t *testing.T) {
	t.Parallel()
	table := newLoginTable(t)
	for i, m := range loginMethods {
		Mentions(t, "compatibility.md", File(t, "../../docs/compatibility.md"), m.difference)
		t.Run(fmt.Sprint(i, " ", m.authType), func(t *testing.T) { table.play(t, m) })
		m.more += "\nauth_user = postgres\nauth_dbname = plain"
		t.Run(fmt.Sprint(i, " ", m.authType, " with auth_query"), func(t *testing.T) { table.play(t, m) })
	}
}

// An auth_query often leaves out the auth_user, and other roles that have many rights or no password.
func TestUsersThatAuthQueryOmitsBesidePgBouncer(t *testing.T) {
	t.Parallel()
	table := newLoginTable(t)
	table.files["users"] = ""
	table.add("postgres", "")
	const lookup = "client_tls_sslmode = verify-full\nauth_query = SELECT $1::text, '' WHERE false\n"
	for _, authUser := range []string{"auth_user = postgres", "auth_user = postgres\nauth_dbname = plain", "[databases]\nplain = $PG auth_user=postgres"} {
		table.play(t, loginMethod{authType: "hba", rules: "local all all peer map=m\nhostssl all all all cert", more: lookup + authUser, admitsAlike: true})
	}
}

func systemUser(t *testing.T) string {
	t.Helper()
	me, err := user.Current()
	Must(t, err)
	return me.Username
}

func newLoginTable(t *testing.T) *loginTable {
	t.Helper()
	l, ca := BareLab(t), testcert.New(t)
	role := func() string { return newAccount(l, "", "secret").name }
	listed, withoutPassword, onlyLimited, onlyOnServer := role(), role(), role(), role()
	users := []string{listed, withoutPassword, onlyLimited, onlyOnServer, AnyUser, systemUser(t)}
	own := ca.Issue("localhost", nil)
	table := &loginTable{lab: l, listed: listed, certificates: map[string]tls.Certificate{}, pgbouncer: []string{os.Getenv("FENCEPOST_PGBOUNCER")}}
	if table.pgbouncer[0] == "" {
		var err error
		table.pgbouncer, _, err = debian.Find(t.Context(), t.TempDir(), debian.PgBouncer)
		Must(t, err)
	}
	table.ini = fmt.Sprintf(`[databases]
plain = $PG
forced = $PG user=%s
[users]
%s = pool_mode=session
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $PORT
unix_socket_dir = $DIR
auth_file = $DIR/users
auth_hba_file = $DIR/hba
auth_ident_file = $DIR/ident
admin_users = %s
client_tls_ca_file = $DIR/ca
client_tls_cert_file = $DIR/cert
client_tls_key_file = $DIR/key
client_tls_sslmode = allow
`, AnyUser, onlyLimited, strings.Join(slices.DeleteFunc(slices.Clone(users), func(u string) bool { return u == AnyUser }), ","))
	table.files = map[string]string{
		"ca": File(t, ca.CA), "cert": File(t, own.Cert), "key": File(t, own.Key),
		"users": fmt.Sprintf("%q \"secret\"\n%q \"\"\n\"postgres\" \"\"\n", listed, withoutPassword),
	}
	for _, name := range users {
		table.files["ident"] += "m " + name + " all\n"
		pair := ca.Issue(name, nil)
		certificate, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
		Must(t, err)
		table.certificates[name] = certificate
		table.add(name, "secret")
	}
	table.add(listed, "wrong")
	return table
}

func (table *loginTable) add(user, password string) {
	for _, database := range []string{"plain", "forced", "pgbouncer"} {
		for _, transport := range []string{"socket", "tcp", "tls", "certificate"} {
			table.attempts = append(table.attempts, attempt{user, password, database, transport})
		}
	}
}

func (table *loginTable) lay(t *testing.T, m loginMethod) *Bouncer {
	t.Helper()
	b := LayBouncer(t, table.lab, table.ini+"auth_type = "+m.authType+"\n"+m.more+"\n")
	b.File("hba", m.rules+"\n")
	for name, text := range table.files {
		b.File(name, text)
	}
	return b
}

func (table *loginTable) play(t *testing.T, m loginMethod) {
	ours, theirs := table.lay(t, m), table.lay(t, m)
	ours.Start(nil)
	theirs.Program = table.pgbouncer[0]
	flags := slices.Clone(table.pgbouncer[1:])
	if os.Geteuid() == 0 {
		flags = append(flags, "-u", "nobody")
	}
	theirs.Start(nil, flags...)
	admitted := 0
	for _, a := range table.attempts {
		theirRefusal, ourRefusal := table.try(t, theirs, a), table.try(t, ours, a)
		if ourRefusal == nil {
			admitted++
		} else if theirRefusal == nil && (a.user == table.listed || m.admitsAlike) && m.difference == "" {
			t.Errorf("%v: only Fencepost refuses: %v", a, ourRefusal)
		}
		if ourRefusal != nil && a.database == "pgbouncer" {
			a.database = "fencepost"
			ourRefusal = table.try(t, ours, a)
		}
		if ourRefusal == nil && theirRefusal != nil && m.difference == "" {
			t.Errorf("%v: only PgBouncer refuses: %v", a, theirRefusal)
		}
	}
	if admitted == 0 {
		t.Error("nobody was admitted")
	}
	theirs.File("stderr", "") // PgBouncer logs some refusals as errors.
}

// try returns why a login was refused, or nil.
func (table *loginTable) try(t *testing.T, b *Bouncer, a attempt) error {
	t.Helper()
	cfg, err := pgconn.ParseConfig(b.Words.Replace("host=127.0.0.1 port=$PORT sslmode=disable connect_timeout=45"))
	Must(t, err)
	cfg.User, cfg.Password, cfg.Database = a.user, a.password, a.database
	switch a.transport {
	case "socket":
		cfg.Host = b.Dir
	case "tls":
		cfg.TLSConfig = &tls.Config{InsecureSkipVerify: true}
	case "certificate":
		cfg.TLSConfig = &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{table.certificates[a.user]}}
	}
	c, err := pgconn.ConnectConfig(t.Context(), cfg)
	if err != nil {
		return errors.Unwrap(err)
	}
	_ = c.Close(t.Context())
	return nil
}
