package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestBlankLinesAfterASecret(t *testing.T) {
	for contents, want := range map[string]string{
		"pw\n\n": "pw", "pw\r\n\r\n\r\n": "pw", "pw\n \t\n": "pw", " pw \n\n": " pw ", "pw ": "pw ", "a\n\nb\n": "a\n\nb", "\n\n": "",
	} {
		c, err := Load(folder(t, map[string]string{"f.toml": rest + "[users.b]\npassword = 'file:secret'\n", "secret": contents}))
		switch {
		case want == "" && strings.Contains(fmt.Sprint(err), "is empty"):
		case err != nil:
			t.Errorf("%q: %v", contents, err)
		case c.Users["b"].Password.Reveal() != want:
			t.Errorf("%q gives %q, want %q", contents, c.Users["b"].Password.Reveal(), want)
		}
	}
}

func TestWarningsOfLiteralReferences(t *testing.T) {
	t.Setenv("HUNTER", "a secret that is long enough")
	const user, database, shard = "[users.b]\n", "[databases.b]\nshard = 'main'\n", "[shards.b]\nhosts = ['a']\nmonitor_user = 'm'\nmonitor_password = 'p'\n"
	const ldap = "[fencepost]\nauth_type = 'ldap'\nauth_ldap_options = 'ldapserver=a ldapbasedn=b ldapbinddn=c ldapbindpasswd="
	for text, want := range map[string]int{
		user + "password = '${HUNTER}'":                                              1,
		user + "password = '$HUNTER'":                                                1,
		user + "password = '$(HUNTER)'":                                              1,
		user + "password = ['env:HUNTER', 'a${HUNTER:-b}']":                          1,
		user + "password = 'env:HUNTER'":                                             0,
		user + "password = '$ecret${'":                                               0,
		user + "password_command = ['sh', '-c', 'echo ${HUNTER}']":                   0,
		user + "password_command = ['openssl', '-pass', 'env:HUNTER']":               0,
		database + "user = 'env:HUNTER'":                                             1,
		database + "dbname = '${HUNTER}'":                                            1,
		"[shards.b]\nhosts = ['env:5432']":                                           0,
		shard + "state_file = 'env:HUNTER'":                                          0,
		shard + "sources = [{url = 'webhook', secret = 'env:HUNTER'}]":               0,
		shard + "sources = [{url = 'webhook', secret = '${HUNTER_OF_THE_WEBHOOK}'}]": 1,
		"[fencepost]\nadmin_users = ['env:OPS']":                                     1,
		"[fencepost]\nauth_file = 'users'":                                           3,
		ldap + "env:HUNTER'":                                                         1,
		ldap + "${HUNTER}'":                                                          1,
	} {
		const users = `"x" "env:HUNTER"` + "\n" + `"y" "${HUNTER}"` + "\n" + `"z" "file:/HUNTER"` + "\n"
		c, err := Load(folder(t, map[string]string{"f.toml": text + "\n" + rest, "users": users}))
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		got := fmt.Sprint(c.Warnings())
		if strings.Count(got, "taken literally") != want || strings.Contains(got, "HUNTER") {
			t.Errorf("%s: %s, want %d warnings without the value", text, got, want)
		}
	}
}

// A password may begin with a dollar sign, and a warning would fail check --strict.
func TestPasswordWithADollarSignGetsOnlyAdvice(t *testing.T) {
	const ldap = "[fencepost]\nauth_type = 'hba'\nauth_hba_file = 'hba'"
	files := map[string]string{
		"users": `"x" "$TR0NG_PW"` + "\n",
		"hba":   "host all all all ldap ldapserver=a ldapbasedn=b ldapbinddn=c ldapbindpasswd=$TR0NG_PW\n",
	}
	for _, text := range []string{
		"[users.b]\npassword = '$TR0NG_PW'",
		"[users.b]\npassword = ['new', 'TR0NG${x}pw']",
		"[databases.b]\nshard = 'main'\nuser = 'u'\npassword = '$TR0NG_PW'",
		"[fencepost]\nauth_file = 'users'",
		ldap,
	} {
		files["f.toml"] = text + "\n" + rest
		c, err := Load(folder(t, files))
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		advice := fmt.Sprint(c.Advice())
		if len(c.Warnings()) > 0 || !strings.Contains(advice, "taken literally") || strings.Contains(advice, "TR0NG") {
			t.Errorf("%s: warnings %v and advice %s, want only advice, without the password", text, c.Warnings(), advice)
		}
	}
}
