package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
)

// What a client sends before Terminate is carried out, as a server would, whether or not the client waits for the close
// (docs/decisions/0005-abandoned-backends-are-brought-to-rest.md).

// unreadLimit is how long rows are read for a client that has closed its socket.
const unreadLimit = 2 * time.Second

var flush = []byte{wire.MsgFlush, 0, 0, 0, 4}

// terminate takes the goodbye of a client that has a backend.
func (f *Frontend) terminate() {
	f.terminated = true
	f.conn.Pause()
	switch b := f.backend; {
	case eventloop.Spent(f.conn), replicates(f) && b.Tracker.Pinned(): // nobody waits for answers; a stream has no last one
		f.vanish(nil)
	case b.Tracker.Outstanding() > 0:
		b.Write(flush) // no Sync may follow
		fallthrough
	default:
		f.done()
	}
}

// part ends the session of a client that has said Terminate, if the server has nothing more to say by itself. The cleaning rolls back
// what was not confirmed.
func part(f *Frontend) {
	switch b := f.backend; {
	case b.Tracker.Pinned(): // only the server knows when it has answered everything
		backend.Terminate(b)
	case b.AtBoundary() && (b.Tracker.Answered() || b.Tracker.CopyingIn()):
		f.vanish(nil)
	}
}

// outlives reports whether the session goes on although its client has closed the socket: the client's last message, which we have not
// come to yet, is Terminate. One that has left without it has given up its requests.
func outlives(f *Frontend) bool {
	if f.terminated || f.phase == login || f.phase == ended {
		return false
	}
	eventloop.ReadRest(f.conn)
	sc := f.scanner
	for p := f.conn.Stashed(); len(p) > 0; {
		m, n, err := sc.Next(p)
		if err != nil {
			break
		}
		if m.Type == wire.MsgTerminate {
			return true
		}
		p = p[n:]
	}
	return false
}
