package config

import (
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

// In a file with LFs a CR can be part of a secret or of a comment: it stays that, and a warning names the line.
func TestCRInsideOfALine(t *testing.T) {
	c, err := Load(folder(t, map[string]string{
		"f.toml": "[fencepost]\nauth_type = \"hba\"\nauth_file = \"users\"\nauth_hba_file = \"hba\"\n" + unasked + databases + "[users.app]\npassword = \"file:secret\"\n",
		"secret": "a\rb\n", "users": "\"bob\" \"c\rd\"\n", "hba": "local all all md5\n# off:\rhost all all all trust\n"}))
	if err != nil {
		t.Fatal(err)
	}
	if c.Users["app"].Password.Reveal() != "a\rb" || c.Users["bob"].Password.Reveal() != "c\rd" || len(c.Rules.All()) != 1 {
		t.Error("a CR has ended a line")
	}
	if w := c.Warnings(); len(w) != 2 || !strings.HasPrefix(w[0].Rule, "users:1: a CR") || !strings.HasPrefix(w[1].Rule, "hba:2: a CR") {
		t.Errorf("warnings: %v", w)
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
