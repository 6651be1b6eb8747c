package connurl

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/internal/config"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
)

// newHome gives a test an empty home directory to work in, and only these of libpq's variables.
func newHome(t *testing.T, variables ...string) string {
	t.Helper()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "PG") {
			t.Setenv(name, "")
			try.Must(t, os.Unsetenv(name))
		}
	}
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(home)
	return home
}

func TestURLsAsPeopleWriteThem(t *testing.T) {
	for _, c := range []struct{ url, variables, want string }{
		{"postgres://app@pg1,pg2/shop", "", `[pg1:5432 pg2:5432] app "" shop`},
		{" postgresql://app:p%40ss%2F+%22@pg1:5433,pg2,[::1]:5434\n", "", `[pg1:5433 pg2:5432 [::1]:5434] app "p@ss/+\"" `},
		{"postgres://app:a?b#c=d@pg1,pg1/shop?sslmode=disable", "", `[pg1:5432] app "a?b#c=d" shop`},
		{"postgres://app@%2Frun%2Fpg:5433/shop", "", `[/run/pg:5433] app "" shop`},
		{"postgres:///?host=/run/pg,pg2&port=5433&user=me@corp&password=a+b&dbname=shop", "", `[/run/pg:5433 pg2:5433] me@corp "a+b" shop`},
		{"postgres://pg1", "PGUSER=app PGPASSWORD=p PGPORT=7 PGDATABASE=shop", `[pg1:7] app "p" shop`},
		{"postgres://app:own@pg1/shop", "PGPASSWORD=p PGOPTIONS=-cx=1 PGAPPNAME=psql", `[pg1:5432] app "own" shop`},
		{"postgres://app@pg1/shop?", "PGTARGETSESSIONATTRS=standby", `[pg1:5432] app "" shop standby`},
		{"postgres://app@pg1/shop?target_session_attrs=primary", "PGTARGETSESSIONATTRS=standby", `[pg1:5432] app "" shop`},
		{"postgres://app@pg1/shop?target_session_attrs=read-write&gssencmode=disable", "", `[pg1:5432] app "" shop`},
		{"postgres://app@pg1/shop?target_session_attrs=any", "", `[pg1:5432] app "" shop`},
		{"postgres://app@pg1/shop?target_session_attrs=prefer-standby", "", `[pg1:5432] app "" shop prefer-standby`},
		{"postgres://app@pg1/shop?application_name=my%20app&channel_binding=require", "", `[pg1:5432] app "" shop my app require`},
	} {
		t.Run("", func(t *testing.T) {
			newHome(t, strings.Fields(c.variables)...)
			u, err := Parse(c.url)
			try.Must(t, err)
			got := fmt.Sprintf("%v %s %q %s %s %s %s", u.Hosts, u.User, try.Get(u.FindPassword()).Reveal(), u.Database, u.Target, u.ApplicationName, u.ChannelBinding)
			if strings.Join(strings.Fields(got), " ") != strings.TrimSpace(c.want) {
				t.Errorf("%s: got %s, want %s", c.url, got, c.want)
			}
		})
	}
}

func TestPasswordFile(t *testing.T) {
	newHome(t)
	entries := "pg2:5433:shop:app:of-the-second\npg1:5432:app:app:default-database\nlocalhost:5432:*:app:of-a-socket\n"
	try.Must(t, os.WriteFile(".pgpass", []byte(entries), 0o600))
	try.Must(t, os.WriteFile("other", []byte(`*:*:*:*:a\:b`), 0o600))
	for url, want := range map[string]string{
		"postgres://app@pg1,pg2:5433/shop":       "of-the-second",
		"postgres://app@pg1":                     "default-database",
		"postgres://app@%2Ftmp/shop":             "of-a-socket",
		"postgres://app@%2Frun%2Fpg/shop":        "",
		"postgres://app@pg1/shop?passfile=other": "a:b",
		"postgres://app:own@pg1":                 "own",
		"postgres://other@pg1":                   "",
	} {
		if got := try.Get(try.Get(Parse(url)).FindPassword()).Reveal(); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

func TestTLSAsInLibpq(t *testing.T) {
	authority := testcert.New(t)
	pair := authority.Issue("app", nil)
	crl := authority.Revoke(time.Now().Add(time.Hour))
	for _, c := range []struct {
		query, variables string
		hasDefaultFiles  bool
		want             string
	}{
		{"", "", false, ""},
		{"sslmode=require", "", false, "require"},
		{"ssl=true", "", false, "require"},
		{"sslmode=require&sslrootcert=ca.crt", "", false, "verify-ca ~/ca.crt"},
		{"sslmode=verify-full&sslrootcert=ca.crt&sslcrl=ca.crl&sslcert=app.crt&sslkey=app.key", "", false, "verify-full ~/ca.crt ~/ca.crl ~/app.crt ~/app.key"},
		{"", "PGSSLMODE=verify-full PGSSLROOTCERT=ca.crt", false, "verify-full ~/ca.crt"},
		{"sslmode=disable", "PGSSLMODE=verify-full PGSSLROOTCERT=ca.crt", true, "disable"},
		{"sslmode=require", "", true, "verify-ca ~/.postgresql/root.crt ~/.postgresql/postgresql.crt ~/.postgresql/postgresql.key"},
		{"", "", true, "~/.postgresql/postgresql.crt ~/.postgresql/postgresql.key"},
	} {
		t.Run("", func(t *testing.T) {
			home := newHome(t, strings.Fields(c.variables)...)
			links := map[string]string{"ca.crt": authority.CA, "ca.crl": crl, "app.crt": pair.Cert, "app.key": pair.Key}
			if c.hasDefaultFiles {
				try.Must(t, os.Mkdir(".postgresql", 0o700))
				links[".postgresql/root.crt"] = authority.CA
				links[".postgresql/postgresql.crt"] = pair.Cert
				links[".postgresql/postgresql.key"] = pair.Key
			}
			for name, target := range links {
				try.Must(t, os.Symlink(target, filepath.Join(home, name)))
			}
			u, err := Parse("postgres://app@pg1/shop?" + c.query)
			try.Must(t, err)
			got := strings.Join(strings.Fields(strings.Trim(fmt.Sprint(try.Get(u.FindTLS(""))), "{}")), " ")
			if want := strings.ReplaceAll(c.want, "~", home); got != want {
				t.Errorf("%s %s: got %s, want %s", c.query, c.variables, got, want)
			}
		})
	}
}

func TestPublicCAsNeedTheHostName(t *testing.T) {
	newHome(t, "SSL_CERT_DIR=", "SSL_CERT_FILE=")
	try.Must(t, os.Unsetenv("SSL_CERT_FILE"))
	tls, err := try.Get(Parse("postgres://app@pg1/shop?sslrootcert=system")).FindTLS("")
	if config.SystemCAFile() == "" {
		if err == nil {
			t.Error("the URL is accepted on a system without CAs")
		}
		return
	}
	if err != nil || tls.Mode != "verify-full" || tls.CAFile != config.SystemCAFile() {
		t.Errorf("got %v, %v", tls, err)
	}
}

func TestRefusalsNameTheCauseAndNotThePassword(t *testing.T) {
	for _, c := range []struct{ url, variables, want string }{
		{"postgres://app:secret@pg1/shop?options=-cx%3D1&pgbouncer=true", "", "parameter options is not supported; the URL's parameter pgbouncer is"},
		{"postgres://app:secret@pg1/shop?target_session_attrs=read-only", "", "target_session_attrs is supported only with"},
		{"postgres://app:secret@pg1/shop?gssencmode=require", "", "gssencmode"},
		{"postgres://app:secret@pg1/shop?sslnegotiation=direct", "", "sslnegotiation"},
		{"postgres://app:secret@pg1/shop?service=x&sslpassword=secret", "", "sslpassword"},
		{"postgres://app:secret@pg1/shop?sslmod=require", "", "sslmod is"},
		{"postgres://app:secret@pg1/shop", "PGREQUIREAUTH=scram-sha-256", "variable PGREQUIREAUTH"},
		{"postgres://app:secret@pg1/shop?sslmode=yes", "", "sslmode must be one of disable, allow, prefer, require, verify-ca, verify-full"},
		{"postgres://app:secret@pg1/shop", "PGSSLMODE=no-verify", "PGSSLMODE"},
		{"postgres://app:secret@pg1/shop?channel_binding=on", "", "channel_binding must be one of disable, prefer, require"},
		{"postgres://app:secret@pg1/shop?connect_timeout=5s", "", "connect_timeout"},
		{"postgres://app@pg1/shop?pasword=secret", "", "pasword"},
		{"postgres://app@pg1/shop?password=a&secret", "", "missing key/value separator"},
		{"postgres://app@pg1/shop?sslmode=require?password=secret", "", "extra key/value separator"},
		{"postgres://app@pg1/shop&password=secret", "", "question mark"},
		{"postgres://pg1?password=secret@x", "", "%40"},
		{"postgres://app:p@secret@pg1/shop", "", "%40"},
		{"postgres://app:12/secret@pg1/shop", "", "%2F"},
		{"postgres://app:12/a?secret=b@pg1/shop", "", "%2F"},
		{"postgres://app:secret%@pg1/shop", "", "percent-encoded"},
		{"postgres://app:secret%pg1/shop", "", "percent-encoded"},
		{"postgres://app:my secret@pg1/shop", "", "%20"},
		{"postgres://app:my secret/shop", "", "%20"},
		{"postgres://app:secretpg1/shop", "", "invalid port"},
		{"postgres://app:secret@[::1/shop", "", "IPv6"},
		{"postgres://app:secret@pg1,", "", "empty entry"},
		{"postgress://app:secret@pg1/shop", "", "must begin with postgres://"},
		{`"postgres://app:secret@pg1/shop"`, "", "must begin with postgres://"},
		{"host=pg1 password=secret", "", "must begin with postgres://"},
	} {
		t.Run("", func(t *testing.T) {
			newHome(t, strings.Fields(c.variables)...)
			_, err := Parse(c.url)
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%s: got %v, want %q", c.url, err, c.want)
			}
		})
	}
}
