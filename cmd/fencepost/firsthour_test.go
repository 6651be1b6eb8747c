package main

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"fencepost/internal/config"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// execute runs a command, and returns all that it prints.
func execute(args ...string) (string, error) {
	var out strings.Builder
	r := root()
	r.SetArgs(args)
	r.SetIn(strings.NewReader(""))
	r.SetOut(&out)
	r.SetErr(&out)
	err := r.Execute()
	return out.String(), err
}

func TestInitTakesNoPartOfAListForItsFile(t *testing.T) {
	const login = " --user app --password p"
	for args, file := range map[string]string{
		"--hosts 10.0.0.1, 10.0.0.2" + login:                   "",
		"--hosts=pg1, pg2.example.com:5433" + login:            "",
		"--hosts pg1 pg2" + login:                              "",
		"--hosts pg1 ,pg2" + login:                             "",
		"--hosts pg1, pg2,pg3" + login:                         "",
		"--hosts /tmp, /no/such/directory" + login:             "",
		login + " --hosts pg1, pg2":                            "",
		"--hosts pg1 --join 10.0.0.9 10.0.0.10" + login:        "",
		"--hosts pg1 --fleet 10.0.0.9 10.0.0.10" + login:       "",
		"--hosts a.example.com b.example.com" + login:          "",
		"--hosts pg1,pg2 pooler" + login:                       "pooler",
		"--hosts 10.0.0.1 fencepost.cfg" + login:               "fencepost.cfg",
		"pooler --hosts pg1,pg2" + login:                       "pooler",
		"--hosts pg1,pg2" + login + " pooler":                  "pooler",
		"--hosts pg1,pg2 --resolve-commits pooler" + login:     "pooler",
		"--hosts pg1,pg2 pooler.toml" + login:                  "pooler.toml",
		"--hosts pg1,pg2 pooler.conf" + login:                  "pooler.conf",
		"--hosts pg1,pg2 ./pooler" + login:                     "pooler",
		"--hosts pg1, --hosts pg2" + login + " --port=7000 db": "db",
	} {
		t.Chdir(t.TempDir())
		out, err := execute(strings.Fields("init " + args)...)
		var written string
		for _, entry := range try.Get(os.ReadDir(".")) {
			written += entry.Name()
		}
		if written != file || (err == nil) != (file != "") || err != nil && !strings.Contains(out, "without spaces") {
			t.Errorf("%s: wrote %q, want %q\n%s", args, written, file, out)
		}
	}
}

func TestMisspeltReferenceGetsAWarning(t *testing.T) {
	t.Parallel()
	for password, want := range map[string]string{
		"ENV:APP_SECRET":     `"env:NAME"`,
		"Env:app_secret":     `"env:NAME"`,
		" env:APP_SECRET":    `"env:NAME"`,
		"env : APP_SECRET":   `"env:NAME"`,
		"env=APP_SECRET":     `"env:NAME"`,
		"${APP_SECRET}":      `"env:NAME"`,
		"FILE:/run/secret":   `"file:PATH"`,
		"File:app.secret":    `"file:PATH"`,
		"Env:7#secret":       "",
		"Environment:secret": "",
	} {
		path := t.TempDir() + "/f.toml"
		ofInit, err := execute("init", path, "--hosts", "a", "--user", "app", "--password", password)
		try.Must(t, err)
		ofCheck, err := execute("check", path)
		try.Must(t, err)
		for _, out := range []string{ofInit, ofCheck} {
			showsPassword := strings.Contains(strings.ToLower(out), "secret")
			if strings.Contains(out, "warning") != (want != "") || !strings.Contains(out, want) || showsPassword {
				t.Errorf("%q: want %s, got:\n%s", password, want, out)
			}
		}
	}
}

func TestExplainSaysThatNoProcessRuns(t *testing.T) {
	t.Parallel()
	port, held, err := pgcluster.ReservePort()
	try.Must(t, err)
	defer held.Close()
	settings := func(port int, lines string) string {
		text := strings.Replace(soundTOML, "listen_port = 7", fmt.Sprint("listen_port = ", port), 1)
		return writeFile(t, "f.toml", text+lines)
	}
	for _, args := range [][]string{
		{settings(port, "")},
		{settings(port, "listen_addr = '*'")},
		{settings(port, "listen_addr = ''")},
		{settings(port, "unix_socket_dir = '@fencepost'")},
		{settings(port, "admin_users = ['ops']")},
		{writeFile(t, "f.ini", strings.Replace(soundINI, "listen_port = 7", fmt.Sprint("listen_port = ", port), 1))},
	} {
		out, _ := execute(append([]string{"explain"}, args...)...)
		if !strings.HasPrefix(out, "Error: cannot reach Fencepost") || strings.Contains(out, "needs a user") {
			t.Errorf("%s:\n%s", try.Get(os.ReadFile(args[0])), out)
		}
	}

	running, err := net.Listen("tcp", "127.0.0.1:0")
	try.Must(t, err)
	defer running.Close()
	if out, _ := execute("explain", settings(running.Addr().(*net.TCPAddr).Port, "")); !strings.Contains(out, "needs a user from admin_users") {
		t.Errorf("with a process, but no user for its console:\n%s", out)
	}
}

func TestInitSaysThatStandbysServeNoReadsUnasked(t *testing.T) {
	t.Parallel()
	path := t.TempDir() + "/f.toml"
	try.Get(execute("init", path, "--hosts", "a,b", "--user", "app", "--password", "p"))
	before, _, _ := strings.Cut(string(try.Get(os.ReadFile(path))), "\nmax_lag_time")
	comment := before[strings.LastIndex(before, "\n#"):]
	if reads := try.Get(config.Load(path)).Fencepost.Reads; !strings.Contains(comment, "only if you set reads") {
		t.Errorf("reads is %q, and the comment on max_lag_time is: %s", reads, comment)
	}
}
