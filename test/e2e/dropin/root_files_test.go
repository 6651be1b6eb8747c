package dropin

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// Started as root, the pooler uses files that its user cannot read, also after a reload. It does not pass over a change to one.
func TestFilesThatOnlyRootCanRead(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can change its user")
	}
	b := LayBouncer(t, BareLab(t), "")
	pair := testcert.New(t).Issue("localhost", nil)
	Must(t, os.Mkdir(filepath.Join(b.Dir, "private"), 0o700))
	for name, text := range map[string]string{
		"private/key": File(t, pair.Key),
		"private/hba": "host all all all trust\n",
		"cert":        File(t, pair.Cert),
	} {
		b.File(name, text)
		Must(t, os.Chmod(filepath.Join(b.Dir, name), 0o600))
	}
	ini := PlainINI + `user = nobody
auth_type = hba
auth_hba_file = $DIR/private/hba
client_tls_sslmode = allow
client_tls_key_file = $DIR/private/key
client_tls_cert_file = $DIR/cert
server_tls_key_file = $DIR/private/key
server_tls_cert_file = $DIR/cert
`
	b.File("pgbouncer.ini", ini)
	users := filepath.Join(b.Dir, "users")
	Must(t, os.Chmod(users, 0o600))
	p := launch(b, stderrFile(b))
	p.awaitService(b)
	if status := File(t, fmt.Sprintf("/proc/%d/status", p.Process.Pid)); strings.Contains(status, "Uid:\t0") {
		t.Error("it runs as root")
	}
	b.Logs("only root can read.*private/key")

	b.File("pgbouncer.ini", ini+"[databases]\nadded = $PG\n")
	order(b, "RELOAD")
	order(b, "SET default_pool_size = 3")
	secured, err := pgconn.Connect(t.Context(), fmt.Sprintf("postgres://%s@%s/added?sslmode=require", AnyUser, b.Place.Addr))
	Must(t, err)
	Must(t, secured.Exec(t.Context(), "SELECT 1").Close())
	Must(t, secured.Close(t.Context()))

	b.File("users", File(t, users)+`"new" ""`+"\n")
	b.Logs("reload failed.*auth_file.*permission denied")
	Must(t, os.Chmod(users, 0o644))
	order(b, "RELOAD")
	Mentions(t, "SHOW USERS", order(b, "SHOW USERS"), "D[new")
}

// stderrFile is the file that Bouncer.Log reads.
func stderrFile(b *Bouncer) *os.File {
	f, err := os.Create(filepath.Join(b.Dir, "stderr"))
	Must(b.T, err)
	b.T.Cleanup(func() {
		Should(b.T, f.Close())
		if b.T.Failed() {
			b.T.Log(b.Log())
		}
	})
	return f
}
