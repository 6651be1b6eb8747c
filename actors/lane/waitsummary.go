package lane

import "time"

// WaitSummary says whether clients of an event loop are waiting long for a connection, and how many statements are slow. Computing it
// visits the server connections, but no idle client.
type WaitSummary struct {
	// HasLongQueue is true if a client has waited longQueueThreshold for a connection, if a login is waiting, or if waiting clients are
	// giving up.
	HasLongQueue bool
	// SlowStatements counts the statements that have been at their server for slowStatementThreshold or longer.
	SlowStatements int
}

const (
	longQueueThreshold     = 500 * time.Millisecond
	slowStatementThreshold = time.Second
)

// statementRunner is a backend.Holder that runs a client's statements.
type statementRunner interface {
	// ServerWaitTime returns how long the holder has been waiting for the server. It is 0 unless the server owes an answer.
	ServerWaitTime() time.Duration
}

func (l *Lane) addToWaitSummary(w *WaitSummary) {
	if hasStarted := l.unplaced != nil; !hasStarted || l.stopped {
		return
	}
	w.HasLongQueue = w.HasLongQueue || l.clientsGiveUp() || len(l.logins.pending) > 0
	l.all(func(hp *hostPool) {
		if oldest := hp.machine.OldestWait(); oldest != 0 && l.now().Sub(oldest) >= longQueueThreshold {
			w.HasLongQueue = true
		}
		hp.entries(func(e *entry) {
			if e.b == nil {
				return
			}
			if runner, ok := e.b.Holder().(statementRunner); ok && runner.ServerWaitTime() >= slowStatementThreshold {
				w.SlowStatements++
			}
		})
	})
}
