package recovery

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/prometheus/procfs"

	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// In these tests a commit that Fencepost holds back must not keep its locks.

// hasWritten is true for a server process that has an uncommitted write.
const hasWritten = "backend_xid IS NOT NULL"

// startInNamespace starts a server and, in a network namespace, its Fencepost. After vanish the server gets no packet from there.
func startInNamespace(t *testing.T) (l *Lab, vanish func()) {
	t.Helper()
	const member = "member"
	spaces, err := network.NewNamespaces()
	if errors.Is(err, network.ErrNotPermitted) {
		t.Skip(err)
	}
	Must(t, err)
	t.Cleanup(func() { Should(t, spaces.Close()) })
	ip, err := spaces.Host(member)
	Must(t, err)
	bridge := ip[:strings.LastIndexByte(ip, '.')] + ".1"

	options := ServerOptions(pgcluster.ForTest(t, "18"))
	options.Conf["listen_addresses"] = "127.0.0.1," + bridge
	options.HBA = append(options.HBA, "host all all "+ip+"/32 trust")
	l = &Lab{T: t, Node: pgcluster.New(t, options).Primary(), DB: "postgres"}
	l.SQL(resolveSchema)

	path, err := Program()
	Must(t, err)
	settings := Settings{Host: net.JoinHostPort(bridge, fmt.Sprint(l.Node.Port)), DBName: l.DB,
		Lines: []string{"resolve_commits = true", `listen_addr = "` + ip + `"`, `admin_http = "` + ip + `:8080"`}}
	inside := func(argv ...string) []string { return spaces.Command(member, argv...) }
	f, err := product.Start(t.Context(), product.Config{Program: path, Dir: t.TempDir(), Settings: settings.Data(t), Run: inside})
	Must(t, err)
	t.Cleanup(func() { Should(t, f.Kill()) })
	l.Pooler = &Pooler{Fencepost: f, Addr: f.Addr}
	return l, func() {
		argv := inside("ip", "route", "add", "blackhole", bridge)
		Must(t, exec.Command(argv[0], argv[1:]...).Run())
	}
}

// hasStopped reports whether a SIGSTOP has reached every thread of a process.
func hasStopped(t *testing.T, pid int) bool {
	t.Helper()
	threads, err := procfs.AllThreads(pid)
	Must(t, err)
	return !slices.ContainsFunc(threads, func(thread procfs.Proc) bool {
		stat, err := thread.Stat()
		return err != nil || stat.State != "T"
	})
}

// With the server's own settings these locks would stay for a quarter of an hour, or for two hours.
func TestResolveFreesLocksWhenTheMachineVanishes(t *testing.T) {
	t.Parallel()
	l, vanish := startInNamespace(t)
	gate := l.Admin()
	defer gate.Close(t.Context())
	run := func(sql string) {
		_, err := gate.Exec(t.Context(), sql)
		Must(t, err)
	}
	run("SELECT pg_advisory_lock(1), pg_advisory_lock(2)")
	for key := 1; key <= 2; key++ {
		write := fmt.Sprintf("%s RETURNING pg_advisory_xact_lock_shared(%d)", insertMark, key)
		for _, request := range [][]pgproto3.FrontendMessage{
			Script(Query(write)),
			Script(Query("SELECT 1;" + write)),
			Script(Run(write), Sync),
			Script(Run("BEGIN"), Run(write), Run("COMMIT"), Sync),
		} {
			c := MustLogin(t, l.Session())
			c.Does(t, insertMark, "DISCARD ALL")
			Must(t, c.Send(request...))
		}
	}
	l.Eventually(8, "wait_event = 'advisory'")

	// The first receipts are acknowledged, so only a keepalive can end their sessions. The others never arrive.
	Must(t, l.Pooler.Signal(syscall.SIGSTOP))
	Await(t, "Fencepost stands still", func() bool { return hasStopped(t, l.Pooler.Process().PID()) })
	run("SELECT pg_advisory_unlock(1)")
	l.Eventually(4, hasWritten+" AND wait_event = 'ClientRead'")
	vanish()
	vanished := time.Now()
	run("SELECT pg_advisory_unlock(2)")
	l.Eventually(0, hasWritten)
	t.Logf("the locks have ended after %s", time.Since(vanished).Round(time.Second))
}

// A deferred trigger runs at the commit, and so sees the limits under which that was held back.
func TestResolveKeepsTheClientsNetworkSettings(t *testing.T) {
	const limits = `concat_ws(' ', current_setting('tcp_keepalives_idle'), current_setting('tcp_keepalives_interval'), current_setting('tcp_user_timeout'))`
	const schema = `CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE '%', ` + limits + `; RETURN NULL; END$$;
		CREATE CONSTRAINT TRIGGER tell AFTER INSERT ON marks INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION tell()`
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, schema)
		userTimeout, err := MustLogin(t, l.Direct()).Query("SELECT set_config('tcp_user_timeout', '9000', true)")
		Must(t, err)
		hasUserTimeout := userTimeout != "0"
		for _, at := range []Place{l.Transaction(), l.Session()} {
			c := MustLogin(t, at)
			for _, test := range []struct{ set, keepalives, userTimeout string }{
				{"SET tcp_keepalives_idle = 600", "10 2", "20000"},
				{"SET tcp_keepalives_idle = 7; SET tcp_user_timeout = 19000", "7 2", "19000"},
				{"RESET ALL", "10 2", "20000"},
			} {
				c.Does(t, test.set)
				own, err := c.Query("SELECT " + limits)
				Must(t, err)
				if !hasUserTimeout {
					test.userTimeout = "0"
				}
				c.Says(t, "T D["+own+"] N["+test.keepalives+" "+test.userTimeout+"] C[INSERT 0 1] Z[I]", Query(insertMark+" RETURNING "+limits))
				c.Asks(t, "SELECT "+limits, own)
			}
		}
	})
}

// The server has not noticed these losses, and no inquiry about the transaction ends its process.
func TestResolveEndsTheOrphanOnEveryWayOut(t *testing.T) {
	talking := commitCase{last: Says(insertMark+" RETURNING talks()", "Z[I]")}
	inSessionMode := commitCase{database: "session", last: autocommitTurn}
	inTransaction := commitCase{before: Conversation{BeginTurn}, last: markTurn}
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		l.relay.holdInquiries(t)
		for _, test := range []struct {
			name string
			commitCase
			point dropPoint
		}{
			{"a notice was sent", talking, dropsCommit},
			{"the session ends", inSessionMode, dropsWriteAnswer},
			{"the transaction was open", inTransaction, dropsWriteAnswer},
			{"the client has left", simpleWrite, dropsWriteAnswer},
			{"the client cancels", simpleCommit, dropsCommit},
			{"the wait times out", simpleCommit, dropsCommit},
		} {
			t.Log(test.name)
			if test.name == "the wait times out" {
				l.Set(`failover_max_reconnect = "1ms"`)
			}
			c := l.prepare(test.commitCase, test.point)
			l.commit(c)
			l.Eventually(1, hasWritten)
			if test.name == "the client has left" {
				c.Terminate()
			}
			server := l.relay.disconnectHalf(c.mark)
			if test.name == "the client cancels" {
				Must(t, c.Cancel(l.Pooler.Addr))
			}
			l.Eventually(0, hasWritten)
			server.Close()
		}
	})
}

// These processes would not come to read from their lost connection for a long time.
func TestResolveEndsAnOrphanThatIsBusy(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		for waitEvent, sql := range map[string]string{
			"PgSleep":     insertMark + " RETURNING pg_sleep(3600)",
			"ClientWrite": "SELECT repeat('x', 1000), generate_series(1, 1000000)",
		} {
			before := Conversation{BeginTurn, Says("WITH w AS ("+insertMark+") SELECT 1", "T D[1] C[SELECT 1] Z[T]")}
			c := l.prepare(commitCase{before: before}, dropsCommit)
			Must(t, c.Send(Query(sql)))
			l.Eventually(1, "wait_event = '"+waitEvent+"'")
			server := l.relay.disconnectHalf(c.mark)
			_, err := c.Answers(1)
			Must(t, err)
			l.Eventually(0, hasWritten)
			server.Close()
		}
	})
}

// The answer to each write fits into the server's own buffer, so on a direct connection each write commits before the server waits for the client.
func TestResolveHoldsNoLockForASlowReader(t *testing.T) {
	const write = insertMark + " RETURNING repeat('x', 7000)"
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		admin := l.Admin()
		defer admin.Close(t.Context())
		progress := func() (committed, open int) {
			const sql = "SELECT (SELECT count(*) FROM marks), count(*) FROM pg_stat_activity WHERE datname = current_database() AND " + hasWritten
			Must(t, admin.QueryRow(t.Context(), sql).Scan(&committed, &open))
			return committed, open
		}
		for _, test := range []struct {
			at       Place
			requests []pgproto3.FrontendMessage
			count    int
			// answers is the number of ReadyForQuery messages for the requests.
			answers int
		}{
			{l.Session(), Script(Query(write)), 900, 1},
			{l.Session(), Script(Query("SELECT 1;" + write)), 900, 1},
			{l.Transaction(), Script(Run(write), Sync), 900, 1},
			{l.Session(), Script(Query("BEGIN"), Query(insertMark), Query("COMMIT"), Query("SELECT repeat('x', 50000)")), 130, 4},
		} {
			c := MustLogin(t, test.at)
			Must(t, c.Send(slices.Repeat(test.requests, test.count)...))
			// On a busy machine the writes take long, so the time limit begins anew with each that commits.
			for standsStill := false; !standsStill; {
				before, _ := progress()
				Await(t, "the pipeline moves, or stands still without an open write", func() bool {
					standsStill = before > 0 && poll.Stays(300*time.Millisecond, func() bool {
						committed, open := progress()
						return committed == before && open == 0
					})
					committed, _ := progress()
					return standsStill || committed != before
				})
			}
			_, err := c.Answers(test.count * test.answers)
			Must(t, err)
			c.Says(t, fmt.Sprintf("C[DELETE %d] Z[I]", test.count), Query("DELETE FROM marks"))
		}
	})
}

// The time for which a pinned client has had its connection is no wait in the queue.
func TestResolveWaitsAfterALongPin(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, pgcluster.ForTest(t, "18"))
	pinned := commitCase{last: autocommitTurn, endsSession: true,
		before: Conversation{Says("SELECT pg_advisory_lock_shared(7)", "T D[] C[SELECT 1] Z[I]")}}
	c := l.prepare(pinned, dropsCommitAnswer)
	l.Set(`query_wait_timeout = "10s"`)
	c.Does(t, "SELECT pg_sleep(10)")
	l.commit(c)
	release := l.relay.holdInquiries(t)
	l.disconnect(c)
	if !poll.Stays(1500*time.Millisecond, func() bool { return len(l.Rows("SHOW FAILOVERS")) == 0 }) {
		t.Error("the client has not waited for its outcome")
	}
	release()
	l.judge(c)
}
