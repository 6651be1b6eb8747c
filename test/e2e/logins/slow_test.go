package logins

import (
	"fmt"
	"net"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// A directory may need as long as client_login_timeout allows, as one does that waits for a second factor.
func TestSlowDirectory(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	user := newAccount(l, SCRAMUsers, "in the tree")
	d := plant(t, testcert.New(t), map[string]string{user.name: user.password})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	defer ln.Close()
	go func() {
		if c, err := ln.Accept(); err == nil {
			time.Sleep(11 * time.Second) // The delay is the input.
			d.serve(c, nil)
		}
	}()
	options := fmt.Sprintf(`ldapprefix="uid=" ldapsuffix=%q ldapserver=127.0.0.1 ldapport=%d`, people, ln.Addr().(*net.TCPAddr).Port)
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
