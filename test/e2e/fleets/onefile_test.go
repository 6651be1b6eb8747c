package fleets

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/internal/wire"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	. "fencepost/test/e2e"
)

const sharedSettings = `
[fencepost]
listen_port = "env:PORT"
admin_http = ""
unix_socket_dir = %[1]q
auth_type = "trust"
admin_users = [%[2]q]
log_format = "json"
sigterm = "wait_for_clients"
[databases.app]
hosts = [{addr = %[3]q, role = "any"}]
dbname = %[4]q
[users.%[2]s]
password = "any"
[fleet]
secret_key = "c2l4dGVlbiBieXRlcyBvaw=="
name = "shared"
member = "env:MEMBER"
bind = "env:BIND"
join = [%[5]q]
`

// sharedFile is a fleet whose members differ only in their environment.
type sharedFile struct {
	*Lab
	program, dir, text string
	nextBind           string // The first one is in join.
}

func newSharedFile(t *testing.T) *sharedFile {
	dir, err := os.MkdirTemp("", "fp-") // The path of a socket must be short.
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	today, err := Program()
	Must(t, err)
	f := &sharedFile{Lab: BareLab(t), program: today, dir: dir, nextBind: FreeAddr(t)}
	f.text = fmt.Sprintf(sharedSettings, dir, AnyUser, f.Node.Addr(), f.DB, f.nextBind)
	Must(t, os.WriteFile(dir+"/shared.toml", []byte(f.text), 0o600))
	return f
}

// run returns as soon as the process listens, which may be before it has met the others.
func (f *sharedFile) run(at Place, argv ...string) {
	log := filepath.Join(f.dir, at.Name+".log")
	env := []string{"MEMBER=" + at.Name, fmt.Sprint("PORT=", at.Port()), "BIND=" + f.nextBind}
	env = append(env, "GOCOVERDIR="+os.Getenv("GOCOVERDIR")) // Under make cover, the program complains without it.
	f.nextBind = FreeAddr(f.T)
	p, err := program.Start(program.Command{Name: at.Name, Argv: argv, Dir: f.dir, Env: env, Log: log})
	Must(f.T, err)
	f.T.Cleanup(func() {
		Should(f.T, p.Kill())
		Should(f.T, product.Errors(at.Name, program.ReadLog(log)))
	})
	Await(f.T, at.Name+" listens", func() bool {
		Must(f.T, p.Alive())
		return strings.Contains(program.ReadLog(log), `"listening"`)
	})
}

func (f *sharedFile) start(name string) Place {
	at := Place{Name: name, Addr: FreeAddr(f.T), Database: "app"}
	f.run(at, f.program, "serve", "shared.toml")
	return at
}

func (f *sharedFile) startNumbered(path string, peerID uint16) Place {
	at := Place{Name: fmt.Sprint("numbered-", peerID), Addr: FreeAddr(f.T), Database: "app"}
	text := strings.Replace(f.text, `"env:PORT"`, fmt.Sprint(at.Port()), 1) + fmt.Sprintln("peer_id =", peerID)
	file := filepath.Join(f.dir, at.Name+".toml")
	Must(f.T, os.WriteFile(file, []byte(text), 0o600))
	f.run(at, path, "serve", file)
	return at
}

func peerIDOf(c *Raw) uint16 { return cancelkey.PeerIDOf(wire.CancelKey{PID: c.PID}) }

func cancelsThrough(t *testing.T, c *Raw, members ...Place) {
	t.Helper()
	for _, at := range members {
		Must(t, c.Begun("running", time.Minute))
		Must(t, c.Cancel(at.Addr))
		c.Hears(t, "a cancel at "+at.Name, "E[57014] Z[I]")
	}
}

func consoleRows(t *testing.T, at Place, command string) []product.Row {
	t.Helper()
	console := product.Console{Addr: at.Addr, User: AnyUser}
	defer console.Close()
	rows, err := console.Run(t.Context(), command)
	Must(t, err)
	return rows
}

func TestOneFileKeepsCancelsThroughReloadAndTakeover(t *testing.T) {
	t.Parallel()
	f := newSharedFile(t)
	first := f.start("first")
	client := MustLogin(t, first)
	second := f.start("second")
	cancelsThrough(t, client, second, first)

	consoleRows(t, first, "RELOAD")
	afterReload := MustLogin(t, first)
	cancelsThrough(t, afterReload, second)
	cancelsThrough(t, client, second)

	successor := first
	successor.Name = "successor"
	f.run(successor, f.program, "serve", "-R", "shared.toml")
	Await(t, "the successor takes the logins", func() bool { return peerIDOf(MustLogin(t, successor)) != peerIDOf(afterReload) })
	cancelsThrough(t, client, successor, second)
	cancelsThrough(t, MustLogin(t, successor), successor, second)
	for _, at := range []Place{successor, second} {
		MustLogin(t, at).Asks(t, fmt.Sprintf("SELECT pg_cancel_backend(%d)", client.PID), "t")
	}
}

func TestOneFileMemberYieldsItsPeerID(t *testing.T) {
	t.Parallel()
	f := newSharedFile(t)
	yielder := f.start("yielder")
	before := MustLogin(t, yielder)
	numbered := f.startNumbered(f.program, peerIDOf(before))
	var after *Raw
	Await(t, "new clients get another number", func() bool {
		after = MustLogin(t, yielder)
		return peerIDOf(after) != peerIDOf(before)
	})
	consoleRows(t, yielder, "RELOAD")
	Same(t, "the number after a reload", peerIDOf(MustLogin(t, yielder)), peerIDOf(after))
	third := f.start("third")
	awaitMembers(t, numbered, 3)
	awaitMembers(t, third, 3)

	release := f.Hold()
	bystander := MustLogin(t, numbered)
	Same(t, "the configured number", peerIDOf(bystander), peerIDOf(before))
	Must(t, bystander.Blocked("waiting"))
	for _, client := range []*Raw{before, after, MustLogin(t, numbered)} {
		cancelsThrough(t, client, yielder, numbered, third)
	}
	release()
	bystander.Hears(t, "a client with the same number", "C[DO] Z[I]")
}

func awaitMembers(t *testing.T, at Place, count int) {
	t.Helper()
	Await(t, at.Name+" knows the others", func() bool { return len(consoleRows(t, at, "SHOW FLEET")) == count })
}

func TestReleasedMemberBesideOneFile(t *testing.T) {
	t.Parallel()
	path, _ := ReleasedProgram(t)
	f := newSharedFile(t)
	released := f.startNumbered(path, 1)
	unnumbered := f.start("unnumbered")
	awaitMembers(t, released, 2)
	cancelsThrough(t, MustLogin(t, released), unnumbered)
	cancelsThrough(t, MustLogin(t, unnumbered), released)
}
