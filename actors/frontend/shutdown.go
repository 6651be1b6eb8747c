package frontend

import (
	"cmp"

	"fencepost/actors/frontend/endpolicy"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// This file has what sessions do while their process shuts down (docs/dev/decisions/0097-leaving.md). While the process lingers, a session
// ends only in answer to a ping, because an application's pool hides a failed ping from the application. When the process drains, each
// session ends between two transactions. If the clients have no other process to go to, the process first waits for their work to finish
// (reportunfinishedwork.go and shutdownholdnewtxns.go), and ends no session meanwhile.

// shutdownState is the progress of the process's shutdown, as the sessions of one event loop know it.
type shutdownState struct {
	// pingRefusals is set by a Linger message. It is nil unless the process lingers.
	pingRefusals *ShutdownPingRefusalPacer
	// workMarkedAt is the time of the latest MarkWork message.
	workMarkedAt monotime.Time
	// heldClients is the scope of the latest Hold message.
	heldClients NewTransactionHoldScope
	// shutdownError is the error that a Drain stores in Frontend.ending of sessions that have finished their login. isEndingForShutdown
	// recognises these sessions by this pointer.
	shutdownError *pgerr.Error
	// lastDrain is the latest Drain message.
	lastDrain Drain
	// endedByApplication counts the sessions that a Drain has ended with an error, by application.
	endedByApplication map[Application]int
}

// tryRefusePing ends the session if the client's bytes p are a ping that may be refused. It is used while the process lingers, and for
// clients that were ordered to reconnect, because an application's pool hides a failed ping. It may first have the client's pins checked.
// It returns false if the bytes are to be served as usual.
func (f *Frontend) tryRefusePing(p []byte, refusals *ShutdownPingRefusalPacer, refusal func() *pgerr.Error) bool {
	verdict := f.endVerdict(endpolicy.LingerPing)
	if verdict == endpolicy.KeepSession || f.endsPipeline(p) {
		return false
	}
	ping := f.Reader.DetectPing(p, f.preparedText)
	if ping == sqltext.NoPing {
		return false
	}
	pool := applicationPoolKey{Application: f.application(), from: f.Conn.RemoteAddr().Addr()}
	switch {
	case refusals.shouldServePing(ping, pool, f.Now()):
		return false
	case verdict == endpolicy.CheckPins:
		f.Conn.Stash(p) // The ping is delivered to this function again after the check.
		f.checkPins()
	default:
		refusals.noteRefusal(pool, f.Now())
		f.fail(refusal())
	}
	return true
}

func (s *Sessions) drain(m *Drain) {
	if m.AtOnce {
		for _, c := range s.consoles {
			c.Fail(pgerr.Shutdown())
		}
	}
	s.departure.lastDrain = *m
	s.forEach(func(f *Frontend) {
		switch {
		case f.startup != nil:
			f.endAfterTransaction(pgerr.ShutdownLogin(), m.AtOnce)
		case f.isExemptFromDrain() && !m.AtOnce:
		default:
			// A session that already has an error to end with keeps it. With shutdownError in its place, the session might wait for its
			// advisory locks and held cursors.
			if f.isHeld {
				f.releaseHeldRequest()
			}
			f.endAfterTransaction(cmp.Or(f.ending, s.departure.shutdownError), m.AtOnce)
		}
	})
}

// isEndingForShutdown reports whether the session has to end only because the process is shutting down.
func (f *Frontend) isEndingForShutdown() bool { return f.ending == f.sessions.departure.shutdownError }

// isExemptFromDrain reports whether a drain leaves the session alone in order to imitate PgBouncer, which waits until a client in session
// mode gives its server connection back.
func (f *Frontend) isExemptFromDrain() bool {
	return f.hasServerInSessionMode() && f.Deps.Settings.Load().LikePgBouncer
}

// reasonToEnd returns the endpolicy.Reason for a session whose f.ending is set.
func (f *Frontend) reasonToEnd() endpolicy.Reason {
	if f.isEndingForShutdown() && f.sessions.departure.lastDrain.KeepsHolders {
		return endpolicy.Drain
	}
	return endpolicy.AfterTransaction
}

func (f *Frontend) application() Application {
	return Application{Name: f.applicationName(), User: f.User, Database: f.Database}
}
