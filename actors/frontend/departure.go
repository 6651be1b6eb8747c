package frontend

import (
	"cmp"

	"fencepost/actors/frontend/ending"
	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// This file has what sessions do while their process stops (docs/dev/decisions/0097-leaving.md). While it lingers, a session ends only in
// answer to a ping, because a pool hides that failure from its application. When it drains, each session ends between two transactions.
// A process whose clients have nowhere to go first waits for their work (work.go and hold.go), and ends no session meanwhile.

// departure is what the sessions of a loop know of the end of their process.
type departure struct {
	// pings is set by Linger.
	pings *PingRefusals
	// markedAt is the time of the latest MarkWork.
	markedAt mono.Time
	// heldClients is set by Hold.
	heldClients HeldClients
	// shutdown is Frontend.ending of each session that a Drain has reached after its login.
	shutdown *pgerr.Error
	// drain is the latest order.
	drain Drain
	// ended counts those sessions when they are told.
	ended map[Application]int
}

// interceptsPing takes the client's bytes p during a linger. It reports false if they are to be served as usual.
func (f *Frontend) interceptsPing(p []byte, refusals *PingRefusals, refusal func() *pgerr.Error) bool {
	verdict := f.verdict(ending.Ping)
	if verdict == ending.Stay || f.endsPipeline(p) {
		return false
	}
	ping := f.Reader.Ping(p, f.preparedText)
	if ping == sqltext.NoPing {
		return false
	}
	pool := clientPool{Application: f.application(), from: f.Conn.RemoteAddr().Addr()}
	switch {
	case refusals.letsPass(ping, pool, f.Now()):
		return false
	case verdict == ending.CheckPins:
		f.Conn.Stash(p) // It comes here again after the check.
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
	s.departure.drain = *m
	s.forEach(func(f *Frontend) {
		switch {
		case f.startup != nil:
			f.drain(pgerr.ShutdownLogin(), m.AtOnce)
		case f.outlastsDrain() && !m.AtOnce:
		default: // An earlier reason to end stays, because it does not wait for locks and cursors.
			if f.isHeld {
				f.releaseRequest()
			}
			f.drain(cmp.Or(f.ending, s.departure.shutdown), m.AtOnce)
		}
	})
}

// isDrained reports whether the session has to end only because its process does.
func (f *Frontend) isDrained() bool { return f.ending == f.sessions.departure.shutdown }

// outlastsDrain imitates PgBouncer, which waits until a client in session mode gives its server connection back.
func (f *Frontend) outlastsDrain() bool {
	return f.hasServerInSessionMode() && f.Deps.Settings.Load().LikePgBouncer
}

// reasonToEnd is for a session whose ending is set.
func (f *Frontend) reasonToEnd() ending.Reason {
	if f.isDrained() && f.sessions.departure.drain.KeepsHolders {
		return ending.Drain
	}
	return ending.Order
}

func (f *Frontend) application() Application {
	return Application{Name: f.applicationName(), User: f.User, Database: f.Database}
}
