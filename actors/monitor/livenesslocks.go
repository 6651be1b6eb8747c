package monitor

import (
	"strconv"
	"strings"
	"time"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
)

// In a fleet, a monitor holds an advisory lock on its connection, the liveness lock. The other members can then see on the server whether
// this process is still running.

// takeLivenessLock tries to take this member's liveness lock, an advisory lock that shows the other members that this process still runs.
// It returns a failure only if the connection is lost. Without the lock, the monitor still works, but the other members cannot tell a crash
// of this member from a network failure.
func (l *link) takeLivenessLock(lockKey int32) (lost *failure) {
	row, _, lost := l.exec(ownsql.TakeLivenessLockQuery(l.pid, lockKey))
	l.isMarked = len(row) == 1 && string(row[0]) == "t"
	return lost
}

// reportLivenessLocks lists and reports the liveness locks on the server: the advisory locks by which members show that they still run. It
// does nothing if the connection does not hold its own lock, because there may then be a pooler in between.
func (w *worker) reportLivenessLocks() (lost *failure) {
	l := w.link
	if !l.isMarked || l.mayNotListMarks {
		return nil
	}
	listed := &Marks{Host: w.cfg.Host, Asked: time.Now()}
	row, refusal, lost := l.exec(ownsql.ListLivenessLocksQuery)
	if refusal != nil || len(row) != 1 {
		l.mayNotListMarks = refusal != nil && refusal.Code == pgerr.InsufficientPrivilege // The server would log each further try.
		return lost
	}
	for text := range strings.FieldsSeq(string(row[0])) {
		if mark, err := strconv.ParseInt(text, 10, 32); err == nil {
			listed.Marks = append(listed.Marks, int32(mark))
		}
	}
	w.report(listed)
	return nil
}
