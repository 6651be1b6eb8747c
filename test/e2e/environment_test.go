package e2e

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// libpqVariables name a secret, and would break every login to the server if pgconn saw them.
var libpqVariables = []string{"PGPASSWORD=" + appPassword, "PGOPTIONS=-c no_such_setting=1", "PGSERVICE=none", "PGTARGETSESSIONATTRS=standby"}

// "env:PG…" is read like any other variable, also at a reload, and libpq's variables still have no effect of their own.
func TestSecretFromALibpqVariable(t *testing.T) {
	t.Parallel()
	n, db := newDatabase(t, "18")
	l := &lab{t: t, node: n, db: db, pooler: startPooler(t, settings{host: n.Addr(), dbname: db, env: libpqVariables,
		sections: "[users.app]\npassword = 'env:PGPASSWORD'"})}
	for range 2 {
		mustLogin(t, l.transaction(), "user", appUser).asks(t, "SELECT current_user", appUser)
		l.command("RELOAD")
		l.command("RECONNECT")
	}
}

// A process in the background reads the settings anew.
func TestLibpqVariablesReachTheBackground(t *testing.T) {
	t.Parallel()
	b := layBouncer(t, bareLab(t), plainINI+"pidfile = $DIR/pid\nadmin_http_password = env:PGPASSWORD\n")
	c := exec.CommandContext(t.Context(), b.program, "pgbouncer", "-d", "pgbouncer.ini")
	c.Dir, c.Env = b.dir, append(os.Environ(), libpqVariables...)
	out, err := c.CombinedOutput()
	must(t, err, string(out))
	pid, err := strconv.Atoi(strings.TrimSpace(file(t, b.dir+"/pid")))
	must(t, err)
	defer syscall.Kill(pid, syscall.SIGKILL)
	b.client().asks(t, "SELECT 1", "1")
}
