package outcome

import (
	"fmt"
	"time"

	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// Orphan is the server process of a lost connection. Its server may not notice the loss for hours, and keeps its locks until then.
type Orphan struct {
	Server Server
	PID    uint32
	// MayCommit says that it may have got a message that commits its transaction.
	MayCommit bool
}

// EndOrphanFormat is the SQL of Orphan.End. Its arguments are whether the process may be committing, the process, a number of seconds
// for which that has run at least, and the start of its server, which may be rounded to 10 microseconds.
const EndOrphanFormat = `SELECT CASE WHEN NOT %t OR wait_event IN ('ClientRead', 'ClientWrite') THEN pg_terminate_backend(pid) END FROM pg_stat_activity` +
	` WHERE pid = %d AND usename = session_user AND backend_start <= clock_timestamp() - make_interval(secs => %f)` +
	` AND abs(` + startedMicros + ` - %d) < 10`

// End returns a query that terminates the process, which has run for age or longer. The query spares a process that may be committing,
// and a younger one or another server's with the same number. It returns NULL if the process should be tried again.
func (o Orphan) End(age time.Duration) string {
	return ownsql.Prologue + ownsql.CatalogOnly + ";" + fmt.Sprintf(EndOrphanFormat, o.MayCommit, o.PID, age.Seconds(), o.Server.StartedMicros)
}

// EndOrphan is Orphan.End as a Query, for the process of the case.
func (c *Case) EndOrphan(pid uint32, age time.Duration) []byte {
	orphan := Orphan{Server: c.Server, PID: pid, MayCommit: c.CommitWasSent}
	return wire.AppendQuery(nil, orphan.End(age))
}
