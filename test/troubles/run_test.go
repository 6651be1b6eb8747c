//go:build linux

package troubles

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// run is one row with one pooler. A row changes the fields, and then calls start.
type run struct {
	t   *testing.T
	who pooler
	dir string // the pooler's working directory, with all its files
	// port is the pooler's. No other run has it, so that it also serves to make names and addresses unique.
	port int

	server   server
	settings settings
	uid      int      // the pooler runs as this account
	wrapper  []string // a command that runs the shell
	shell    []string // commands that run as root in the pooler's process, before it becomes the pooler

	process *program.Process
	failure string // what the row expects, as in outcome
	judged  bool   // a client was tried for the verdict
}

func newRun(t *testing.T, who pooler, shared server, failure string) *run {
	r := &run{t: t, who: who, server: shared, failure: failure}
	account, err := program.ServerAccount()
	r.must(err)
	r.uid = int(account.Uid)
	r.dir, err = program.Folder("", "trouble", account)
	r.must(err)
	t.Cleanup(func() { os.RemoveAll(r.dir) })
	port, held, err := pgcluster.ReservePort()
	r.must(err)
	t.Cleanup(func() { held.Close() })
	r.port = port
	r.settings = usualSettings(r)
	r.write("userlist.txt", `"app" "secret"`+"\n")
	r.mkdir("disk")
	return r
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// pass lets a trouble last. A busy machine makes it last longer, which no row minds.
func (r *run) pass(d time.Duration) { r.must(poll.For(r.t.Context(), d)) }

// before adds a shell command that prepares the pooler's process, such as ulimit. The pooler is not started if it fails.
func (r *run) before(command string) { r.shell = append(r.shell, command) }

// start writes the settings, and starts the pooler. A pooler that does not listen has failed the row.
func (r *run) start() {
	r.write(r.settingsFile(), r.settings.text(r.who))
	argv := programs.Fencepost
	if r.who == pgBouncer {
		argv = programs.PgBouncer
	}
	id := strconv.Itoa(r.uid)
	shell := []string{"sh", "-ec", strings.Join(append(r.shell, `exec "$@"`), "\n"), "sh"}
	asAccount := []string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups", "--pdeathsig", "keep"}
	var err error
	r.process, err = program.Start(program.Command{
		Name: string(r.who),
		Argv: slices.Concat(r.wrapper, shell, asAccount, argv, []string{r.path(r.settingsFile())}),
		Env:  []string{"PATH=" + os.Getenv("PATH")},
		Dir:  r.dir,
		Log:  r.path("stderr"),
	})
	r.must(err)
	r.t.Cleanup(func() {
		if r.t.Failed() {
			r.t.Logf("the end of the log:\n%s", program.Tail(r.log(), 15))
		}
		r.must(r.process.Kill())
	})
	try.To(r.process.Listening(r.t.Context(), poll.Patience, r.addr("127.0.0.1")))
}

// startWell starts a pooler that has no trouble yet, and makes sure that it works.
func (r *run) startWell() {
	r.t.Helper()
	var err error
	func() {
		defer try.Catch(&err)
		r.start()
	}()
	r.must(err)
	r.must(r.visit(poll.Patience, "127.0.0.1", "secret"))
}

func (r *run) signal(s syscall.Signal) { r.must(r.process.Signal(s)) }

// reload sends SIGHUP, and waits until the pooler has logged something about it.
func (r *run) reload() {
	mentions := func() int { return strings.Count(r.log(), "SIGHUP") + strings.Count(r.log(), "reload") }
	before := mentions()
	r.signal(syscall.SIGHUP)
	r.witness("the pooler has got SIGHUP", func() bool { return mentions() > before })
}

// servesUntilStopped is serves, after which SIGTERM must end the pooler.
func (r *run) servesUntilStopped() {
	r.serves()
	try.To(r.process.Stop(syscall.SIGTERM, poll.Patience))
}

func (r *run) log() string { return program.ReadLog(r.path("stderr")) }

func (r *run) settingsFile() string {
	if r.who == withTOML {
		return "fencepost.toml"
	}
	return "pgbouncer.ini"
}

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }

// write makes a file that everybody may read, or changes one in place.
func (r *run) write(name, text string) { r.must(os.WriteFile(r.path(name), []byte(text), 0o644)) }

func (r *run) remove(name string) { r.must(os.RemoveAll(r.path(name))) }

// mkdir makes a folder in which every account may write.
func (r *run) mkdir(name string) {
	r.must(os.Mkdir(r.path(name), 0o777))
	r.must(os.Chmod(r.path(name), 0o777))
}

// giveToRoot makes a file unreadable for the pooler's account.
func (r *run) giveToRoot(name string) {
	r.must(os.Chown(r.path(name), 0, 0))
	r.must(os.Chmod(r.path(name), 0o600))
}
