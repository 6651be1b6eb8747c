package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/lostcommits"
	"fencepost/actors/shard/shardstate"
	"fencepost/actors/shard/statefile"
	"fencepost/internal/config"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	"fencepost/supervisor"
)

// inNewHome keeps a test away from the user's password file and state files.
func inNewHome(t *testing.T) {
	t.Helper()
	home := t.TempDir()
	t.Chdir(home)
	t.Setenv("HOME", home)
	t.Setenv("XDG_STATE_HOME", home)
	t.Setenv("STATE_DIRECTORY", "")
}

func loadURL(t *testing.T, url string) *config.Config {
	t.Helper()
	cfg, err := options{path: url, answers: answers{port: defaultPort}}.load()
	try.Must(t, err)
	return cfg
}

func TestURLRunsWhatInitWrites(t *testing.T) {
	inNewHome(t)
	url := "postgres://my.app:p%22%5C%23@pg1,[::1]:5433/my.shop?application_name=web&connect_timeout=7&channel_binding=require" +
		"&target_session_attrs=prefer-standby&sslmode=verify-full&sslrootcert=" + testcert.New(t).CA
	try.Get(execute("init", url, "f.toml"))
	served := loadURL(t, url)
	applied, needRestart := config.Changes(try.Get(config.Load("f.toml")), served)
	if want := []string{"admin_users", "shards.main.state_file", "users.ops"}; !slices.Equal(applied, want) || needRestart != nil {
		t.Errorf("the file and the URL differ in %v and %v", applied, needRestart)
	}
	f := served.Fencepost
	other, _ := served.Database("other")
	hasParameters := f.ServerTLSMode == "verify-full" && f.ServerChannelBinding == "require" && f.ServerConnectTimeout == 7*time.Second &&
		other.Target == config.TargetPreferStandby && other.ApplicationName == "web"
	if !hasParameters || served.Users["my.app"].Password.Reveal() != `p"\#` {
		t.Errorf("a part of the URL is lost:\n%s", try.Get(os.ReadFile("f.toml")))
	}
}

func TestReloadOfAURLFindsANewCRL(t *testing.T) {
	inNewHome(t)
	ca := testcert.New(t)
	served := loadURL(t, "postgres://app:p@pg1?sslmode=verify-full&sslrootcert="+ca.CA)
	crl := filepath.Join(os.Getenv("HOME"), ".postgresql", "root.crl")
	try.Must(t, os.Mkdir(filepath.Dir(crl), 0o700))
	try.Must(t, os.Symlink(ca.Revoke(time.Now().AddDate(0, 0, 1)), crl))
	if got := try.Get(served.Reload()).Fencepost.ServerTLSCRLFile; got != crl {
		t.Errorf("the CRL file is %q, want %q", got, crl)
	}
}

// stateFileOfURL returns the path at which serve keeps the state of a URL.
func stateFileOfURL(t *testing.T, url string) string {
	t.Helper()
	described := supervisor.DescribeForStateFile(loadURL(t, url).Shards["main"], nil)
	files := statefile.ClaimDefaults(statefile.Process{IsOfURL: true, Shards: []statefile.Shard{described}})
	defer files.Release()
	return files.ByShard["main"].Path
}

func TestInitKeepsTheStateFileOfItsURL(t *testing.T) {
	inNewHome(t)
	served := stateFileOfURL(t, "postgres://app:p@pg1,pg2/shop")
	try.Must(t, os.WriteFile(served, []byte(`{"system_identifier":"7","timeline":2}`), 0o600))
	for _, c := range []struct{ file, args, state, says string }{
		{"same.toml", "postgres://ops2:q@pg2,pg1:5432", "", "Fencepost finds " + served},
		{"other.toml", "postgres://app:p@pg3,pg4", "other.state", ""},
		{"service.toml", "postgres://app:p@pg1,pg2 --service", "/var/lib/fencepost/main.state", "old='" + served},
		{"fleet.toml", "postgres://app:p@pg1,pg2 --join 10.0.0.9,10.0.0.10", "fleet.state", "old='" + served},
	} {
		out := try.Get(execute(strings.Fields("init " + c.file + " " + c.args)...))
		state := try.Get(config.Load(c.file)).Shards["main"].StateFile
		if state != c.state || !strings.Contains(out, c.says) || strings.Contains(out, served) != (c.says != "") {
			t.Errorf("%s: state_file is %s, want %s and %q in:\n%s", c.args, state, c.state, c.says, out)
		}
	}
}

func TestInitsAdviceCopiesTheWholeState(t *testing.T) {
	inNewHome(t)
	t.Setenv("XDG_STATE_HOME", filepath.Join(t.TempDir(), "it's $mine"))
	served := stateFileOfURL(t, "postgres://app:p@pg1,pg2/shop")
	now := shardstate.WallTime(time.Now())
	want := shardstate.Record{
		SystemID:      7,
		Floor:         shardstate.TimelineSighting{Timeline: 2, Host: "pg2:5432", Seen: now},
		WebhookNotice: &shardstate.WebhookNotice{Primary: "pg2:5432", Generation: 1, PostedAt: now},
		LostCommits:   lostcommits.List{{SystemID: 7, Timeline: 1, ForkLSN: 100, LostBytes: 8, Since: now}},
	}
	want.Primary.Set(now, shardstate.ElectedPrimary{Host: "pg2:5432", SystemID: 7, Timeline: 2, LSN: 200})
	try.Get(statefile.Disk{}.Save(served, want))

	out := try.Get(execute("init", "fleet.toml", "postgres://app:p@pg1,pg2", "--join", "10.0.0.9,10.0.0.10"))
	_, advice, _ := strings.Cut(out, "in place of NEW:\n\n")
	commands, _, _ := strings.Cut(advice, "\n\n")
	path := try.Get(config.Load("fleet.toml")).Shards["main"].StateFile
	try.Must(t, exec.Command("sh", "-ec", strings.Replace(commands, `"NEW`, `"`+path, 1)).Run())
	if got := (statefile.Disk{}).Load(path, zerolog.Nop()); !shardstate.Equal(got, want) {
		t.Errorf("the copy has\n%+v\nwant\n%+v\nafter the advice in:\n%s", got, want, out)
	}
}

func TestCommandsWithURLs(t *testing.T) {
	inNewHome(t)
	t.Setenv("GOOD", "postgres://app:secret@pg1,pg2/shop\n")
	t.Setenv("BAD", "postgres:/app:secret@pg1/shop")
	t.Setenv("EMPTY", "")
	ca := testcert.New(t).CA
	for _, c := range []struct{ args, want string }{
		{"check env:GOOD --strict", "URL: no problems; 1 shard, 2 databases, 1 user"},
		{"check -c env:GOOD --port 0", "URL: fencepost.listen_port = 0"},
		{"check postgres://app:secret@pg1", "URL: warning: the password is on the command line"},
		{"check postgres://app:secret@pg1?sslmode=verify-ca", "add sslrootcert=FILE"},
		{"check postgres://app:secret@pg1?sslmode=verify-ca --server-ca " + ca, "on the command line"},
		{"check postgres://app:secret@pg1?sslmode=require&sslrootcert=gone.crt", "cannot find the file that sslrootcert names"},
		{"init crl.toml postgres://app:secret@pg1?sslcrl=gone.crl --server-ca " + ca, "cannot find the file that sslcrl names"},
		{"check postgres://app:secret@pg1?sslrootcert=" + ca, "sslrootcert has no effect"},
		{"serve env:EMPTY", "EMPTY is empty or not set"},
		{"serve env:NO_SUCH_URL", "NO_SUCH_URL is empty or not set"},
		{"serve ENV:GOOD", "lower case"},
		{"serve env:postgres://app:secret@pg1", "without a dollar sign"},
		{"serve env:BAD", "env:BAD: a URL must begin with"},
		{"serve postgres//app:secret@pg1", "must begin with"},
		{"serve app:secret@pg1/shop", "must begin with"},
		{"serve jdbc:postgresql://pg1/shop?password=secret", "must begin with"},
		{"serve postgres://appsecret@pg1 --listen *", "there is no password"},
		{"serve postgres://app:file:%2Fsecret@pg1", "begin with env: or file:"},
		{"serve postgres://app:secret%E9@pg1", "UTF-8"},
		{"serve f.toml --port 7000", "--port does not apply to a settings file"},
		{"serve --config=", "check that the variable is set"},
		{"explain env:GOOD", "takes no URL"},
		{"top postgress://app:secret@pg1", "takes no URL"},
		{"explain --port 7", "you run no process on port 7"},
		{"init postgres://app:secret@pg1, pg2/shop", "empty entry"},
		{"serve postgres://app:secret@pg1, pg2/shop", "without spaces"},
		{"check -c postgres://app:secret@pg1 ,pg2/shop", "without spaces"},
		{"init postgres://app:secret@pg1 ,pg2", "without spaces"},
		{"init postgress://app:secret@pg1", "must begin with"},
		{"init env:GOOD --user other", "leave out --hosts and --user"},
		{"init env:GOOD env:GOOD", "at most one URL"},
		{"init postgres://app@pg1", "an answer or --password is needed"},
		{"init postgres://app@pg1/shop --password env:GOOD", "-U app shop"},
		{"init fleet.toml env:GOOD --join 10.0.0.9,10.0.0.10", "Wrote fleet.toml for all members"},
	} {
		if out, _ := execute(strings.Fields(c.args)...); !strings.Contains(out, c.want) || strings.Contains(out, "secret") {
			t.Errorf("%s: want %q, got:\n%s", c.args, c.want, out)
		}
	}
}

func TestImageUsesDatabaseURLOnlyWithoutAFile(t *testing.T) {
	if !isFileMissing(defaultConfigPath) {
		t.Skip("this machine has settings of its own")
	}
	inNewHome(t)
	says := func(want string) {
		t.Helper()
		if out, _ := execute("check"); !strings.Contains(out, want) {
			t.Errorf("want %q, got:\n%s", want, out)
		}
	}
	t.Setenv("DATABASE_URL", "postgres://app:secret@pg1/shop")
	says("there is no settings file")
	t.Setenv(envInImage, "1")
	says("URL: no problems")
	t.Setenv("DATABASE_URL", "")
	says("or set DATABASE_URL")
	t.Setenv("DATABASE_URL", "postgres://app:secret@pg1/shop")
	try.Get(execute("init", "env:DATABASE_URL"))
	says("fencepost.toml: no problems")
}
