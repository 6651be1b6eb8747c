package dropin

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	. "fencepost/test/e2e"
)

func TestMisspeltTLSKeyStopsAReloadAndAStart(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI)
	b.Start(nil)
	b.File("pgbouncer.ini", PlainINI+"client_tls_sslmod = require\n")
	if run(t.Context(), b, "ops", "", "pgbouncer", "RELOAD") == nil {
		t.Error("the reload succeeds")
	}
	b.Logs("did you mean client_tls_sslmode")
	b.File("stderr", "") // The error is expected.
	// The port is taken, so this process ends also if it skips the key.
	out, _ := exec.Command(b.Program, b.Dir+"/pgbouncer.ini").CombinedOutput()
	if !strings.Contains(string(out), "Error: pgbouncer.ini:14: client_tls_sslmod") {
		t.Errorf("start: %s", out)
	}
}

func TestRemarksInUserlist(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"auth_type = scram-sha-256\n")
	b.File("users", `"ops" "secret" "billing team"`+"\n(1 row)\n")
	b.Start(nil)
	b.Logs("third field in plain text is ignored")
	Must(t, run(t.Context(), b, "ops", "secret", "pgbouncer", "SHOW VERSION"))
	if run(t.Context(), b, "ops", "billing team", "pgbouncer", "SHOW VERSION") == nil {
		t.Error("a remark logs in as a password")
	}
}

// Monitoring reaches the consoles of other poolers through one of them.
func TestConsoleAsServer(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"[databases]\nconsole = host=127.0.0.1 port=$PORT dbname=pgbouncer pool_mode=session\n")
	b.Start(nil)
	Must(t, run(t.Context(), b, "ops", "", "console", "SHOW STATS"))
}

// run logs in with a password, and runs one command.
func run(ctx context.Context, b *Bouncer, user, password, database, sql string) error {
	c, err := pgconn.Connect(ctx, b.Words.Replace("host=127.0.0.1 port=$PORT sslmode=disable user="+user+" password='"+password+"' dbname="+database))
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	return c.Exec(ctx, sql).Close()
}
