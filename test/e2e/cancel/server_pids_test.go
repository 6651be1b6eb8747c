package cancel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

const (
	signalRefused = "E[55000] Z[I]"
	targetDone    = "C[DO] Z[I]"
)

func ownPID(t *testing.T, c *Raw) string {
	t.Helper()
	pid, err := c.Query("SELECT pg_backend_pid()")
	Must(t, err)
	return pid
}

// pgxWithSettings logs in to the pool that MustLogin uses.
func pgxWithSettings(t *testing.T, at Place) *pgx.Conn {
	t.Helper()
	config, err := at.Config()
	Must(t, err)
	config.User = AnyUser
	config.RuntimeParams["work_mem"] = "6MB"
	conn, err := pgx.ConnectConfig(t.Context(), config)
	Must(t, err)
	return conn
}

// newPIDLab has code that reports, lists and signals processes. Its pools hand out the connection that was used last.
func newPIDLab(t *testing.T, version string) *Lab {
	l := NewLab(t, version, "default_pool_size = 2", "quick_pool_size = 0", CatalogStaysKnown)
	l.SQL("CREATE TABLE jobs (pid int DEFAULT pg_backend_pid())", "CREATE VIEW sessions AS TABLE pg_stat_activity",
		"CREATE FUNCTION stop(int) RETURNS bool LANGUAGE sql AS 'SELECT pg_cancel_backend($1)'", "GRANT ALL ON jobs, sessions TO PUBLIC")
	l.KnowsCatalog(MustLogin(t, l.Transaction()))
	return l
}

func onPIDLabs(t *testing.T, test func(t *testing.T, l *Lab)) {
	t.Parallel()
	for _, version := range Versions(t, "12", "15", "18", "19") {
		t.Run(version, func(t *testing.T) { test(t, newPIDLab(t, version)) })
	}
}

// On a direct connection these calls reach an idle session. Through Fencepost that session's process is serving another client.
func TestRememberedPIDCancelsNoOtherClient(t *testing.T) {
	onPIDLabs(t, func(t *testing.T, l *Lab) {
		for _, at := range []Place{l.Direct(), l.Transaction()} {
			release := l.Hold()
			owner, other, caller := MustLogin(t, at), MustLogin(t, at), MustLogin(t, at, "work_mem", "5MB")
			pid, err := owner.Query("INSERT INTO jobs DEFAULT VALUES RETURNING pid")
			Must(t, err)
			Must(t, other.Blocked("other"))
			check := func(call string, err error) {
				t.Helper()
				if isRefused := err != nil && strings.Contains(err.Error(), "55000"); isRefused != (at != l.Direct()) || err != nil && !isRefused {
					t.Errorf("%s, %s: %v", at.Name, call, err)
				}
			}
			for _, call := range []string{
				"SELECT pg_cancel_backend(@)",
				"SELECT 1; SELECT now(), pg_catalog.pg_cancel_backend('@'::int)",
				"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = @",
				"SELECT pg_cancel_backend(a.pid) FROM sessions a WHERE a.pid IN (1, @)",
				"SELECT pg_cancel_backend(pid) FROM jobs",
				"SELECT pg_cancel_backend(pid) FROM jobs JOIN pg_stat_activity USING (pid)",
				"SELECT pg_cancel_backend(a.pid) FROM sessions a, public.jobs j WHERE j.pid = a.pid",
				"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid IN (SELECT pid FROM jobs)",
				"SELECT pg_cancel_backend(pid) FROM pg_stat_activity a WHERE @ = a.pid",
				"DO $$BEGIN PERFORM pg_cancel_backend(@); END$$",
				"SELECT stop(@)",
			} {
				_, err := caller.Query(strings.ReplaceAll(call, "@", pid))
				check(call, err)
			}
			conn := pgxWithSettings(t, at)
			var number int32
			_, err = fmt.Sscan(pid, &number)
			Must(t, err)
			for call, argument := range map[string]any{
				"SELECT pg_cancel_backend($1)":      number,
				"SELECT pg_cancel_backend($1::int)": pid,
				"SELECT stop($1)":                   number,
				"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = ANY ($1)": []int32{1, number},
			} {
				for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeExec} {
					caller.Does(t, "SELECT 1") // The next call must restore its client's settings first.
					_, err := conn.Exec(t.Context(), call, mode, argument)
					check(call, err)
				}
			}
			Must(t, conn.Close(t.Context()))
			release()
			Must(t, other.Expect(targetDone), at.Name)
			l.SQL("DELETE FROM jobs")
		}
	})
}

func TestSignalsWithAClearTargetStillWork(t *testing.T) {
	onPIDLabs(t, func(t *testing.T, l *Lab) {
		l.Hold()
		const isBlocked = " WHERE wait_event = 'advisory' AND datname = current_database()"
		for _, at := range []Place{l.Direct(), l.Transaction(), l.Session()} {
			owner, caller := MustLogin(t, at), MustLogin(t, at)
			pid := ownPID(t, owner)
			Must(t, owner.Blocked("owner"))
			caller.Says(t, signalDone, Query("SELECT pg_cancel_backend("+pid+")"))
			Must(t, owner.Expect(targetStopped), at.Name)
			owner.Terminate()

			blockOnSharedProcess := func() *Raw {
				asker, target := MustLogin(t, at), MustLogin(t, at)
				ownPID(t, asker)
				asker.Terminate()
				Must(t, target.Blocked("target"))
				l.Eventually(1, "wait_event = 'advisory'")
				return target
			}
			for _, view := range []string{"pg_stat_activity", "sessions"} {
				if view == "sessions" && at == l.Session() {
					continue // Session mode does not look a statement's views up in the catalog.
				}
				target := blockOnSharedProcess()
				caller.Says(t, signalDone, Query("SELECT pg_cancel_backend(pid) FROM "+view+isBlocked+" AND pid <> pg_backend_pid()"))
				Must(t, target.Expect(targetStopped), at.Name, view)
				target.Terminate()

				target = blockOnSharedProcess()
				caller.Says(t, signalDone, Query("SELECT pg_cancel_backend(pid) FROM "+view+" JOIN pg_locks USING (pid)"+isBlocked+" AND NOT granted"))
				Must(t, target.Expect(targetStopped), at.Name, view)
				target.Terminate()

				target = blockOnSharedProcess()
				pid, err := caller.Query("SELECT pid FROM " + view + isBlocked)
				Must(t, err)
				caller.Says(t, signalDone, Query("SELECT pg_cancel_backend("+pid+")"))
				Must(t, target.Expect(targetStopped), at.Name, view)
				target.Terminate()
			}
			caller.Terminate()
		}
	})
}

func TestPIDOfAnEndedSessionTerminatesNoOtherClient(t *testing.T) {
	onPIDLabs(t, func(t *testing.T, l *Lab) {
		release := l.Hold()
		owner := MustLogin(t, l.Session())
		pid := ownPID(t, owner)
		owner.Terminate()
		l.AtRest()
		other := MustLogin(t, l.Session())
		Must(t, other.Blocked("other"))
		MustLogin(t, l.Session()).Says(t, signalRefused, Query("SELECT pg_terminate_backend("+pid+")"))
		release()
		Must(t, other.Expect(targetDone))
		other.Asks(t, "SELECT pg_backend_pid()", pid)
	})
}

// The caller means a job that has ended. Nothing tells that from a signal for the present holder, which has asked for the same ID.
func TestPIDOfAnEndedJobCancelsNotTheNextJob(t *testing.T) {
	onPIDLabs(t, func(t *testing.T, l *Lab) {
		release := l.Hold()
		ended, next := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
		pid := ownPID(t, ended)
		ended.Terminate()
		next.Does(t, "BEGIN")
		Same(t, "the next job's process", ownPID(t, next), pid)
		Must(t, next.Blocked("next"))
		MustLogin(t, l.Transaction()).Says(t, signalRefused, Query("SELECT pg_cancel_backend("+pid+")"))
		release()
		Must(t, next.Expect("C[DO] Z[T]"))
	})
}

// Both clients have asked at their login, and the caller uses another member.
func TestAmbiguousPIDIsRefusedAcrossTheFleet(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(_ int, s product.Settings) { s["fencepost"]["default_pool_size"] = 1 }})
	first, second, caller := MustLogin(t, atMember(l.Members[0])), MustLogin(t, atMember(l.Members[0])), MustLogin(t, atMember(l.Members[1]))
	pid := ownPID(t, first)
	Same(t, "the second client's process", ownPID(t, second), pid)
	second.Does(t, "BEGIN", "SELECT 1")
	caller.Says(t, signalRefused, Query("SELECT pg_terminate_backend("+pid+")"))
	second.Asks(t, "SELECT 1", "1")
	caller.Asks(t, "SELECT count(*) FROM pg_stat_activity WHERE pid = "+pid, "1")
	caller.Says(t, signalDone, Query("SELECT pg_cancel_backend("+pid+")"))
}

func TestOthersNotificationsDoNotLookLikeOnesOwn(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "15", "18", "19") {
		l := NewLab(t, version, "default_pool_size = 1", "quick_pool_size = 0")
		for _, at := range []Place{l.Direct(), l.Transaction()} {
			listener := pgxWithSettings(t, at)
			var own uint32
			_, err := listener.Exec(t.Context(), "LISTEN news")
			Must(t, err)
			Must(t, listener.QueryRow(t.Context(), "SELECT pg_backend_pid()").Scan(&own))
			senderOf := func(sender *Raw) uint32 {
				sender.Does(t, "NOTIFY news")
				n, err := listener.WaitForNotification(t.Context())
				Must(t, err)
				return n.PID
			}
			Same(t, at.Name+": another client's notification looks like one's own", senderOf(MustLogin(t, at)) == own, false)
			direct := MustLogin(t, l.Direct())
			Same(t, at.Name+": the sender on a direct connection", senderOf(direct), direct.PID)
			Must(t, listener.Close(t.Context()))
		}
	}
}
