package e2e

import (
	"os/exec"
	"strings"
	"testing"
)

// A misspelt key fails check, and the start logs an error. With auth_type any a database without a user lets nobody in.
func TestMistakesInINI(t *testing.T) {
	t.Parallel()
	b := layBouncer(t, bareLab(t), plainINI+"auth_type = any\nclient_tls_sslmod = require\n[databases]\napp = $PG user="+anyUser)
	const hint = "client_tls_sslmod: has no effect; the key is unknown, did you mean client_tls_sslmode?"
	out, err := exec.Command(b.program, "check", b.dir+"/pgbouncer.ini").CombinedOutput()
	if err == nil || !strings.Contains(string(out), hint) || strings.Contains(string(out), "no problems") {
		t.Errorf("check: %v\n%s", err, out)
	}
	b.start(nil)
	b.logs(`\] ERROR settings: mistake at=pgbouncer.ini:\d+ .*did you mean client_tls_sslmode`)
	b.file("stderr", "") // the error is expected
	b.client("user", "anybody").close()
	c := mustDial(t, b.place.addr)
	defer c.close()
	if got, err := c.startup(version30, "user", anyUser, "database", "other"); err != nil || !strings.HasPrefix(got, "E[08P01]") {
		t.Errorf("a database without a user: %s, %v", got, err)
	}
	b.logs("closing because: bouncer config error")
}
