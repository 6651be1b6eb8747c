// Package signalbackend makes pg_cancel_backend() and pg_terminate_backend() work with the process IDs that Fencepost gives its clients
// (docs/dev/decisions/0109-signals-by-process-id.md).
//
//	parsecall.go           recognises the statements, and reads the values of their arguments
//	permission.go          asks a server whether the caller may signal
//	deliversignal.go       finds the target client, and cancels or terminates it
//	withoutbackend.go      answers a caller that has no server connection, so that it need not wait in a full pool
//	withbackend.go         lets a caller's statement run on the connection that it holds, and corrects the result
//	server_process_ids.go  refuses a call with the ID of a server process, if that could hit another client than the caller means
package signalbackend

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// caller is a client that has used pg_cancel_backend() or pg_terminate_backend(). It lives on its session's event loop.
type caller struct {
	*client.Client
	session *client.SessionState
	checker *PermissionChecker
	// answerer is reused for each request that is answered without a server.
	answerer localAnswerer
	// leased is nil while the client has no server connection.
	leased *leaseFeature
	// lastUnknownID is a process ID for which the last search has found no client. The next lease need not search for it again.
	lastUnknownID uint32
}

// NewResponder returns the relay.LocalResponder that handles one client's calls.
func (k *PermissionChecker) NewResponder(c *client.Client, session *client.SessionState) relay.LocalResponder {
	return &caller{Client: c, session: session, checker: k}
}

// preparedSignalStatement returns the client's prepared statement of that name, or nil if it is not a signalStatement.
func (c *caller) preparedSignalStatement(name []byte) *signalStatement {
	if c.Mode == shared.SessionMode && c.leased != nil {
		return parseSignalStatement(c.leased.lease.SessionModeStatements().Find(name).Text)
	}
	names := c.session.PreparedNames
	if names == nil || !relay.MaySignalServerProcess(names.Facts(name)) {
		return nil
	}
	return parseSignalStatement(names.Known(name))
}

func (c *caller) isSignalStatement(name []byte) bool { return c.preparedSignalStatement(name) != nil }

// inBackground runs the function work on a goroutine. The session afterwards passes the outcome to the second function, on its event loop.
func (c *caller) inBackground(work func() callOutcome, then func(callOutcome) relay.ResponderDecision) {
	root, self := c.Root, c.Self
	resume := func(o callOutcome) {
		root.Send(self, &relay.ResponderResumed{Continue: func() relay.ResponderDecision { return then(o) }})
	}
	guard.Go(func(p *guard.Panic) { resume(callOutcome{err: pgerr.Internal(p)}) }, func() { resume(work()) })
}
