package frontend

import (
	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
)

// What a client sends before its Terminate is carried out, as a server would do, whether or not the client waits for the answers. A
// client that closes its socket without a Terminate has given up its requests
// (docs/dev/decisions/0035-our-cancels-and-commits.md).

var flush = wire.AppendFlush(nil)

// terminate takes the Terminate of a client that has a server connection.
func (f *Frontend) terminate() {
	f.terminated = true
	if nobodyReads := eventloop.Spent(f.Conn); nobodyReads || f.isStreamingWAL() {
		f.vanish(nil) // the cleaning lets its requests run to their end
		return
	}
	if b := f.lease.Backend; b.Conversation().Outstanding() > 0 {
		b.Write(flush) // no Sync may follow
	}
	f.proceed()
}

// endIfAnswered ends the session of a client that has said Terminate, once the server has nothing more to say by itself. The cleaning
// rolls back what the client has not confirmed.
func (f *Frontend) endIfAnswered() {
	b := f.lease.Backend
	switch server := b.Conversation(); {
	case server.HasLostTrack(): // only the server knows when it has answered everything, and closes the connection then
		b.Terminate()
	case b.AtBoundary() && (server.Answered() || server.CopyingIn()):
		f.vanish(nil)
	}
}

// onlyGoodbye reports whether a Terminate is all that is left of a client that has closed its socket.
func onlyGoodbye(c *eventloop.Conn, scanner *wire.Scanner) bool {
	if !eventloop.Spent(c) || !scanner.AtBoundary() {
		return false
	}
	stashed := c.Stashed()
	return len(stashed) > 0 && stashed[0] == wire.MsgTerminate
}

// saysGoodbye reports whether there is a Terminate among the unread bytes of a client that has closed its socket. It takes a copy of
// the session's scanner.
func saysGoodbye(c *eventloop.Conn, scanner wire.Scanner) bool {
	eventloop.ReadRest(c)
	for p := c.Stashed(); len(p) > 0; {
		m, n, err := scanner.Next(p)
		if err != nil {
			return false
		}
		if m.Type == wire.MsgTerminate {
			return true
		}
		p = p[n:]
	}
	return false
}
