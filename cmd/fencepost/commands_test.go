package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"fencepost/internal/config"
)

// The commands of the first minutes, in an order in which a user might give them.
func TestFirstMinutes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			http.Error(w, "draining", http.StatusServiceUnavailable)
		}
	}))
	defer web.Close()
	const flags, password = " --hosts a,b --user app --password p", `p"\ #`
	for _, c := range []struct{ args, typed, want string }{
		{"--version", "", "Fencepost " + version},
		{"chek", "", "Did you mean this?\n\tcheck"},
		{"start", "", "\tserve"},
		{"init @/f.toml", "a\n", "Error: an answer or --user"},
		{"init @/f.toml --port 0" + flags, "", "no file was written"},
		{"check @/f.toml", "", "fencepost init"},
		{"init @/f.toml", "a, b:5433\nmy.app\n" + password, "Wrote"},
		{"init @/f.toml" + flags, "", "exists"},
		{"check @/f.toml", "", "no problems; 1 shard, 1 database, 2 users"},
		{"check @/f.toml -c other", "", "Error: name the settings file once"},
		{"init @/f.toml --fleet ::1,[::1]:7946" + flags, "", "of its own"},
		{"init @/f.toml --fleet 10.0.0.1,10.0.0.1:7947" + flags, "", "f-2.toml: clients connect to 10.0.0.1, port 6442"},
		{"init @/all.toml --fleet-size 3" + flags, "", "--fleet-size needs --join"},
		{"init @/all.toml --join a:b" + flags, "", "no file was written"},
		{"init @/all.toml --join fleet.test" + flags, "", "all.toml for all members: clients connect to port 6432"},
		{"check @/all.toml", "", "no problems"},
		{"init @/size.toml --join fleet.test" + flags, "", "It expects 2 members"},
		{"init @/twice.toml --join localhost,localhost:7947" + flags, "", "names a machine twice"},
		{"init @/env.toml --join env:NO_SUCH_MEMBERS" + flags, "", `variable "NO_SUCH_MEMBERS" is not set`},
		{"init @/env.toml --join fleet.test,env:MORE" + flags, "", "a variable must hold the whole list"},
		{"init @/local.toml --join 127.0.0.1,127.0.0.1:7947" + flags, "", "MEMBER_BIND=127.0.0.1:7946"},
		{"check @/local.toml", "", `"MEMBER_PORT" is not set`},
		{"reload 0", "", "not a process id"},
		{"healthcheck " + web.URL + "/healthz", "", "ok"},
		{"healthcheck " + web.URL + "/readyz", "", "Error: 503 Service Unavailable: draining"},
	} {
		var out strings.Builder
		r := root()
		r.SetArgs(strings.Fields(strings.ReplaceAll(c.args, "@", dir)))
		r.SetIn(strings.NewReader(c.typed))
		r.SetOut(&out)
		r.SetErr(&out)
		if err := r.Execute(); !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: %v\n%s", c.args, err, &out)
		}
	}
	if cfg, err := config.Load(dir + "/f.toml"); err != nil || cfg.Users["my.app"].Password.Reveal() != password {
		t.Errorf("the password has changed: %v", err)
	}
	if file, err := os.Stat(dir + "/f-1.toml"); err != nil || file.Mode() != 0o600 {
		t.Errorf("others can read the secrets: %v", err)
	}
}

func TestInitsFileNeedsNoAdvice(t *testing.T) {
	t.Parallel()
	path := t.TempDir() + "/f.toml"
	run := func(args ...string) string {
		var out strings.Builder
		r := root()
		r.SetArgs(args)
		r.SetOut(&out)
		if err := r.Execute(); err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		return out.String()
	}
	run("init", path, "--hosts", "a,b", "--user", "app", "--password", "p")
	if out := run("check", path); strings.Contains(out, "advice") {
		t.Errorf("advice on the file of init:\n%s", out)
	}
}

func TestAdviceOnTheVariablesOfTheService(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		path, text string
		isAdvised  bool
	}{
		{defaultConfigPath, "fleet.bind = 'env:NO_SUCH_ADDRESS'", true},
		{defaultConfigPath, "users.app.password = 'env:NO_SUCH_PASSWORD'", true},
		{defaultConfigPath, "fleet.bind = 'wrong'", false},
		{localConfigPath, "fleet.bind = 'env:NO_SUCH_ADDRESS'", false},
	} {
		_, err := config.Parse(c.path, []byte(c.text))
		if got := addMissingVariableHint(err).Error(); strings.Contains(got, serviceEnvironmentFile) != c.isAdvised {
			t.Errorf("%s with %s: %s", c.path, c.text, got)
		}
	}
}
