package cancel

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// A canceller is a driver that cancels its own statements, in every way that it has, on a version of the protocol.
type canceller struct {
	name string
	run  func(t *testing.T, l *Lab, at Place, protocol string)
}

var cancellers = []canceller{{"psql", cancelPsql}, {"pgx", cancelPgx}, {"psycopg", cancelPsycopg}}

// What drivers do to cancel works, on both versions of the protocol, over TCP and over unix sockets, towards the client
// and towards the server.
func TestDriversCancel(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"13", "14", "15", "16", "17", "18"} {
		t.Run("TCP, PostgreSQL "+version, func(t *testing.T) {
			t.Parallel()
			n, db := NewDatabase(t, version)
			p := StartPooler(t, Settings{Host: n.Addr(), DBName: db})
			front := StartRelay(t, p.Addr) // to see the keys
			l := &Lab{T: t, Node: n, DB: db, Pooler: p}
			cancelWithAll(t, l, Place{Name: "transaction", Addr: front.Addr(), Database: "transaction"}, front, cancellers)
		})
		if !EveryVersion && version != "14" && version != "18" {
			continue
		}
		t.Run("unix sockets, PostgreSQL "+version, func(t *testing.T) {
			t.Parallel()
			n, db := NewDatabase(t, version)
			p, addr := StartOnUnix(t, Settings{Host: net.JoinHostPort(n.SocketDir, strconv.Itoa(n.Port)), DBName: db})
			l := &Lab{T: t, Node: n, DB: db, Pooler: p}
			cancelWithAll(t, l, Place{Name: "session", Addr: addr, Database: "session"}, nil, cancellers)
		})
	}
}

// cancelWithAll has each of the drivers cancel. front, if there is one, has seen their cancel requests.
func cancelWithAll(t *testing.T, l *Lab, at Place, front *relay.Relay, all []canceller) {
	for protocol, secret := range map[string]int64{"3.0": 4, "3.2": 32} {
		for _, c := range all {
			t.Run(c.name+" "+protocol, func(t *testing.T) {
				if front != nil {
					front.Length.Store(0)
				}
				c.run(t, &Lab{T: t, Node: l.Node, DB: l.DB, Pooler: l.Pooler}, at, protocol)
				if front != nil && front.Length.Load() != 12+secret {
					t.Errorf("the last cancel request had %d bytes, want %d", front.Length.Load(), 12+secret)
				}
				l.AtRest()
			})
		}
	}
}

// libpqEnv has programs of libpq speak a version of the protocol.
func libpqEnv(t *testing.T, protocol string) []string {
	t.Helper()
	if protocol == "3.0" {
		return nil
	}
	env := []string{"PGMAXPROTOCOLVERSION=" + protocol}
	pgcluster.Need(t, "18")
	bin, err := pgcluster.Find("18") // the first libpq that speaks 3.2
	Must(t, err)
	if lib := filepath.Join(filepath.Dir(bin), "lib"); Exists(filepath.Join(lib, "libpq.so.5")) {
		env = append(env, "LD_LIBRARY_PATH="+lib)
	}
	return env
}

// cancelPsql is Ctrl-C.
func cancelPsql(t *testing.T, l *Lab, at Place, protocol string) {
	const sleeping = "SELECT pg_sleep(60)" // a psql that has no terminal ends after a cancel
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "psql", "-X", "-A", "-t", "-c", sleeping)
	cmd.Env = append(at.Environ(), libpqEnv(t, protocol)...)
	out := &bytes.Buffer{}
	cmd.Stdout, cmd.Stderr = out, out
	Must(t, cmd.Start())
	l.Eventually(1, "state = 'active' AND query = '"+sleeping+"'")
	Must(t, cmd.Process.Signal(syscall.SIGINT))
	cmd.Wait() //nolint:errcheck // what it has printed says more
	Check(t, "psql", out.String(), nil, "Cancel request sent\nERROR:  canceling statement due to user request\n")
}

// cancelPgx is the end of a context: with a cancel request and the session kept, and as is pgx's default, with a cancel
// request and the session closed.
func cancelPgx(t *testing.T, l *Lab, at Place, protocol string) {
	for _, keep := range []bool{true, false} {
		cfg, err := at.Config()
		Must(t, err)
		cfg.MaxProtocolVersion = protocol
		if keep {
			cfg.BuildContextWatcherHandler = func(c *pgconn.PgConn) ctxwatch.Handler {
				return &pgconn.CancelRequestContextWatcherHandler{Conn: c, DeadlineDelay: Patience}
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		cfg.OnNotice = func(*pgconn.PgConn, *pgconn.Notice) { cancel() }
		conn, err := pgx.ConnectConfig(t.Context(), cfg)
		Must(t, err)
		_, err = conn.Exec(ctx, Sleepy("pgx", time.Minute))
		var pe *pgconn.PgError
		switch {
		case keep && (!errors.As(err, &pe) || pe.Code != "57014"):
			t.Errorf("pgx: %v", err)
		case !keep && !errors.Is(err, context.Canceled):
			t.Errorf("pgx, closing: %v", err)
		case conn.IsClosed() == keep:
			t.Errorf("pgx: closed is %t after %v", conn.IsClosed(), err)
		}
		l.Eventually(0, "state = 'active'")
		if keep {
			var got string
			Should(t, conn.QueryRow(t.Context(), "SELECT 'answered'").Scan(&got), "pgx")
		}
		conn.Close(t.Context())
		<-conn.PgConn().CleanupDone()
		cancel()
	}
}

func cancelPsycopg(t *testing.T, _ *Lab, at Place, protocol string) {
	python, err := PythonWithPsycopg()
	Must(t, err)
	out, err := at.Command(t, libpqEnv(t, protocol), python, "testdata/drivers/cancel/psycopg_cancel.py")
	if err != nil {
		t.Errorf("psycopg: %v", err)
	}
	Check(t, "psycopg", out, nil, `cancel 57014
then answered IDLE
cancel_safe 57014
then answered IDLE
interrupt KeyboardInterrupt
then answered IDLE
in a transaction 57014
then answered
`)
}
