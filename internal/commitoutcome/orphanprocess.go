package commitoutcome

import (
	"fmt"
	"time"

	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// OrphanProcess is the server process of a lost connection. The server may not notice the loss for hours, and the process keeps its locks
// until then.
type OrphanProcess struct {
	Run PrimaryRun
	PID uint32
	// CommitWasSent says that the process may have received a message that commits its transaction.
	CommitWasSent bool
}

// TerminateOrphanFormat is the format string of OrphanProcess.TerminateSQL. Its arguments are whether the process may be committing, its
// PID, its minimum age in seconds, and the start time of its server in microseconds. That start time may be rounded to 10 microseconds.
const TerminateOrphanFormat = `SELECT CASE WHEN NOT %t OR wait_event IN ('ClientRead', 'ClientWrite') THEN pg_terminate_backend(pid) END FROM pg_stat_activity` +
	` WHERE pid = %d AND usename = session_user AND backend_start <= clock_timestamp() - make_interval(secs => %f)` +
	` AND abs(` + startedMicros + ` - %d) < 10`

// TerminateSQL returns a query that terminates the process, which is known to have run for age or longer. The query spares the process if
// it may be committing. It also spares a process with the same PID that is younger or belongs to another server. The query returns NULL if
// it should be tried again later.
func (o OrphanProcess) TerminateSQL(age time.Duration) string {
	return ownsql.Prologue + ownsql.SetSafeSearchPath + ";" + fmt.Sprintf(TerminateOrphanFormat, o.CommitWasSent, o.PID, age.Seconds(), o.Run.StartedMicros)
}

// TerminateOrphanQuery returns OrphanProcess.TerminateSQL as a Query message, for the process that ran the transaction.
func (c *InDoubtTransaction) TerminateOrphanQuery(pid uint32, age time.Duration) []byte {
	orphan := OrphanProcess{Run: c.LostRun, PID: pid, CommitWasSent: c.CommitWasSent}
	return wire.AppendQuery(nil, orphan.TerminateSQL(age))
}
