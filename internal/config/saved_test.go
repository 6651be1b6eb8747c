package config

import (
	"maps"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/internal/auth/hba"
	"fencepost/soak/rig/testcert"
	"fencepost/test/kit/saved"
)

// Every file means the same in every form; above all a reject rule holds for the first name of an @file.
func TestFilesAsSaved(t *testing.T) {
	pair := testcert.New(t).Issue("proxy", nil)
	for name, form := range saved.Forms {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, text := range map[string]string{
				"f.toml": "[fencepost]\n# it's a comment\nauth_type = \"hba\"\nauth_file = \"users\"\nauth_hba_file = \"hba\"\nauth_ident_file = \"ident\"\n" +
					"client_tls_sslmode = \"require\"\nclient_tls_cert_file = \"" + form.Copy(t, pair.Cert) + "\"\nclient_tls_key_file = \"" + form.Copy(t, pair.Key) + "\"\n" +
					unasked + databases + "[users.app]\npassword = \"file:secret\"\n",
				"users":  "\"zoë\" \"1\"\n; a comment\n\"bob\" \"2\"\n",
				"hba":    "host all @banned all reject\n# a comment\ninclude more\n",
				"more":   "local all all peer \\\n map=m\nhost all all all trust\n",
				"banned": "mallory\n# a comment\neve\n",
				"ident":  "m root app\nm ops bob\n",
				"secret": "pässword\n",
			} {
				form.Write(t, filepath.Join(dir, file), text)
			}
			c, err := Load(filepath.Join(dir, "f.toml"))
			if err != nil {
				t.Fatal(err)
			}
			for user, want := range map[string]string{"zoë": "1", "bob": "2", "app": "pässword"} {
				if u := c.Users[user]; u == nil || u.Password.Reveal() != want {
					t.Errorf("%s lacks the password %q", user, want)
				}
			}
			for user, want := range map[string]hba.Method{"mallory": hba.Reject, "eve": hba.Reject, "bob": hba.Trust} {
				if r := c.Rules.Find(hba.Client{User: user, Database: "app", Addr: netip.IPv6Loopback()}); r == nil || r.Method != want {
					t.Errorf("%s meets %v, want %s", user, r, want)
				}
			}
			if !c.Maps.Allows("m", "root", "app") || !c.Maps.Allows("m", "ops", "bob") {
				t.Error("a line of the map is lost")
			}
		})
	}
}

// cleanFiles are settings that use each kind of file of users and rules.
var cleanFiles = map[string]string{
	"f.toml": "[fencepost]\nauth_type = \"hba\"\nauth_file = \"users\"\nauth_hba_file = \"hba\"\nauth_ident_file = \"ident\"\n" +
		unasked + databases + "[users.app]\npassword = \"file:secret\"\n",
	"users":  "\"bob\" \"hunter2\"\n",
	"hba":    "host all @banned all reject\ninclude_if_exists more\n",
	"more":   "host all all all trust\n",
	"banned": "mallory\n",
	"ident":  "m root app\n",
	"secret": "hunter2\n",
}

// loadWith loads cleanFiles, of which some are replaced.
func loadWith(t *testing.T, replaced map[string]string) *Config {
	t.Helper()
	files := maps.Clone(cleanFiles)
	maps.Copy(files, replaced)
	c, err := Load(folder(t, files))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A file that would be misread stops a start and a reload. The error says where and why, and quotes nothing.
func TestStrayCharactersAreRefused(t *testing.T) {
	const inUTF16 = "\xff\xfe#\x00\n\x00"
	for _, c := range []struct{ file, text, want string }{
		{"f.toml", "[fencepost]\rlisten_port = 1\r", "f.toml:1: not valid TOML: there is a carriage return"},
		{"f.toml", "[fencepost]\n# hunter2\rauth_type = 'trust'\n", "f.toml:2: not valid TOML: there is a carriage return"},
		{"f.toml", "[fencepost]\r\nlisten_port = 1\r", "f.toml:2: not valid TOML: this line has an invisible character"},
		{"f.toml", "[fencepost]\n\ufeff[users.a]\n", "f.toml:2: not valid TOML: there is an invisible byte order mark"},
		{"f.toml", "[fencepost]\n\ufeff# a comment\n", "f.toml:2: not valid TOML: there is an invisible byte order mark"},
		{"f.toml", "[users.a]\npassword = 'hunter2\x00'\n", "f.toml:2: not valid TOML: there is a zero byte"},
		{"f.toml", "#\x00\n\x00", "f.toml:1: not valid TOML: there is a zero byte"},
		{"f.toml", inUTF16 + "#", "f.toml: line 2: the file is in UTF-16, but is cut off"},
		{"users", "\"bob\" \"hunter2\"\r\"ann\" \"x\"\r", `"users": cannot be read: line 1: there is a carriage return`},
		{"users", "\"bob\" \"hunter2\"\n\ufeff\"bob\" \"new\"\n", `"users": cannot be read: line 2: there is an invisible byte order mark`},
		{"hba", "local all all md5\n# off:\rhost all all all trust\n", "cannot read hba: line 2: there is a carriage return"},
		{"more", "host all all all trust\x00\n", "hba:2: cannot read more: line 1: there is a zero byte"},
		{"banned", "mallory\n\ufeffeve\n", "hba:1: cannot read banned: line 2: there is an invisible byte order mark"},
		{"banned", "e\x00v\x00e\x00\n\x00", "hba:1: cannot read banned: line 1: there is a zero byte"},
		{"banned", inUTF16 + "e\x00v\x00e", "hba:1: cannot read banned: line 2: the file is in UTF-16, but is cut off"},
		{"ident", "m root app\rm ops bob\r", "cannot read ident: line 1: there is a carriage return"},
		{"secret", "\ufeff\ufeffhunter2\n", `the file "secret" cannot be read: line 1: there is an invisible byte order mark`},
		{"secret", "\xff\xfea\x00b", `the file "secret" cannot be read: line 1: the file is in UTF-16, but is cut off`},
	} {
		running := loadWith(t, nil)
		saved.Forms["plain"].Write(t, filepath.Join(filepath.Dir(running.Path), c.file), c.text)
		loads := map[string]func() (*Config, error){"start": func() (*Config, error) { return Load(running.Path) }, "reload": running.Reload}
		if c.file != "f.toml" {
			loads["watched file"] = running.Again
		}
		for name, load := range loads {
			next, err := load()
			if next != nil || err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s with %s = %q: %v, want %s", name, c.file, c.text, err, c.want)
			} else if strings.Contains(err.Error(), "hunter2") || strings.ContainsAny(err.Error(), "\x00\r\ufeff") {
				t.Errorf("the error quotes the file: %q", err)
			}
		}
	}
}

// An editor leaves a byte order mark in a file that it has emptied.
func TestAccessIsRemovedInEveryForm(t *testing.T) {
	for name, form := range saved.Forms {
		running := loadWith(t, nil)
		for _, file := range []string{"users", "hba", "secret"} {
			form.Write(t, filepath.Join(filepath.Dir(running.Path), file), "")
		}
		next, err := running.Reload()
		if err != nil || next.Users["bob"] != nil || len(next.Rules.All()) != 0 || next.Users["app"].Password.IsSet() {
			t.Errorf("%s: access stays: %v", name, err)
		}
	}
}

func TestPasswordsKeepTheirBytes(t *testing.T) {
	c := loadWith(t, map[string]string{
		"users":  "\ufeff\"bob\" \"caf\xe9\"\r\n\"ann\" \"a\ufffd\"\r\n",
		"secret": "\ufeffa\rb\xe9\r\n",
		// These characters stand in the file without an escape, as init and import write them.
		"f.toml": cleanFiles["f.toml"] + "[users.old]\npassword = \"\ufeffcaf\ufffd\"\n",
	})
	for user, want := range map[string]string{"bob": "caf\xe9", "ann": "a\ufffd", "app": "a\rb\xe9", "old": "\ufeffcaf\ufffd"} {
		if got := c.Users[user].Password.Reveal(); got != want {
			t.Errorf("%s has the password %q, want %q", user, got, want)
		}
	}
	if len(c.Warnings()) > 0 {
		t.Errorf("warnings: %v", c.Warnings())
	}
}

// Commands must reach the running process after it has refused a reload.
func TestConsoleIsFoundDespiteAStrayCharacter(t *testing.T) {
	c, ok := LoadForConsole(folder(t, map[string]string{"f.toml": "\ufeff[fencepost]\nlisten_port = 7\n# a\rb\n"}))
	if !ok || c.Fencepost.ListenPort != 7 {
		t.Error("the port is not found")
	}
}

func TestSpellingIsShown(t *testing.T) {
	for line, want := range map[string]string{
		`query_timeout = 30`:      `such as "30s"`,
		`query_timeout = "30"`:    `such as "30s"`,
		`tcp_user_timeout = 1500`: `such as "1500ms"`,
		`query_timeout = 30s`:     `write query_timeout = "30s"`,
		`log_connections = "on"`:  "write true, without quotes",
		`log_connections = "Off"`: "write false, without quotes",
		`log_connections = on`:    "write log_connections = true",
		`max_user_conections = 1`: "did you mean max_user_connections?",

		"[shards.a]\nhosts = [\"postgres://u:hunter2@db:5433/app\"]":            `write hosts = ["db:5433"]`,
		"[shards.a]\nhosts = \"postgresql://a,[::1]:2?password=hunter2\"":       `write hosts = ["a:5432", "[::1]:2"]`,
		"[shards.a]\nhosts = [{ addr = \"postgres://hunter2:1/x@db/app\" }]":    `write hosts = ["HOST:5432"]`,
		"[shards.a]\nhosts = [\"postgres://db/app?password=a@hunter2\"]":        `write hosts = ["HOST:5432"]`,
		"[databases.a]\nhosts = [\"postgres:///app?host=/run/postgresql&x=1\"]": `write hosts = ["HOST:5432"]`,
	} {
		_, err := Parse("f.toml", []byte("[fencepost]\n"+line+"\n"+rest))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}
