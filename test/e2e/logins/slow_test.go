package logins

import (
	"fmt"
	"testing"
	"time"

	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// A directory may need as long as client_login_timeout allows, as one does that waits for a second factor.
func TestSlowDirectory(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	user := newAccount(l, SCRAMUsers, "in the tree")
	d := plant(t, testcert.New(t), map[string]string{user.name: user.password})
	way := StartRelay(t, "127.0.0.1:"+d.plain)
	way.SetLate(relay.Late{}, relay.Late{Min: 11 * time.Second, Max: 11 * time.Second})
	options := fmt.Sprintf(`ldapprefix="uid=" ldapsuffix=%q ldapserver=127.0.0.1 ldapport=%d`, people, Place{Addr: way.Addr()}.Port())
	lines := []string{`auth_type = "ldap"`, fmt.Sprintf("auth_ldap_options = %q", options)}
	l.Pooler = StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: lines})
	Check(t, "a slow directory", user.at(l.Transaction(), user.password), nil, user.name)

	l.Pooler = StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: append(lines, `client_login_timeout = "3s"`)})
	Await(t, "the client hears that a silent directory has failed", func() bool {
		return user.at(l.Transaction(), user.password) == fmt.Sprintf("28000 LDAP authentication failed for user %q", user.name)
	})
}

func TestSlowAuthQuery(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `auth_type = "password"`, `auth_user = "`+AnyUser+`"`, `auth_query = "SELECT $1::text, 'secret' FROM pg_sleep(6)"`)
	user := newAccount(l, SCRAMUsers, "secret")
	Check(t, "a slow query", user.at(l.Transaction(), user.password), nil, user.name)
}
