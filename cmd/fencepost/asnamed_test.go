package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const (
	soundINI  = "[databases]\napp = host=a user=u\n[pgbouncer]\nauth_type = any\nlisten_port = 7\n"
	soundTOML = "[databases.app]\nhosts = [\n'a',\n]\n[users.ops]\npassword = 'p'\n[fencepost]\nlisten_port = 7\n"
)

func TestFilesAsNamedAndCommented(t *testing.T) {
	t.Parallel()
	const comment = "to a line of its own"
	check := func(name, text, want string, passes bool) {
		var out strings.Builder
		r := root()
		r.SetArgs([]string{"check", writeFile(t, name, text)})
		r.SetOut(&out)
		r.SetErr(&out)
		if err := r.Execute(); (err == nil) != passes || !strings.Contains(out.String(), want) {
			t.Errorf("%s with %q: want %q, got %v\n%s", name, text, want, err, &out)
		}
	}
	for _, name := range []string{"pgbouncer.INI", "pgbouncer.ini.bak", "pgbouncer.conf", "pgbouncer"} {
		check(name, soundINI, "no problems", true)
		check(name, soundTOML, "no problems", true)
		path := writeFile(t, name, soundINI)
		if !namesINI([]string{"-d", path}) || namesINI([]string{"check", path}) {
			t.Errorf("%s is not told from a command", name)
		}
	}
	check("f.ini", soundTOML, "ends in .toml", false)
	for _, mark := range []string{";", "#"} {
		for _, refused := range []string{"[databases]\nb = host=a @ old", "[databases]\nb = host=a@ old", "[databases]\nb = host=a @port=2",
			"[databases]\nb = host='a'@old", "[users]\nu = pool_mode=session @ old", "[users]\nu = pool_mode=session@old", "[peers]\n2 = host=a @ old",
			"pool_mode = session @ old", "log_stats = 0@old", "listen_addr = 127.0.0.1 @ old", "%include more @ old"} {
			check("p.ini", soundINI+strings.ReplaceAll(refused, "@", mark), comment, false)
		}
		for accepted, want := range map[string]string{"stats_users = b @ old": comment, "ignore_startup_parameters = options @ old": comment,
			"[databases]\nb = host=a user=u password=@x port=1@old": "no problems", "server_reset_query = SELECT 1 @ 2": "no problems"} {
			check("p.ini", soundINI+strings.ReplaceAll(accepted, "@", mark), want, true)
		}
	}
}
