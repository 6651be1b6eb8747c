package dropin

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	. "fencepost/test/e2e"
)

func TestSlipsInAnINISendNoWriteToAStandby(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	primary, standby := g.Nodes[0], g.Nodes[1]
	misspelt := withDatabases("app = "+serversOf(g)+" target_session_attr=read-write", "")

	t.Run("any", func(t *testing.T) {
		b := LayBouncer(t, g.Lab, withDatabases("app = "+serversOf(g)+" target_session_attrs=any\nother = "+serversOf(g)+" target=any", ""))
		b.Start(nil)
		Await(t, "target=any reads from the standby", func() bool {
			port, err := Served(b.Place, false, "database", "other")
			return err == nil && strings.HasSuffix(standby.Addr(), ":"+port)
		})
		for range 4 {
			servedBy(t, "a write", primary)(Served(b.Place, true))
		}
	})

	t.Run("a misspelt key", func(t *testing.T) {
		b := LayBouncer(t, g.Lab, withDatabases("app = "+serversOf(g)+readWrite, ""))
		process := b.Start(nil)
		b.File("pgbouncer.ini", misspelt)
		Mentions(t, "RELOAD", answerOf(b, "RELOAD"), "did you mean target_session_attrs?")
		servedBy(t, "a write after the reload", primary)(Served(b.Place, true))
		Must(t, process.Process.Kill())
		out, err := exec.CommandContext(withPatience(t), b.Program, b.Dir+"/pgbouncer.ini").CombinedOutput()
		Same(t, "the start fails", err != nil, true)
		Mentions(t, "the start", string(out), "did you mean target_session_attrs?")
		b.File("stderr", "") // The reload has logged its error.
	})

	t.Run("a missing key", func(t *testing.T) {
		for line, isNamed := range map[string]bool{
			serversOf(g):                   true,
			serversOf(g) + " target=any":   false,
			"$PG host=127.0.0.1,localhost": false,
		} {
			b := LayBouncer(t, g.Lab, withDatabases("app = "+line, ""))
			out, err := exec.Command(b.Program, "check", "--connect", b.Dir+"/pgbouncer.ini").CombinedOutput()
			if err != nil || strings.Contains(string(out), "Add target_session_attrs=read-write") != isNamed {
				t.Errorf("%s: %v\n%s", line, err, out)
			}
		}
	})
}

func withPatience(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	t.Cleanup(cancel)
	return ctx
}

// answerOf runs a console command, and returns the texts of its notices, and then that of its error or else "ok".
func answerOf(b *Bouncer, command string) string {
	settings, err := pgconn.ParseConfig("postgres://ops@" + b.Place.Addr + "/pgbouncer?sslmode=disable")
	if err != nil {
		return err.Error()
	}
	var notices string
	settings.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notices += n.Message + "\n" }
	ctx, cancel := context.WithTimeout(b.T.Context(), Patience)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, settings)
	if err != nil {
		return err.Error()
	}
	defer conn.Close(ctx)
	err = conn.Exec(ctx, command).Close()
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		return notices + refusal.Message + "\n" + refusal.Detail
	}
	if err != nil {
		return err.Error()
	}
	return notices + "ok"
}
