package fakepg

import (
	"maps"
	"slices"
	"strconv"
	"time"
)

// Standby is a synchronous standby, as the sessions of a primary see it. It is called on their goroutines.
type Standby interface {
	// Confirms reports whether it has the last commit of a session. It is asked until it has.
	Confirms(pid uint32) bool
	// Abandoned says that a cancel has ended the wait of a session, which reports success all the same.
	Abandoned(pid uint32)
}

// standbyPace is how long a commit waits at most before it asks its standby again.
const standbyPace = 100 * time.Millisecond

// replicate waits for the standby as SyncRepWaitForLSN does: the transaction is committed whatever ends the wait, and a client
// that leaves is not noticed. The warnings are left out, as with client_min_messages = error.
func (c *conn) replicate() {
	c.replicating.Store(true)
	defer c.replicating.Store(false)
	for !c.isCrashed() && !c.server.Standby.Confirms(c.pid) {
		switch err := c.sleep(1 + upTo(c.rand, standbyPace)); {
		case err == nil:
		case err.Severity == "FATAL":
			c.trouble = "killed while it waited for a standby" // nothing is sent any more
			return
		default:
			c.server.Standby.Abandoned(c.pid)
			return
		}
	}
}

// activity is Engine.Activity with a synchronous standby, which always counts as connected.
func (s *Server) activity() (rows [][][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pid := range slices.Sorted(maps.Keys(s.conns)) {
		rows = append(rows, activityRow(true, pid, s.conns[pid].replicating.Load()))
	}
	return rows
}

// unreplicatedActivity is Engine.Activity without a synchronous standby.
func unreplicatedActivity() [][][]byte { return [][][]byte{activityRow(false, 1, false)} }

func activityRow(replicated bool, pid uint32, waitsForStandby bool) [][]byte {
	truth := map[bool][]byte{false: []byte("f"), true: []byte("t")}
	row := [][]byte{truth[replicated], truth[replicated], strconv.AppendUint(nil, uint64(pid), 10), truth[waitsForStandby], nil, nil, nil}
	if waitsForStandby {
		row[4] = []byte("SyncRep")
	}
	return row
}
