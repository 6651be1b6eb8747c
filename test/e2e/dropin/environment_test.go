package dropin

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	. "fencepost/test/e2e"
)

// libpqVariables name a secret, and would break every login to the server if pgconn saw them.
var libpqVariables = []string{"PGPASSWORD=" + AppPassword, "PGOPTIONS=-c no_such_setting=1", "PGSERVICE=none", "PGTARGETSESSIONATTRS=standby"}

// "env:PG…" is read like any other variable, also at a reload, and libpq's variables still have no effect of their own.
func TestSecretFromALibpqVariable(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "18")
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Env: libpqVariables,
		Sections: "[users.app]\npassword = 'env:PGPASSWORD'"})}
	for range 2 {
		MustLogin(t, l.Transaction(), "user", AppUser).Asks(t, "SELECT current_user", AppUser)
		l.Command("RELOAD")
		l.Command("RECONNECT")
	}
}

// A process in the background reads the settings anew.
func TestLibpqVariablesReachTheBackground(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"pidfile = $DIR/pid\nadmin_http_password = env:PGPASSWORD\n")
	c := exec.CommandContext(t.Context(), b.Program, "pgbouncer", "-d", "pgbouncer.ini")
	c.Dir, c.Env = b.Dir, append(os.Environ(), libpqVariables...)
	out, err := c.CombinedOutput()
	Must(t, err, string(out))
	pid, err := strconv.Atoi(strings.TrimSpace(File(t, b.Dir+"/pid")))
	Must(t, err)
	defer syscall.Kill(pid, syscall.SIGKILL)
	b.Client().Asks(t, "SELECT 1", "1")
}
