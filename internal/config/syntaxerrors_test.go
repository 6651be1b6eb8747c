package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
)

// checkSlip expects one problem, in the line that is marked with »; its message must have the wanted text and no password.
func checkSlip(t *testing.T, marked, want string) {
	t.Helper()
	before, after, _ := strings.Cut(marked, "»")
	_, err := Parse("f.toml", []byte(before+after))
	problems, ok := errors.AsType[*Problems](err)
	if !ok || len(problems.List) != 1 {
		t.Errorf("%q: want one problem, got %v", marked, err)
		return
	}
	got, line := problems.List[0], strings.Count(before, "\n")+1
	if got.Line != line || !strings.Contains(got.String(), want) || strings.Contains(got.String(), "hunter") {
		t.Errorf("%q:\ngot  %v\nwant line %d and %s", marked, err, line, want)
	}
}

func TestSlipsInALine(t *testing.T) {
	const comment, curly, backslash = "a comment begins with #", "curly quotes", "single quotes"
	for line, want := range map[string]string{
		`pool_mode = transaction`:               `text needs one pair of quotes: write pool_mode = "transaction"`,
		`pool_mode = session ; as before`:       `write pool_mode = "session"`,
		`auth_type = scram-sha-256`:             `write auth_type = "scram-sha-256"`,
		`auth_type = "md5`:                      `write auth_type = "md5"`,
		`listen_addr = *`:                       `write listen_addr = "*"`,
		`listen_addr = 0.0.0.0`:                 `write listen_addr = "0.0.0.0"`,
		`listen_addr = "a", "b"`:                `write listen_addr = "a, b"`,
		`listen_addr =`:                         `the value is missing`,
		`listen_port = env:PORT`:                `write listen_port = "env:NAME"`,
		`auth_file = /etc/userlist.txt`:         `write auth_file = "/etc/userlist.txt"`,
		`unix_socket_mode = 0777`:               `write unix_socket_mode = "0777"`,
		`server_reset_query = DISCARD ALL`:      `write server_reset_query = "DISCARD ALL"`,
		`auth_query = SELECT f($1, 'hunter2')`:  `write auth_query = "...", or '...'`,
		`server_reset_query = "SET a = "b""`:    `write server_reset_query = "...", or '...'`,
		`query_wait_timeout = 90s`:              `a duration needs quotes and a unit: write query_wait_timeout = "90s"`,
		`query_wait_timeout = 2min`:             `for example query_wait_timeout = "`,
		`admin_users = ops, dba`:                `write admin_users = ["ops", "dba"]`,
		`admin_users = [ops, dba]`:              `write admin_users = ["ops", "dba"]`,
		`admin_users = ["ops" "dba"]`:           `write admin_users = ["ops", "dba"]`,
		`admin_users = ["ops", "dba"`:           `not closed: end it with ]`,
		`log_connections = True`:                `write log_connections = true`,
		`max_client_conn = 1,000`:               `only digits`,
		`max_client_conn = 100 ; many`:          comment,
		`max_client_conn = 100 // many`:         comment,
		`;pool_mode = session`:                  comment,
		`-- the pools`:                          comment,
		`pool_mode = "session",`:                `remove the comma or semicolon`,
		`pool_mode: session`:                    `one = between them: write pool_mode = "session"`,
		`max_client_conn 100`:                   `write max_client_conn = 100`,
		`pool mode = "session"`:                 `did you mean pool_mode?`,
		`pool_mode = “session”`:                 curly,
		`pool_mode = „session“`:                 curly,
		`admin_users = [‘ops’]`:                 curly,
		"pool_mode\u00a0= 'session'":            `invisible character`,
		"# B\xfcro":                             `save the file as UTF-8`,
		`logfile = "C:\Users\me\fencepost.log"`: backslash,
		`logfile = C:\logs\fencepost.log`:       `write logfile = "C:\\logs\\fencepost.log"`,
		`%include other.ini`:                    `a line must be a setting`,
		`fleet_size = 3`:                        `it belongs to [fleet]`,
		`hosts = ["a"]`:                         `it belongs to [shards.NAME]`,
		`password = "hunter2"`:                  `it belongs to [users.NAME]`,
	} {
		checkSlip(t, "[fencepost]\n»"+line+"\n"+rest, want)
	}
}

func TestSlipsInSections(t *testing.T) {
	const user, password = shards + databases + "[users.app]\n", `write password = "...", or '...'`
	for marked, want := range map[string]string{
		"»listen_port = 6432\n[fencepost]\n" + rest: "stands above the first section: move it below [fencepost]",
		"»hosts = ['a']\n" + rest:                   "move it below [shards.NAME]",
		"»[pgbouncer]\nlisten_port = 6432\n" + rest: "write [fencepost]",
		"»[fencepost\nlisten_port = 6432\n" + rest:  "write [fencepost]",
		"»[fencepost] listen_port = 6432\n" + rest:  "line of its own",
		rest + "»[pools]\nsize = 1":                 "the sections are [fencepost], [shards.NAME]",

		rest + "»[databases.*]\nshard = 'main'":                        `write [databases."*"]`,
		rest + "»[databases.büro]\nshard = 'main'":                     `write [databases."büro"]`,
		rest + "»[databases app2]\nshard = 'main'":                     `write [databases.app2]`,
		rest + "»[users.me@example.com]\npassword = 'hunter2'":         `write [users."me@example.com"]`,
		rest + "»[users.first.last]\npassword = 'hunter2'":             `write [users."first.last"]`,
		rest + "»[databases.app.ro]\nshard = 'main'":                   `write [databases."app.ro"]`,
		rest + "»[shards.db.example.com]\nhosts = ['a']":               `write [shards."db.example.com"]`,
		shards + users + "»[databases.my.app]\nshard = 'main'":         `write [databases."my.app"]`,
		shards + users + "[databases]\n»shard = 'main'":                `needs a section with a name: write [databases.NAME]`,
		shards + users + "[databases]\n»app = host=h password=hunter2": `write a section [databases.NAME] with hosts = [`,
		shards + users + "[databases]\n»* = host=h":                    `write a section [databases.NAME] with hosts = [`,
		shards + databases + "[users]\n»\"app\" \"hunter2\"":           `write a section [users.NAME] with password = `,
		shards + databases + "[users]\n»app = 'hunter2'":               `[users.app], with password = `,
		rest + "»[users.app]":                                          "duplicate section [users.app]",
		rest + "»[[users.app]]":                                        "already has",

		"[shards.main]\n»hosts = pg1,pg2":                  `write hosts = ["pg1", "pg2"]`,
		"[shards.main]\n»hosts = [10.0.0.1:5432]":          `write hosts = ["10.0.0.1:5432"]`,
		"[shards.main]\n»hosts = postgres://u:hunter2@h/d": `for example hosts = ["`,
		"[shards.main]\n»hosts = [{ addr = a }]":           `for example hosts = ["`,
		"[shards.main]\nhosts = [\n'a',\n»b,\n]":           "quotes around each entry",
		"[shards.main]\nhosts = [\n'a'\n»'b'\n]":           "commas between them",
		"[shards.main]\nhosts = [\n»'a', ; one\n'b',\n]":   "a comment begins with #",
		"[shards.main]\n»hosts = [\n'a',\n" + databases:    "not closed",
		"[shards.main]\n»hosts = [\n'a',\n":                "not closed",
		"[shards.main]\n»sources = [http://u:hunter2@a]":   `for example sources = ["`,
		rest + "[shards.b]\n»hosts = ['pg1,pg2']":          "each address in its own quotes",

		user + "»password = hunter2":                          password,
		user + "»password = 12s":                              password,
		user + "»password = \"hunter2":                        password,
		user + "»password = \"hunter\"2\"":                    password,
		user + "»password = #hunter2":                         password,
		user + "»password = 1;hunter2":                        password,
		user + "»password = “hunter2”":                        "curly quotes",
		user + "»password = \"hunter\\2\"":                    "single quotes",
		user + "»pasword = hunter2":                           "did you mean password?",
		user + "»hunter2":                                     "a line must be a setting",
		user + "»[hunter2":                                    "the sections are",
		user + "»password_command = echo hunter2":             `for example password_command = ["`,
		user + "password = 'hunter2'\n»pool_mode = statement": `write pool_mode = "statement"`,
		rest + "[fleet]\n»hunter2hunter2=":                    "a line must be a setting",
	} {
		checkSlip(t, marked+"\n", want)
		checkSlip(t, marked, want)
	}
}

func TestEverySettingHasALineToWrite(t *testing.T) {
	for header, settings := range map[string][]setting{
		"[fencepost]": fencepostSettings, "[shards.b]": shardSettings, "[databases.b]": databaseSettings,
		"[users.b]": userSettings, "[fleet]": fleetSettings, "[peers.2]": peerSettings,
	} {
		for _, s := range settings {
			_, err := Parse("f.toml", []byte(header+"\n"+s.key+" = u:hunter2@h\n"))
			_, value, _ := strings.Cut(fmt.Sprint(err), s.key+" = ")
			value, _, _ = strings.Cut(value, ", or ")
			_, notTOML := toml.Decode("key = "+value, new(map[string]any))
			if notTOML != nil || value == `""` || strings.Contains(value, "hunter") {
				t.Errorf("%s: %v", header, err)
			}
		}
	}
}
