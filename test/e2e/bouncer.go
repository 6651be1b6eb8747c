package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/product"
)

// Bouncer is a pooler that runs from a pgbouncer.ini, with a database of its own. $DIR, $PORT, $PGPORT, $DB and $PG in its files
// stand for what differs between runs.
type Bouncer struct {
	*Lab
	Place
	Dir, Program string
	Words        *strings.Replacer
	Zone         *Zone // the names that it can resolve; nil: the machine's
}

// PlainINI is followed by more lines of [pgbouncer], and other sections.
const PlainINI = `[databases]
app = $PG
other = $PG
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $PORT
unix_socket_dir = $DIR
logfile = $DIR/log
auth_type = trust
auth_file = $DIR/users
admin_users = ops
pool_mode = transaction
query_wait_notify = 0
`

// LayBouncer writes the files of a pooler in front of l's database.
func LayBouncer(t *testing.T, l *Lab, ini string) *Bouncer {
	t.Helper()
	dir, err := os.MkdirTemp("", "ini-") // short enough for a socket
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	Must(t, os.Chmod(dir, 0o777))
	b := &Bouncer{Lab: &Lab{T: t, Node: l.Node, DB: l.DB}, Place: Place{"ini", FreeAddr(t), "app"}, Dir: dir}
	b.Program, err = Program()
	Must(t, err)
	b.Words = strings.NewReplacer("$DIR", dir, "$PORT", fmt.Sprint(b.Port()), "$PGPORT", fmt.Sprint(l.Node.Port), "$DB", l.DB,
		"$PG", fmt.Sprintf("host=127.0.0.1 port=%d dbname=%s", l.Node.Port, l.DB))
	b.File("pgbouncer.ini", ini)
	b.File("users", fmt.Sprintf("%q \"\"\n%q %q\n\"postgres\" \"\"\n\"ops\" \"\"\n", AnyUser, AppUser, AppPassword))
	return b
}

// BareLab is a database without a Fencepost in front of it.
func BareLab(t *testing.T) *Lab {
	n, db := NewDatabase(t, "18")
	return &Lab{T: t, Node: n, DB: db}
}

// File writes a file into the pooler's folder.
func (b *Bouncer) File(name, text string) {
	Must(b.T, os.WriteFile(filepath.Join(b.Dir, name), []byte(b.Words.Replace(text)), 0o644))
}

// Start starts a process, with a socket as systemd passes it unless that is nil, and waits until the process itself listens.
func (b *Bouncer) Start(socket *os.File, flags ...string) *exec.Cmd {
	b.T.Helper()
	argv := slices.Concat([]string{"sh", "-c", `LISTEN_PID=$$ exec "$@" pgbouncer.ini 2>>stderr`, "sh", b.Program}, flags)
	if b.Zone != nil {
		argv = b.Zone.run(argv...)
	}
	c := exec.Command(argv[0], argv[1:]...)
	c.Env = append(os.Environ(), product.StateIn(filepath.Join(b.Dir, "state-files")))
	if c.Dir = b.Dir; socket != nil {
		c.ExtraFiles, c.Env = []*os.File{socket}, append(c.Env, "LISTEN_FDS=1")
	}
	Must(b.T, c.Start())
	b.T.Cleanup(func() {
		log := b.Log()
		quit(c)
		if b.T.Failed() || strings.Contains(log, "] ERROR ") && b.Program != os.Getenv("FENCEPOST_PGBOUNCER") {
			b.T.Errorf("log:\n%.5000s", log)
		}
	})
	b.Logs(fmt.Sprintf(`\[%d\] LOG process up`, c.Process.Pid))
	return c
}

// quit ends a pooler at once. It is killed only if it does not obey, because a killed process leaves no counters for make cover.
func quit(c *exec.Cmd) {
	_ = c.Process.Signal(syscall.SIGQUIT) // It may have ended.
	kill := time.AfterFunc(2*time.Second, func() { _ = c.Process.Kill() })
	defer kill.Stop()
	_ = c.Wait()
}

// Log is what the pooler has printed so far.
func (b *Bouncer) Log() string {
	text, _ := os.ReadFile(filepath.Join(b.Dir, "stderr")) // it may not be there yet
	return string(text)
}

// Logs waits until the log matches a pattern.
func (b *Bouncer) Logs(pattern string) {
	b.T.Helper()
	re := regexp.MustCompile(pattern)
	Await(b.T, "the log has "+pattern, func() bool { return re.MatchString(b.Log()) })
}

// Client logs in as AnyUser to app, unless params say otherwise.
func (b *Bouncer) Client(params ...string) *Raw {
	b.T.Helper()
	return MustLogin(b.T, b.Place, params...)
}

// Holder is a client inside a transaction.
func (b *Bouncer) Holder(params ...string) *Raw {
	c := b.Client(params...)
	c.Says(b.T, "C[BEGIN] Z[T]", Query("BEGIN"))
	return c
}
