package config

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/internal/auth/hba"
	"fencepost/internal/auth/pam"
)

// folder writes files to a folder and returns the path of the settings file there.
func folder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "f.toml")
}

const listed = "[fencepost]\nauth_file = \"userlist.txt\"\n" + unasked + databases

// TestUserlist: a userlist.txt as PgBouncer reads it, read again when it has changed, and what is wrong in one.
func TestUserlist(t *testing.T) {
	path := folder(t, map[string]string{"f.toml": listed + users, "userlist.txt": "; people\n\"odd \"\"name\"\"\" \"pass \"\"word\" \"old\"\n\n\"app\" \"other\"\n\"none\" \"\"\n\"twice\" \"1\"\n\"twice\" \"2\"\n"})
	c, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{`odd "name"`: `pass "word`, "app": "s3cret", "none": "", "twice": "2"} {
		if u := c.Users[name]; u == nil || u.Password.Reveal() != want {
			t.Errorf("%s: %+v", name, u)
		}
	}
	file := filepath.Join(filepath.Dir(path), "userlist.txt")
	if len(c.Users) != 4 || len(c.Warnings()) > 0 || c.Changed() != "" {
		t.Errorf("%d users, warnings %v, changed: %s", len(c.Users), c.Warnings(), c.Changed())
	}
	if os.WriteFile(path, []byte("half of a fi"), 0o600) != nil || os.WriteFile(file, []byte(`"new" "x"`), 0o600) != nil {
		t.Fatal("cannot write")
	}
	if now := c.Changed(); !strings.HasPrefix(now, file+" (9 bytes, ") {
		t.Errorf("changed: %s", now)
	}
	if c, err = c.Again(); err != nil || c.Users["new"] == nil || c.Users["none"] != nil || c.Users["app"] == nil {
		t.Errorf("%v, %v", c, err)
	}
	for line, want := range map[string]string{
		`user "x"`: "must begin with a name", `"user"`: "followed by a secret", `"user" "x`: "followed by a secret", `"user`: "must begin with a name", `"" "x"`: "the name is empty",
		"\"a\x01\" \"hidden\"": "control characters", `"a" "SCRAM-SHA-256$hidden"`: "not a whole one",
	} {
		_, err := Load(folder(t, map[string]string{"f.toml": listed, "userlist.txt": "\n" + line}))
		if err == nil || !strings.Contains(err.Error(), "fencepost.auth_file: userlist.txt:2: ") || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// Rules and maps are read with the settings, and every mistake is named with its line.
func TestRules(t *testing.T) {
	const head = "[fencepost]\nauth_type = \"hba\"\n"
	files := map[string]string{"f.toml": head + "auth_hba_file = \"hba\"\nauth_ident_file = \"ident\"\n" + unasked + databases + users,
		"hba": "local all all peer map=m\nhost all all samehost md5\n", "ident": "m root app\n"}
	c, err := Load(folder(t, files))
	if err != nil {
		t.Fatal(err)
	}
	if r := c.Rules.Find(hba.Client{User: "x", Database: "y", Addr: netip.MustParseAddr("127.0.0.1")}); r == nil || r.Method != hba.MD5 || !c.Maps.Allows("m", "root", "app") {
		t.Errorf("%v", r)
	}
	files["hba"], files["ident"] = "local all all peer map=k\nhost all\n", "m\n"
	if _, err := Load(folder(t, files)); err == nil || strings.Count(err.Error(), "\n") != 1 || !strings.Contains(err.Error(), "hba:2: ") || !strings.Contains(err.Error(), "ident:1: ") {
		t.Errorf("%v", err)
	}
	files["hba"], files["ident"] = "local all all peer map=k\n", "m root app\n"
	if c, err := Load(folder(t, files)); err != nil || len(c.Warnings()) != 1 || !strings.Contains(c.Warnings()[0].Rule, `hba:1: there is no map "k"`) {
		t.Errorf("%v", err)
	}
	check(t, head+unasked+databases+users, `f.toml:1: fencepost.auth_hba_file: must be set: auth_type is "hba"`)
}

func TestRulesFromADirectory(t *testing.T) {
	path := folder(t, map[string]string{
		"f.toml":    "[fencepost]\nauth_type = \"hba\"\nauth_hba_file = \"hba\"\n" + unasked + databases + users,
		"hba":       "include_dir .\n",
		"1.conf":    "local all bob reject\n",
		"2.conf":    "local all all md5\n",
		"0.conf.no": "local all all trust\n",
	})
	c, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	for user, want := range map[string]hba.Method{"bob": hba.Reject, "alice": hba.MD5} {
		if r := c.Rules.Find(hba.Client{User: user, Database: "app"}); r == nil || r.Method != want {
			t.Errorf("%s meets the rule %+v, want %s", user, r, want)
		}
	}
}

// TestLookups: who looks up users, where; and that a name that is no database is looked up as well.
func TestLookups(t *testing.T) {
	c := load(t, "[fencepost]\nauth_user = \"asker\"\n"+unasked+databases+"[databases.own]\nshard = \"main\"\nauth_user = \"other\"\nauth_query = \"x $1\"\nauth_dbname = \"app\"\n"+
		users+"[users.asker]\npassword = \"p\"\n")
	for db, want := range map[string]string{"app": "asker app p", "own": "other app ", "nowhere": "asker app p", "fencepost": "-"} {
		got := "-"
		if l, ok := c.Lookup(db); ok {
			got = strings.Join([]string{l.User, l.Database.Name, l.Password.Reveal()}, " ")
		}
		if got != want {
			t.Errorf("%s: %s, want %s", db, got, want)
		}
	}
	check(t, "[fencepost]\nauth_dbname = \"ap\"\nauth_query = \"SELECT\"\n"+unasked+databases+"auth_query = \"$1\"\n"+users,
		`f.toml:2: fencepost.auth_dbname = "ap": must be the name of a [databases.NAME] section, did you mean app?`,
		`f.toml:3: fencepost.auth_query = "SELECT": must have $1, which stands for the user's name`,
		`f.toml:6: databases.app.auth_user: must be set, here or in [fencepost]: it runs auth_query`)
	check(t, "[fencepost]\nauth_type = \"any\"\n"+unasked+databases, `f.toml:5: databases.app.user: must be set: with auth_type "any" the client's user name is ignored`)
}

// FuzzUserlist: a line gives a name or says what is wrong.
func FuzzUserlist(f *testing.F) {
	for _, seed := range []string{`"a" "b"`, `"a""" "" "x"`, `; x`, `"`, ` "a"  "b`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		name, secrets, rule := parseUserlistLine(line)
		if none := [2]string{}; rule != "" && name != "" || name == "" && secrets != none && rule == "" {
			t.Errorf("%q: %q, %q, %q", line, name, secrets, rule)
		}
	})
}

// PAM is taken by a program that has it, and SHOW CONFIG keeps the directory's password to itself.
func TestOutsideServices(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"auth_type = 'pam'\n", "auth_type = 'hba'\nauth_hba_file = 'hba'\n"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "hba"), []byte("local all all pam"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := parse("f.toml", []byte("[fencepost]\n"+text+rest), osSecrets{dir: dir}); (err == nil) != pam.Built || err != nil && !strings.Contains(err.Error(), "-tags pam") {
			t.Errorf("%s: %v", text, err)
		}
	}
	for _, row := range load(t, "[fencepost]\nauth_ldap_options = 'ldapbindpasswd=hush'\n"+rest).Rows() {
		if strings.Contains(row.Value, "hush") {
			t.Errorf("%s shows the password", row.Key)
		}
	}
}
