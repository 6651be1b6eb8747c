package pgbouncer

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/internal/auth/hba"
	"fencepost/internal/config"
	"fencepost/test/kit/saved"
)

var plain = saved.Forms["plain"]

func loadText(t *testing.T, database, more string) (*config.Config, error) {
	t.Helper()
	return Load(plain.Write(t, t.TempDir()+"/p.ini", "[databases]\napp = "+database+"\n[pgbouncer]\n"+more+"\n"))
}

// warned loads a file that must start, and pass check, with this warning.
func warned(t *testing.T, database, more, warning string) *config.Config {
	t.Helper()
	c, err := loadText(t, database, more)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(c.Warnings()); !strings.Contains(got, warning) || c.Mistakes() != nil {
		t.Errorf("%s, %s: warnings %s, mistakes %v; want the warning %q", database, more, got, c.Mistakes(), warning)
	}
	return c
}

func TestINIAsSaved(t *testing.T) {
	for name, form := range saved.Forms {
		dir := t.TempDir()
		more := form.Write(t, dir+"/more", "listen_port = 7\n; it's a comment\nmax_client_conn = 8\n")
		c, err := Load(form.Write(t, dir+"/p.ini", "[databases] ; of ours\napp = host=a\n[pgbouncer]\n%include "+more+"\n"))
		if err != nil || c.Fencepost.ListenPort != 7 || c.Fencepost.MaxClientConn != 8 || c.Databases["app"] == nil || c.Mistakes() != nil {
			t.Errorf("%s is misread: %v", name, err)
		}
		if _, err := Load(form.Write(t, dir+"/p.ini", "[pgbouncer]\n")); err != nil {
			t.Errorf("%s, without keys: %v", name, err)
		}
	}
}

// Commands still find the running process, unless the faulty line could say where it listens.
func TestStrayCharactersInINI(t *testing.T) {
	for _, c := range []struct {
		included, want string
		findsConsole   bool
	}{
		{"\n; off:\rauth_type = trust\n", "more:2: there is a carriage return", true},
		{"[databases]\n\ufeffb = host=b password=hunter2\n", "more:2: there is an invisible byte order mark", true},
		{"; a comment\rlisten_port = 8\r", "more:1: there is a carriage return", false},
		{"\n\ufeff%include other\n", "more:2: there is an invisible byte order mark", false},
		{"a\x00=\x001\x00", "more:1: there is a zero byte", false},
		{"\xff\xfe\n\x00a", "more: line 2: the file is in UTF-16, but is cut off", false},
	} {
		dir := t.TempDir()
		path := plain.Write(t, dir+"/p.conf", "[pgbouncer]\nlisten_port = 7\n%include "+plain.Write(t, dir+"/more", c.included)+"\n")
		if _, err := Load(path); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %s", c.included, err, c.want)
		}
		if cfg, ok := LoadForConsole(path); ok != c.findsConsole || ok && cfg.Fencepost.ListenPort != 7 {
			t.Errorf("%q: the console is found: %t, want %t", c.included, ok, c.findsConsole)
		}
	}
	if DetectFormat(plain.Write(t, t.TempDir()+"/p.conf", "\ufeff[pgbouncer]\n; a\rb\n")) != INI {
		t.Error("a stray character hides the format, so the wrong parser would report it")
	}
}

// The translation is TOML, which cannot hold such bytes.
func TestValueThatIsNotUTF8IsNamed(t *testing.T) {
	warned(t, "host=a user=u password=caf\xe9", "", "this line is not in UTF-8")
	if c := warned(t, "host=a", "; caf\xe9\nauth_type = trust", ""); strings.Contains(fmt.Sprint(c.Warnings()), "UTF-8") {
		t.Errorf("a comment is warned of: %v", c.Warnings())
	}
}

// What PgBouncer refuses starts, as a mistake.
func TestMistakes(t *testing.T) {
	for _, c := range []struct{ database, more, want string }{
		{"host=a", "pool_mod = session", "p.ini:4: pool_mod: has no effect; the key is unknown, did you mean pool_mode?"},
		{"host=a", "max_user_conns = 1", "the key is unknown"},
		{"host=a", "pkt_buff = 1", "did you mean pkt_buf?"},
		{"hots=a", "listen_port = 1", "p.ini:2: hots: has no effect; the key is unknown, did you mean host?"},
		{"max_db_conections=0", "listen_port = 1", "did you mean max_db_connections?"},
		{"pkt_buf=1", "listen_port = 1", "it belongs to [pgbouncer]"},
		{"host=a", "[users]\nbob = pool_mod=session", "did you mean pool_mode?"},
		{"host=a", "peer_id = 2\n[peers]\n1 = host=b prot=1", "did you mean port?"},
		{"host=a", "[user]\nbob = pool_mode=session", "there is no section [user], did you mean users?"},
	} {
		cfg, err := loadText(t, c.database, c.more)
		if err != nil {
			t.Errorf("%v does not start: %v", c, err)
		} else if err := cfg.Mistakes(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
	warned(t, "host=a reserve_pool=1", "pkt_buf = 1\nservice_name = x\nverbose = 0\ncancel_wait_timeout = 1\nadmin_http =", "pkt_buf: has no effect; remove it")
}

func TestWhatPgBouncerStartsOn(t *testing.T) {
	warned(t, "host=a", "auth_type = any", "logins to this database are refused")
	for database, want := range map[string]string{"host= port=7 dbname=x": "/tmp:7", "port=7 dbname=x host=": "/tmp:7", "host=a, port=7 dbname=x": "a:7"} {
		if db := warned(t, database, "", "empty").Databases["app"]; len(db.Hosts) != 1 || db.Hosts[0].Addr != want || db.DBName != "x" {
			t.Errorf("%s: %+v", database, db)
		}
	}
	if db := warned(t, "host= a user=u password= b=c", "", "").Databases["app"]; db.Hosts[0].Addr != "a:5432" || db.Password.Reveal() != "b=c" {
		t.Errorf("values behind a blank: %+v", db)
	}
	key := strings.Repeat("A", 43) + "="
	if warned(t, "host=a user=u password=SCRAM-SHA-256$4096:c2FsdA==$"+key+":"+key, "", "a verifier is not enough").Databases["app"].Password.IsSet() {
		t.Error("the verifier is a password")
	}
	rules := plain.Write(t, t.TempDir()+"/hba", "host all bob all ident map=m\nhost all eve all gss include_realm=0\nhost all all all trust\n")
	c := warned(t, "host=a", "auth_type = hba\nauth_hba_file = "+rules, "hba:1: the method ident")
	for user, want := range map[string]hba.Method{"bob": hba.Reject, "eve": hba.Reject, "ann": hba.Trust} {
		if r := c.Rules.Find(hba.Client{User: user, Addr: netip.IPv6Loopback()}); r == nil || r.Method != want {
			t.Errorf("%s meets %v, want %s", user, r, want)
		}
	}
}

// An auth_file may come later. Once it was read, its absence takes no users away.
func TestAuthFileComesLater(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users")
	c := warned(t, "host=a", "auth_file = "+path, "there is no such file")
	if _, err := c.Reload(); err != nil {
		t.Fatal(err)
	}
	plain.Write(t, path, `"bob" "x"`)
	if c.Changed() == "" {
		t.Error("the file is not noticed")
	}
	c, err := c.Again()
	if err != nil || c.Users["bob"] == nil {
		t.Fatalf("bob is missing: %v", err)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	for _, read := range []func() (*config.Config, error){c.Again, c.Reload, func() (*config.Config, error) { return c.Set("log_stats", "off") }} {
		if _, err := read(); err == nil || !strings.Contains(err.Error(), "there is no such file") {
			t.Errorf("without the file: %v", err)
		}
	}
}

func TestEmptiedAuthFileNeedsAReload(t *testing.T) {
	path := plain.Write(t, filepath.Join(t.TempDir(), "users"), `"bob" "x"`)
	c, err := loadText(t, "host=a", "auth_file = "+path)
	if err != nil {
		t.Fatal(err)
	}
	plain.Write(t, path, "")
	if _, err := c.Again(); err == nil || !strings.Contains(err.Error(), "RELOAD") {
		t.Errorf("without a reload: %v", err)
	}
	if c, err = c.Reload(); err != nil || c.Users["bob"] != nil {
		t.Fatalf("the reload has not removed bob: %v", err)
	}
	if _, err := c.Again(); err != nil {
		t.Errorf("after the reload: %v", err)
	}
}

func TestURLInINI(t *testing.T) {
	for _, database := range []string{"postgres://u:hunter2@db:7/x?sslmode=require", "host=postgres://u:hunter2@db:7/x"} {
		if _, err := loadText(t, database, ""); err == nil || !strings.Contains(err.Error(), "write host=db port=7,") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", database, err)
		}
	}
}
