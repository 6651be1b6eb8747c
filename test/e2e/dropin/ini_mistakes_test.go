package dropin

import (
	"os/exec"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// A misspelt key fails check, and the start logs an error. With auth_type any a database without a user lets nobody in.
func TestMistakesInINI(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"auth_type = any\npool_mod = session\n[databases]\napp = $PG user="+AnyUser)
	const hint = "pool_mod: has no effect; the key is unknown, did you mean pool_mode?"
	out, err := exec.Command(b.Program, "check", b.Dir+"/pgbouncer.ini").CombinedOutput()
	if err == nil || !strings.Contains(string(out), hint) || strings.Contains(string(out), "no problems") {
		t.Errorf("check: %v\n%s", err, out)
	}
	b.Start(nil)
	b.Logs(`\] ERROR settings: mistake at=pgbouncer.ini:\d+ .*did you mean pool_mode`)
	b.File("stderr", "") // the error is expected
	b.Client("user", "anybody").Terminate()
	c := MustDial(t, b.Place.Addr)
	defer c.Terminate()
	if got, err := c.Startup(Version30, "user", AnyUser, "database", "other"); err != nil || !strings.HasPrefix(got, "E[08P01]") {
		t.Errorf("a database without a user: %s, %v", got, err)
	}
	b.Logs("closing because: bouncer config error")
}

// Without a password, check --connect reaches no server, and must not pass that off as a success.
func TestCheckSaysThatItCouldNotConnect(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"auth_type = md5\nauth_file =\n")
	out, err := exec.Command(b.Program, "check", "--connect", b.Dir+"/pgbouncer.ini").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "no server was tested") || strings.Contains(string(out), "no problems") {
		t.Errorf("check: %v\n%s", err, out)
	}
}
