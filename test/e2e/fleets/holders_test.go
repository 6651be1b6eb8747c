package fleets

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// These tests are about clients that keep a server connection between transactions, during SWITCHOVER and PAUSE.

const lateWrite = "INSERT INTO written VALUES ('late', pg_backend_pid())"

func groupForHolders(t *testing.T, f Front) *Group {
	f.Sections = MoreDatabases("e2e")
	f.Conf = map[string]string{"wal_level": "logical"}
	return NewGroup(t, f)
}

func holder(t *testing.T, at Place, sql string, params ...string) *Raw {
	t.Helper()
	c := MustLogin(t, at, params...)
	c.Does(t, sql, AfterHandover)
	return c
}

func replicationClient(t *testing.T, g *Group, kind string) *Raw {
	return holder(t, g.Transaction(), "IDENTIFY_SYSTEM", "user", "postgres", "replication", kind, "application_name", "stream_"+kind)
}

func startStream(t *testing.T, c *Raw, from string) *Raw {
	t.Helper()
	Must(t, c.Send(Query("START_REPLICATION "+from)))
	got, err := c.First("WE")
	Check(t, "the stream", got, err, "W")
	return c
}

func logicalStream(t *testing.T, g *Group, slot string) *Raw {
	c := replicationClient(t, g, "database")
	c.Does(t, "CREATE_REPLICATION_SLOT "+slot+" TEMPORARY LOGICAL pgoutput NOEXPORT_SNAPSHOT")
	return startStream(t, c, "SLOT "+slot+" LOGICAL 0/0 (proto_version '1', publication_names 'none')")
}

// confirm sends a standby status update.
func confirm(t *testing.T, stream *Raw, position uint64) {
	update := []byte{'r'}
	for _, n := range []uint64{position, position, position, 0} {
		update = binary.BigEndian.AppendUint64(update, n)
	}
	Must(t, stream.Send(CopyData(string(append(update, 0)))))
}

// pauses gives a SWITCHOVER, and returns when that says that writes are paused.
func pauses(t *testing.T, console *Raw, command string) {
	t.Helper()
	Must(t, console.Send(Query(command)))
	m, err := console.Next()
	if Must(t, err); !strings.Contains(string(m.Body), "are paused at every member") {
		t.Fatalf("%s: %q", command, m.Body)
	}
}

func endsWith(t *testing.T, what string, c *Raw, want string) {
	t.Helper()
	got, err := c.Answers(1)
	if err != nil || !strings.HasSuffix(got, want) {
		t.Errorf("%s: %s, %v; want … %s", what, got, err, want)
	}
}

func TestSwitchoverPassesIdleClients(t *testing.T) {
	t.Parallel()
	g := groupForHolders(t, Front{Standbys: 1})
	g.SQL("CREATE PUBLICATION none")
	listeners := []*Raw{holder(t, g.Transaction(), "LISTEN jobs"), holder(t, g.Session(), "LISTEN jobs")}
	restorable := holder(t, g.Mode("moves"), "SET work_mem = '5MB'")
	stream, writingStream := logicalStream(t, g, "stays"), logicalStream(t, g, "writes")
	halting := replicationClient(t, g, "database")
	writers := map[string]*Raw{"stream": writingStream, "replication": replicationClient(t, g, "database"), "listener": holder(t, g.Session(), "LISTEN other")}

	console := g.Console()
	pauses(t, console, "SWITCHOVER main 30")
	Must(t, writingStream.Send(CopyDone))
	_, err := writingStream.Answers(1)
	Must(t, err)
	for name, c := range writers {
		Must(t, c.Send(Query(lateWrite)))
		endsWith(t, name, c, Administrator)
	}
	Must(t, halting.Write([]byte("d\x00\x00\x00\x06x"))) // The rest of this CopyData could bring a Query with it.
	Should(t, halting.Expect(Administrator))
	confirm(t, stream, 1)
	g.Until(g.Node, "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE write_lsn = '0/1')")
	stream.Terminate()

	// A switchover that is given up has cost the others nothing.
	Must(t, console.Cancel(g.Pooler.Addr))
	endsWith(t, "the cancel", console, "E[57014] Z[I]")
	restorable.Asks(t, "SHOW work_mem", "5MB")
	g.SQL("NOTIFY jobs")
	for _, c := range listeners {
		got, err := c.First("AE")
		Check(t, "the notification", got[:min(len(got), 1)], err, "A")
		c.Asks(t, "SELECT 2", "2")
	}

	pauses(t, console, "SWITCHOVER main 30")
	Must(t, restorable.Send(Query(lateWrite+" RETURNING inet_server_port(), current_setting('work_mem')")))
	g.Waiting(1)
	Same(t, "writes on the old primary", g.Value("SELECT count(*)::text FROM written"), "0")
	Must(t, g.Node.Stop(t.Context(), pgcluster.Fast))
	g.Promote(g.Nodes[1])
	endsWith(t, "the switchover", console, "C[SWITCHOVER] Z[I]")
	Should(t, restorable.Expect(fmt.Sprintf("T D[%d|5MB] C[INSERT 0 1] Z[I]", g.Node.Port)))
	for _, c := range listeners {
		Should(t, c.Expect(Administrator))
	}
}

// The standby confirms the last commit during the pause, and gets the WAL up to the end of the old primary's shutdown.
func TestSwitchoverSparesASynchronousStream(t *testing.T) {
	t.Parallel()
	g := groupForHolders(t, Front{Standbys: 1})
	stream := startStream(t, replicationClient(t, g, "true"), g.Value("SELECT pg_current_wal_flush_lsn()::text"))
	confirm(t, stream, 1)
	g.AwaitStandby("stream_true")
	writer := MustLogin(t, g.Session())
	Must(t, writer.Send(Query(lateWrite)))
	g.Eventually(1, "wait_event = 'SyncRep'")
	idle := holder(t, g.Session(), "SELECT 1")

	console := g.Console()
	Must(t, console.Send(Query("SWITCHOVER main 60 WITH FORCE")))
	Must(t, idle.Expect(Administrator))
	confirm(t, stream, uint64(g.Position(g.Node, "pg_current_wal_flush_lsn")))
	Should(t, writer.Expect("C[INSERT 0 1] Z[I]"))
	got, err := console.First("NE")
	Check(t, "the switchover", got[:min(len(got), 1)], err, "N")

	var stopping errgroup.Group
	stopping.Go(func() error { return g.Node.Stop(t.Context(), pgcluster.Fast) })
	Await(t, "Fencepost has seen the shutdown", func() bool {
		return !slices.ContainsFunc(g.Rows("SHOW SERVERS"), func(r product.Row) bool { return r["replication"] == "physical" && r["close_needed"] == "0" })
	})
	m, err := stream.Next()
	for ; err == nil && m.Type == 'd'; m, err = stream.Next() {
		if isKeepalive := m.Body[0] == 'k'; isKeepalive {
			confirm(t, stream, binary.BigEndian.Uint64(m.Body[1:]))
		}
	}
	Check(t, "the end of the stream", Note(m), err, "C[COPY 0]")
	Must(t, stopping.Wait())
}

func TestPauseAndIdleClients(t *testing.T) {
	t.Parallel()
	g := groupForHolders(t, Front{})
	g.SQL("CREATE PUBLICATION none")
	restorable := holder(t, g.Mode("moves"), "SET work_mem = '5MB'")
	g.Command("PAUSE moves WITH FORCE")
	g.Command("RESUME moves")
	restorable.Asks(t, "SHOW work_mem", "5MB")

	stream, locker := logicalStream(t, g, "stays"), holder(t, g.Transaction(), "SELECT pg_advisory_lock(1)")
	idle, working := holder(t, g.Session(), "SELECT 1"), holder(t, g.Session(), "BEGIN")
	console := g.Console()
	Must(t, console.Send(Query("PAUSE session WITH FORCE")))
	Must(t, idle.Expect(Administrator))
	Must(t, console.Cancel(g.Pooler.Addr))
	endsWith(t, "the cancel", console, "E[57014] Z[I]")
	working.Does(t, "COMMIT", "BEGIN")
	locker.Asks(t, "SELECT 2", "2")

	Must(t, console.Send(Query("PAUSE WITH FORCE")))
	Must(t, locker.Expect(Administrator))
	working.Does(t, "SELECT 1", "COMMIT")
	working.Says(t, Administrator, Query(lateWrite))
	Should(t, console.Expect("C[PAUSE] Z[I]"))
	confirm(t, stream, 1)
	g.Until(g.Node, "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE write_lsn = '0/1')")
	Must(t, stream.Send(CopyDone, Query(lateWrite)))
	endsWith(t, "the stream", stream, Administrator)
	g.Command("RESUME")
	restorable.Asks(t, "SELECT count(*) FROM written", "0")
}

// The values of currval() and lastval() cannot be restored on another connection.
func TestPlannedWorkSparesSequenceValues(t *testing.T) {
	t.Parallel()
	g := groupForHolders(t, Front{Lines: []string{`lastval_wait = "10s"`}})
	g.SQL("CREATE SEQUENCE tickets", "GRANT ALL ON tickets TO PUBLIC")
	c, console := holder(t, g.Mode("moves"), "SELECT nextval('tickets')"), g.Console()

	// A plain PAUSE leaves the session alone, even after it has read its value.
	Must(t, console.Send(Query("PAUSE moves")))
	began := time.Now()
	Await(t, "the pause has had time to take the connection", func() bool {
		c.Asks(t, "SELECT currval('tickets')", "1")
		return time.Since(began) > 500*time.Millisecond
	})
	Must(t, console.Cancel(g.Pooler.Addr))
	endsWith(t, "the cancel", console, "E[57014] Z[I]")

	// A switchover waits until it has read its value. The end of the other session shows that the switchover has begun.
	idle := holder(t, g.Session(), "SELECT 1")
	c.Asks(t, "SELECT nextval('tickets')", "2")
	Must(t, console.Send(Query("SWITCHOVER main 8 WITH FORCE")))
	Must(t, idle.Expect(Administrator))
	c.Asks(t, "SELECT lastval()", "2")
	got, err := console.First("NE")
	Check(t, "the switchover", got[:min(len(got), 1)], err, "N")
}

func consoleOf(t *testing.T, m *fleet.Member) *Raw {
	return MustLogin(t, Place{Addr: m.Addr, Database: "fencepost"}, "user", fleet.Admin)
}

func TestForceEndsPinnedClientsOfAnotherMember(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2})
	console := consoleOf(t, l.Members[0])
	pin := func() (all []*Raw) {
		for sql, mode := range map[string]string{
			"SELECT pg_advisory_lock(1)":              "transaction",
			"CREATE TEMP TABLE mine ()":               "transaction",
			"DECLARE c CURSOR WITH HOLD FOR SELECT 1": "transaction",
			"SELECT 1": "session",
			"LISTEN jobs; SELECT pg_advisory_lock(2)": "session",
		} {
			all = append(all, holder(t, Place{Addr: l.Members[1].Addr, Database: mode}, sql, "user", fleet.User, "application_name", "worker"))
		}
		return all
	}

	pinned := pin()
	refusal, err := Refused(console, "SWITCHOVER main 1")
	Must(t, err)
	Mentions(t, "the error", string(refusal), "(advisory_locks)", "(temporary_objects)", "(held_cursors)", "(session mode)", "WITH FORCE")
	Same(t, "named clients", strings.Count(string(refusal), `"worker"`), len(pinned))
	for _, c := range pinned {
		c.Asks(t, "SELECT 2", "2")
	}
	console.Does(t, "PAUSE FLEET WITH FORCE", "RESUME FLEET")
	pinned = append(pinned, pin()...)
	pauses(t, console, "SWITCHOVER main 30 WITH FORCE")
	for _, c := range pinned {
		Should(t, c.Expect(Administrator))
	}
}

// The last release first asks whether all members know WITH FORCE.
func TestForceFromAReleasedMember(t *testing.T) {
	t.Parallel()
	old, _ := ReleasedProgram(t)
	l := StartFleet(t, fleet.Config{Members: 2, Programs: []string{old}})
	c := holder(t, Place{Addr: l.Members[1].Addr, Database: "session"}, "SELECT 1", "user", fleet.User)
	consoleOf(t, l.Members[0]).Does(t, "PAUSE FLEET WITH FORCE", "RESUME FLEET")
	Should(t, c.Expect(Administrator))
}
