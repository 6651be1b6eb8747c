package dropin

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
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

// Netdata's collector uses pgx's simple protocol. It checks the name and the first version number, and then reads four views.
func TestQueriesOfNetdata(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI)
	b.Start(nil)
	c, err := pgx.Connect(t.Context(), "postgres://ops@"+b.Place.Addr+"/pgbouncer?default_query_exec_mode=simple_protocol")
	Must(t, err)
	defer c.Close(t.Context())
	var version string
	Must(t, c.QueryRow(t.Context(), "SHOW VERSION;").Scan(&version))
	own, err := exec.Command(b.Program, "version").Output()
	Must(t, err)
	Same(t, "the version", version, "PgBouncer 1.26.0 compatible, "+strings.TrimSpace(string(own)))
	for _, view := range []string{"CONFIG", "DATABASES", "STATS", "POOLS"} {
		rows, _ := c.Query(t.Context(), "SHOW "+view+";") // The rows have the error too.
		_, err := pgx.CollectRows(rows, pgx.RowToMap)
		Must(t, err, view)
	}
}
