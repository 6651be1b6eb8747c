package frontend

import (
	"time"

	"fencepost/internal/monotime"
)

// This file applies idle_transaction_timeout to a client that stops in the middle of a request. Its transaction is open and holds its
// locks, but the server still owes answers, so the session looks like one that runs a slow statement. A COPY that waits for its data counts
// as a running statement, as it does for PostgreSQL and PgBouncer.

// maxStallBeforeFlush is the longest that a client may stall before the server is sent a Flush to release its buffered answers. It bounds
// by how much the timeout of such a client can be late.
const maxStallBeforeFlush = time.Second

// clientStall describes a period in which the server was sent nothing. The periodic check of time limits measures it, so it costs a
// transaction nothing.
type clientStall struct {
	since     monotime.Time
	bytesSent int
	// serverIsWaiting says that the server is known to wait for the client.
	serverIsWaiting bool
	flushSent       bool
}

// hasStalledMidRequest reports whether the server has waited for the client for longer than idle_transaction_timeout. If the server may be
// either busy or buffering its answers, it is sent a Flush to find out. A client that then has all its answers counts as idle like any
// other.
func (f *Frontend) hasStalledMidRequest() bool {
	l, limit := f.lease, f.Route.IdleTransaction
	if limit == 0 {
		return false
	}
	isAwaited := f.serverWaitsForClient()
	mayBeAwaited := isAwaited || f.serverMayKeepAnswersBack()
	hasTransaction := l.InTransaction() || l.Server.NeedsSync() // An incomplete Query message opens no transaction.
	isClientsTurn := hasTransaction && mayBeAwaited && f.canReadClient()
	hasChanged := l.clientStall.bytesSent != l.BytesSent || l.clientStall.serverIsWaiting != isAwaited
	if !isClientsTurn || hasChanged || l.clientStall.since == 0 {
		l.clientStall = clientStall{since: f.Now(), bytesSent: l.BytesSent, serverIsWaiting: isAwaited}
		return false
	}
	lasted := f.Now().Sub(l.clientStall.since)
	if isAwaited {
		return lasted > limit
	}
	if !l.clientStall.flushSent && lasted > min(limit/2, maxStallBeforeFlush) {
		l.clientStall.flushSent = true
		l.Backend.Write(flushMessage)
	}
	return false
}

// serverWaitsForClient reports whether the server will neither run nor commit anything unless the client sends more.
func (f *Frontend) serverWaitsForClient() bool {
	server := f.lease.Server
	return server.AllAnswered() || !f.scanner.AtBoundary() && !server.MayBeBusyDespitePartialMessage()
}
