package pgbouncer

import (
	"crypto/md5" //nolint:gosec // PostgreSQL's hash
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

const (
	readWrite    = " target_session_attrs=read-write"
	monitorLogin = "auth_type = trust\nmonitor_user = m\n"
)

func mustLoad(t *testing.T, databases, more string) *config.Config {
	t.Helper()
	c, err := loadText(t, databases, more)
	try.Must(t, err)
	return c
}

func shardOfDatabase(c *config.Config, name string) *config.Shard {
	return c.Shards[c.Databases[name].Shard]
}

func describeDatabase(c *config.Config, name string) string {
	s := shardOfDatabase(c, name)
	return fmt.Sprint(s.Addrs(), " ", s.Hosts[0].Role, " ", c.Databases[name].Target)
}

func TestHostsAndTargetOfALine(t *testing.T) {
	for line, want := range map[string]string{
		"host=b,a" + readWrite:                            "[a:5432 b:5432] auto read-write",
		"host=a" + readWrite:                              "[a:5432] auto read-write",
		"port=7" + readWrite:                              "[/tmp:7] auto read-write",
		"host=a,b port=5432,5433" + readWrite:             "[a:5432 b:5433] auto read-write",
		"host=a,a port=2,1" + readWrite:                   "[a:1 a:2] auto read-write",
		"host=a,A.,b" + readWrite:                         "[A.:5432 b:5432] auto read-write",
		"host=/run/pg,::1 port=1" + readWrite:             "[/run/pg:1 [::1]:1] auto read-write",
		"host='a, b' target_session_attrs = 'read-write'": "[a:5432 b:5432] auto read-write",
		`host=a,b target_session_attrs="Read-Write"`:      "[a:5432 b:5432] auto read-write",
		"host=a,b target_session_attrs=primary":           "[a:5432 b:5432] auto read-write",
		"host=a,b target_session_attrs=standby":           "[a:5432 b:5432] auto standby",
		"host=a,b target_session_attrs=prefer-standby":    "[a:5432 b:5432] auto prefer-standby",
		"host=a,b target_session_attrs=any":               "[a:5432 b:5432] auto read-write",
		"host=a,b target=any":                             "[a:5432 b:5432] auto any",
		"host=a,b target=any target_session_attrs=any":    "[a:5432 b:5432] auto any",
		"host=a target_session_attrs=standby":             "[a:5432] replica standby",
		"host=a,b target=read-write":                      "[a:5432 b:5432] auto read-write",
		"host=a,b target=standby":                         "[a:5432 b:5432] auto standby",
		"host=a target=read-write" + readWrite:            "[a:5432] auto read-write",
		"host=a target=read-write":                        "[a:5432] auto read-write",
		"host=b,a":                                        "[b:5432 a:5432] any read-write",
		"host=b,a dbname=app port=1":                      "[b:1 a:1] any read-write",
	} {
		c, err := loadText(t, line, "auth_type = trust")
		if err != nil {
			t.Errorf("%s: %v", line, err)
		} else if got := describeDatabase(c, "app"); got != want || c.Mistakes() != nil {
			t.Errorf("%s: %s, want %s; mistakes %v", line, got, want, c.Mistakes())
		}
	}
}

func TestRefusedLines(t *testing.T) {
	for _, c := range []struct{ lines, more, want string }{
		{"host=a,b target_session_attrs=read-only", "", `p.ini:2: target_session_attrs = "read-only": is not supported; write read-write, primary`},
		{"host=a,b target=master", "", `target = "master": is not supported`},
		{"host=a,b target_session_attrs=", "", "target_session_attrs: has no value"},
		{"host=a,b target_session_attrs=''", "", "target_session_attrs: has no value"},
		{"host=a,b target_session_attrs= password=hunter2", "", "target_session_attrs: has no value"},
		{"host=a,b target=standby" + readWrite, "", "contradicts"},
		{"host=a,b target_session_attr=read-write", "", "p.ini:2: target_session_attr: the key is unknown here, did you mean target_session_attrs?"},
		{"host=a,b Target-Session-Attrs=primary", "", "did you mean target_session_attrs?"},
		{"host=a,b traget_sesion_atrs=primary", "", "did you mean target_session_attrs?"},
		{"host=a,b session_attrs=primary", "", "did you mean target_session_attrs?"},
		{"host=a,b targetServerType=primary", "", "did you mean target_session_attrs?"},
		{"host=a,b traget=primary", "", "did you mean target_session_attrs?"},
		{"host=a,b", "target_session_attrs = read-write", "did you mean target_session_attrs on a line of [databases]?"},
		{"host=a,b", "listen_port = 1\n[failover]\ntarget_session_attrs = read-write", "on a line of [databases]?"},
		{"host=a port=1,2" + readWrite, "", "port: must be one port for all hosts"},
		{"host=a,b,c port=1,2" + readWrite, "", "port: must be one port for all hosts"},
		{"hosts=a,b" + readWrite, "", "list the servers in host"},
		{"host=a,b on_promotion=wait" + readWrite, "", `p.ini:2: on_promotion = "wait": must be one of`},
		{"host=a,b" + readWrite, "on_promotion = hold ; safer", "to a line of its own"},
		{"host=a,b" + readWrite, "monitor_password = hunter2", "p.ini:4: monitor_password: must be set together with monitor_user"},
		{"host=a,b monitor_password=hunter2" + readWrite + "\nb = host=b,a monitor_password=hunter22" + readWrite, "",
			"p.ini:3: monitor_password: must be the same as at p.ini:2"},
		{"host=a,b" + readWrite + "\nb = host=c,d" + readWrite, "state_file = s", "p.ini:3: state_file: is already used by p.ini:2, which has other hosts"},
		{"host=a,b" + readWrite + "\nb = host=b target_session_attrs=prefer-standby", "state_file = s", "list the same hosts on all lines"},
		{"host=a:5432,b:5432" + readWrite, "", "p.ini:2: host: must not contain a port; write it in port, as in host=pg1,pg2 port=5432"},
		{"host=a,[::1]:5433", "", "host: must not contain a port"},
	} {
		_, err := loadText(t, c.lines, c.more)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s with %q: %v, want %s", c.lines, c.more, err, c.want)
		}
	}
}

func TestKeysWithoutEffect(t *testing.T) {
	warned(t, "host=a,b load_balance_hosts=disable"+readWrite, monitorLogin, "load_balance_hosts: has no effect, because target_session_attrs")
	warned(t, "host=a,b on_promotion=hold", "", "on_promotion: has no effect without target_session_attrs")
	warned(t, "host=a,b", "state_file = s", "state_file: has no effect without target_session_attrs on a line")
	for more, want := range map[string]string{
		"[databases]\nb = host=a,b ;target_session_attrs=read-write": "the key is unknown",
		"system_identifier = 1": "convert the file with fencepost import",
	} {
		if err := mustLoad(t, "host=a", more).Mistakes(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", more, err, want)
		}
	}
}

func TestLinesShareTheirShard(t *testing.T) {
	included := plain.Write(t, t.TempDir()+"/more.ini", "ro = host=B,a port=2,1 target_session_attrs=standby on_promotion=hold\n")
	c := mustLoad(t, "host=a,b port=1,2"+readWrite+"\n%include "+included+"\n* = host=a,b port=1,2 target=any\n"+
		"other = host=a,b port=2,1"+readWrite+"\nplain = host=a,b port=1,2", monitorLogin)
	shared := shardOfDatabase(c, "app")
	if len(c.Shards) != 3 || shardOfDatabase(c, "ro") != shared || shardOfDatabase(c, "*") != shared || shared.OnPromotion != config.PromotionHold {
		t.Errorf("shards %v, of app %+v", c.Shards, shared)
	}
	for name, want := range map[string]string{"ro": "auto standby", "*": "auto any", "other": "auto read-write", "plain": "any read-write"} {
		if got := describeDatabase(c, name); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestShardNames(t *testing.T) {
	long := strings.Repeat("x", 60) + ".example"
	hostsByName := map[string]string{}
	for _, hosts := range []string{"pg2,pg1", "pg1_pg2", "pg1 port=1", "pg1-1", "/run/pg", "run-pg", "::1", "/", long + ".a", long + ".b"} {
		name := mustLoad(t, "host="+hosts+readWrite, monitorLogin).Databases["app"].Shard
		if other, isTaken := hostsByName[name]; isTaken {
			t.Errorf("%s and %s are both named %s", hosts, other, name)
		}
		hostsByName[name] = hosts
	}
	if hostsByName["pg1_pg2"] != "pg2,pg1" {
		t.Errorf("names: %v", hostsByName)
	}
}

func TestSettingsOfShards(t *testing.T) {
	c := mustLoad(t, "host=a,b"+readWrite+"\nown = host=c,d monitor_user=o state_file=/own on_promotion=follow max_lag_time=0"+readWrite+
		"\nreader = host=r target_session_attrs=standby",
		"monitor_user = m\nmonitor_password = p;#\nmonitor_dbname = d\nstate_file = \"state\"\non_promotion = 'hold'\nmax_lag_time = \"30s\"\nauth_type = trust")
	for name, want := range map[string]string{
		"app":    "m p;# d " + filepath.Dir(c.Path) + "/state hold 30s",
		"own":    "o  d /own follow 0s",
		"reader": "m p;# d  hold 30s",
	} {
		s := shardOfDatabase(c, name)
		got := fmt.Sprintf("%s %s %s %s %s %s", s.MonitorUser, s.MonitorPassword.Reveal(), s.MonitorDBName, s.StateFile, s.OnPromotion, s.MaxLagTime)
		if got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	if len(c.Warnings())+len(c.Advice()) > 0 {
		t.Errorf("warnings %v, advice %v", c.Warnings(), c.Advice())
	}
}

func TestAdviceNamesTheKeysOfTheINI(t *testing.T) {
	var got []string
	for _, advice := range mustLoad(t, "host=a,b target_session_attrs=prefer-standby", monitorLogin).Advice() {
		got = append(got, advice.At+" "+advice.Key)
	}
	if want := "[p.ini:2 max_lag_time]"; fmt.Sprint(got) != want {
		t.Errorf("advice on %v, want %s", got, want)
	}
}

func TestInterruptedRequestsOutlastAFailover(t *testing.T) {
	for _, c := range []struct {
		line, more string
		want       time.Duration
	}{
		{readWrite, "", 2 * time.Minute},
		{readWrite + " failover_max_reconnect=5", "", 5 * time.Second},
		{readWrite, "failover_max_reconnect = 7", 7 * time.Second},
		{"", "", 2 * time.Minute},
	} {
		cfg := mustLoad(t, "host=a,b"+c.line, monitorLogin+c.more)
		if got := cfg.Failover(cfg.Databases["app"], "u", "u").MaxReconnect; got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestLoginOfTheMonitors(t *testing.T) {
	key := strings.Repeat("A", 43) + "="
	verifier := `"app" "SCRAM-SHA-256$4096:c2FsdA==$` + key + ":" + key + "\"\n"
	hash := fmt.Sprintf("md5%x", md5.Sum([]byte("pold"))) //nolint:gosec // as above
	const lacksLogin = "p.ini:2: monitor_user: is not set"
	for _, c := range []struct{ line, more, users, login, warning string }{
		{"", "monitor_user = m\nmonitor_password = p", verifier, "m p", ""},
		{"", "monitor_user = m", verifier + `"m" "p"`, "m p", ""},
		{" user=owner password=p", "", verifier, "owner p", ""},
		{" user=owner password=" + hash, "", verifier, "owner " + hash, ""},
		{"", "auth_user = asker\nadmin_users = asker", verifier + `"asker" "p"`, "asker p", ""},
		{" auth_user=asker", "", `"asker" "` + hash + `"`, "asker " + hash, ""},
		{"", "auth_user = by_certificate\nadmin_users = ops", `"ops" "p"`, "by_certificate ", ""},
		{"", "", verifier + `"old" "` + hash + `"`, "old " + hash, ""},
		{"", "admin_users = ops", verifier + `"ops" "p"`, "ops p", "p.ini:2: monitor_user: should be set, with monitor_password"},
		{"", "", verifier, "app ", lacksLogin},
		{" user=owner", "", verifier, "owner ", lacksLogin},
	} {
		users := plain.Write(t, t.TempDir()+"/users", c.users)
		started := mustLoad(t, "host=a,b"+readWrite+c.line, "auth_file = "+users+"\n"+c.more)
		reloaded, err := started.Reload()
		try.Must(t, err)
		for _, cfg := range []*config.Config{started, reloaded} {
			user, password, _, _ := cfg.MonitorLogin(shardOfDatabase(cfg, "app"))
			var warnings []string
			for _, w := range cfg.Warnings() {
				warnings = append(warnings, w.At+": "+w.String())
			}
			isAsExpected := len(warnings) == 0 && c.warning == "" || len(warnings) == 1 && c.warning != "" && strings.HasPrefix(warnings[0], c.warning)
			if got := user + " " + password.Reveal(); got != c.login || !isAsExpected {
				t.Errorf("%+v: login %q, warnings %q", c, got, warnings)
			}
		}
	}
}

func TestImportKeepsTheShard(t *testing.T) {
	t.Chdir(t.TempDir())
	try.Must(t, os.Mkdir("etc", 0o700))
	plain.Write(t, "etc/secret", "p\n")
	plain.Write(t, "etc/p.ini", "[databases]\napp = host=a,b"+readWrite+"\nro = host=b,a target=standby\n[pgbouncer]\n"+monitorLogin+
		"monitor_password = file:secret\nstate_file = state\non_promotion = hold\nmax_lag_time = 30\n")
	ini, err := Load(try.Get(filepath.Abs("etc/p.ini")))
	try.Must(t, err)
	made, err := Import("etc/p.ini")
	try.Must(t, err)
	imported, err := config.Load(plain.Write(t, t.TempDir()+"/fencepost.toml", made.Text))
	try.Must(t, err)
	if !reflect.DeepEqual(ini.Shards, imported.Shards) || !reflect.DeepEqual(ini.Databases, imported.Databases) || len(made.Notes) > 0 {
		t.Errorf("the import differs from the ini; notes %v:\n%s", made.Notes, made.Text)
	}
	if s := shardOfDatabase(imported, "ro"); s.MonitorPassword.Reveal() != "p" || s.OnPromotion != config.PromotionHold {
		t.Errorf("shard %+v", s)
	}
}

func TestAdviceOnOverlappingLines(t *testing.T) {
	const complete = monitorLogin + "state_file = s\non_promotion = hold\nmax_lag_time = 30"
	for line, want := range map[string]string{
		"* = host=a": "p.ini:3 *: has no target_session_attrs, so it keeps using a:5432 after a failover, even as an old primary. " +
			"Unless that is intended, add target_session_attrs and copy host and port from p.ini:2",
		"* = host=x,B. port=5432":                    "keeps using b:5432",
		"* = host=a target=read-write state_file=t":  "lacks b:5432",
		"ro = host=b,c target_session_attrs=standby": "p.ini:3 ro: lacks a:5432, so it cannot check its standbys' lag against that server. Copy host and port from p.ini:2",
		"* = host=a state_file=t" + readWrite:        "p.ini:3 *: lacks b:5432, so it has no primary while that server is the primary. Copy host and port from p.ini:2",
		"* = host=x":                                 "",
		"* = host=a port=5433":                       "",
		"* = host=c,b,a" + readWrite:                 "",
		"* = host=x,y state_file=t" + readWrite:      "",
	} {
		c := mustLoad(t, "host=a,b,c"+readWrite+"\n"+line, complete)
		var got []string
		for _, advice := range c.Advice() {
			got = append(got, advice.At+" "+advice.String())
		}
		isAsExpected := want == "" && len(got) == 0 || want != "" && len(got) == 1 && strings.Contains(got[0], want)
		if !isAsExpected || len(c.Warnings()) > 0 {
			t.Errorf("%s: advice %q, warnings %v; want %q", line, got, c.Warnings(), want)
		}
	}
}

func TestReadersLineNeedsNoPrimary(t *testing.T) {
	const standby = " target_session_attrs=standby"
	for lines, want := range map[string]string{
		"host=b,c" + standby + "\nrw = host=a,b,c" + readWrite:              "[b:5432 c:5432] replica standby",
		"host=b,c" + standby + "\nrw = host=a,b" + readWrite:                "[b:5432 c:5432] replica standby",
		"host=a,b,c state_file=t" + standby + "\nrw = host=a,b" + readWrite: "[a:5432 b:5432 c:5432] auto standby",
	} {
		if got := describeDatabase(mustLoad(t, lines, monitorLogin+"state_file = s"), "app"); got != want {
			t.Errorf("%s: %s, want %s", lines, got, want)
		}
	}
}
