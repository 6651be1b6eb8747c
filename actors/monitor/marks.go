package monitor

import (
	"strconv"
	"strings"
	"time"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
)

// In a fleet, a monitor marks its connection, so that the other members can tell on the server whether this process still runs.

// mark returns a failure only if the connection is lost. Without the mark, this member merely stays missing after a crash.
func (l *link) mark(mark int32) (lost *failure) {
	row, _, lost := l.exec(ownsql.TakeMark(l.pid, mark))
	l.isMarked = len(row) == 1 && string(row[0]) == "t"
	return lost
}

// listMarks reports the marks on the server. A connection without its own mark may be behind a pooler, and lists nothing.
func (w *worker) listMarks() (lost *failure) {
	l := w.link
	if !l.isMarked || l.mayNotListMarks {
		return nil
	}
	listed := &Marks{Host: w.cfg.Host, Asked: time.Now()}
	row, refusal, lost := l.exec(ownsql.ListMarks)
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
