package cancel

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
)

// With synchronous replication, KILL_CLIENT lets a write run on and commit. So the advice must offer a command that does stop it.
func TestAdviceStopsARunawayWrite(t *testing.T) {
	t.Parallel()
	const write = "INSERT INTO written SELECT 'runaway', pg_backend_pid() FROM pg_advisory_xact_lock(1), pg_sleep(600)"
	cancelCommand := regexp.MustCompile(`SELECT pg_cancel_backend\(\d+\)`)
	for name, poolSize := range map[string]int{"it fills the pool": 1, "it holds a lock": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1, Lines: []string{fmt.Sprint("default_pool_size = ", poolSize), `query_wait_timeout = "1h"`}})
			g.AwaitStandby("*")
			writer := g.PatientLogin()
			victims := []*Raw{g.PatientLogin(), g.PatientLogin(), g.PatientLogin()}
			Must(t, writer.Send(Query(write)))
			g.Eventually(1, "wait_event = 'PgSleep'")
			for _, victim := range victims {
				Must(t, victim.Send(Query("SELECT 1 FROM pg_advisory_xact_lock(1)")))
			}
			var command string
			Await(t, "the advice offers a cancel", func() bool {
				command = cancelCommand.FindString(fmt.Sprint(g.Rows("SHOW EXPLANATIONS")))
				return command != ""
			})
			g.SQL(command)
			Must(t, writer.Expect("E[57014] Z[I]"))
			Same(t, "rows of the write", g.Value("SELECT count(*)::text FROM written"), "0")
		})
	}
}

// SHOW HOLDERS has a 0 for a prepared transaction, which an operator may take for a client's number.
func TestKillClientZeroEndsNobody(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	bystander := MustLogin(t, l.Transaction())
	refusal, err := Refused(l.Console(), "KILL_CLIENT 0")
	Should(t, err)
	bystander.Asks(t, "SELECT 1", "1")
	Same(t, "the refusal", Field(refusal, wire.FieldMessage), "client not found")
}

func TestAdviceOnAnAsynchronousCluster(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Lines: []string{"default_pool_size = 1", `query_wait_timeout = "1h"`}})
	for _, c := range []*Raw{g.PatientLogin(), g.PatientLogin()} {
		Must(t, c.Send(Query("SELECT pg_sleep(600)")))
	}
	Await(t, "the advice offers KILL_CLIENT", func() bool { return strings.Contains(fmt.Sprint(g.Rows("SHOW EXPLANATIONS")), "KILL_CLIENT") })
	page := LeadsWith(t, g.Pooler.Fencepost, "Clients of database transaction wait: the pool is held by slow queries")
	Same(t, "it speaks of synchronous replication", strings.Contains(page, "synchronous"), false)
}
