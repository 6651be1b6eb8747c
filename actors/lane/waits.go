package lane

import "time"

// Waits are the signs that clients of an event loop wait. Finding them visits the server connections, and no idle client.
type Waits struct {
	// HasQueue says that a client has waited for a connection for longQueue, or that clients give up.
	HasQueue bool
	// SlowStatements have been at their server for slowStatement or longer.
	SlowStatements int
}

const (
	longQueue     = 500 * time.Millisecond
	slowStatement = time.Second
)

// statementRunner is a backend.Holder that runs a client's statements.
type statementRunner interface {
	// AwaitsServerFor is 0 unless the server owes an answer.
	AwaitsServerFor() time.Duration
}

func (l *Lane) addWaits(w *Waits) {
	if hasStarted := l.unplaced != nil; !hasStarted || l.stopped {
		return
	}
	w.HasQueue = w.HasQueue || l.clientsGiveUp() || len(l.logins.pending) > 0
	l.all(func(hp *hostPool) {
		if oldest := hp.machine.OldestWait(); oldest != 0 && l.now().Sub(oldest) >= longQueue {
			w.HasQueue = true
		}
		hp.entries(func(e *entry) {
			if e.b == nil {
				return
			}
			if runner, ok := e.b.Holder().(statementRunner); ok && runner.AwaitsServerFor() >= slowStatement {
				w.SlowStatements++
			}
		})
	})
}
