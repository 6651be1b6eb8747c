package logins

import (
	"testing"
	"time"

	. "fencepost/test/e2e"
)

func TestConsoleSetIsLogged(t *testing.T) {
	t.Parallel()
	g := &Group{Lab: NewLab(t, "18")}
	g.Pooler.Tolerate("reload failed")
	console := g.Console()
	console.Does(t, "SET auth_type = trust")
	g.Logs("SET auth_type = trust", `"user":"ops"`)

	console.Does(t, "SET auth_ldap_options = 'ldapserver=localhost ldapbasedn=dc=test ldapbinddn=cn=a ldapbindpasswd=hunter2'")
	for _, key := range []string{"admin_http_password", "admin_http_pasword"} {
		if _, err := console.Query("SET " + key + " = 'hunter2'"); err == nil {
			t.Errorf("%s was set", key)
		}
	}
	console.Does(t, "SET log_level = error")
	g.Logs("SET log_level = error", `"user":"ops"`)
	if len(g.Pooler.Lines(time.Time{}, "hunter2")) > 0 {
		t.Error("the log has a password")
	}
}
