package frontend

import (
	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
)

// The requests that a client sends before its Terminate are carried out, as a server would carry them out, whether or not the client waits
// for the answers. A client that closes its socket without a Terminate has abandoned its requests
// (docs/dev/decisions/0035-our-cancels-and-commits.md).

var flushMessage = wire.AppendFlush(nil)

// onClientTerminate handles the Terminate of a client that has a server connection.
func (f *Frontend) onClientTerminate() {
	f.terminated = true
	if nobodyReads := eventloop.HasInputAfterClose(f.Conn); nobodyReads || f.isStreamingWAL() {
		f.vanish(nil) // the cleanup lets the client's requests run to their end
		return
	}
	if b := f.lease.Backend; b.Conversation().PendingCount() > 0 {
		b.Write(flushMessage) // the client may have sent no Sync, and none will follow
	}
	f.advanceAfterAnswer()
}

// endIfAnswered ends the session of a client that has sent Terminate, once the server will send nothing more without further input. The
// cleanup rolls back any work that the client has not committed.
func (f *Frontend) endIfAnswered() {
	b := f.lease.Backend
	switch server := b.Conversation(); {
	case server.CannotMatchAnswers():
		// Only the server knows when it has answered everything. After a Terminate it closes the connection at that point.
		b.SendTerminate()
	case b.AtBoundary() && (server.AllAnswered() || server.CopyingIn()):
		f.vanish(nil)
	}
}

// onlyTerminateRemains reports whether the client has closed its socket, and its next unread message is a Terminate.
func onlyTerminateRemains(c *eventloop.Conn, scanner *wire.Scanner) bool {
	if !eventloop.HasInputAfterClose(c) || !scanner.AtBoundary() {
		return false
	}
	stashed := c.Stashed()
	return len(stashed) > 0 && stashed[0] == wire.MsgTerminate
}

// hasUnreadTerminate reports whether there is a Terminate among the unread bytes of a client that has closed its socket. scanner is a copy
// of the session's scanner, so the session's position is not changed.
func hasUnreadTerminate(c *eventloop.Conn, scanner wire.Scanner) bool {
	eventloop.StashRemainingInput(c)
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
