package frontend

import (
	"time"

	"fencepost/internal/mono"
)

// This file applies idle_transaction_timeout to a client that stops in the middle of a request. Its transaction is open and has its
// locks, but the server still owes answers, just as during a slow statement. A COPY that waits for its data is a running statement, as it
// is for PostgreSQL and PgBouncer.

// maxSilenceBeforeFlush bounds how much later than its timeout a client is ended whose answers the server has kept back.
const maxSilenceBeforeFlush = time.Second

// silence is a time in which the server was sent nothing. The periodic check measures it, so it costs a transaction nothing.
type silence struct {
	since     mono.Time
	bytesSent int
	// isAwaited says that the server is known to wait for the client.
	isAwaited bool
	flushSent bool
}

// isSilentForTooLong reports whether the server has waited for the client beyond the limit. Where only the server can tell whether it
// waits, it is sent a Flush. A client that then has all its answers is idle like any other.
func (f *Frontend) isSilentForTooLong() bool {
	l, limit := f.lease, f.Route.IdleTransaction
	if limit == 0 {
		return false
	}
	isAwaited := f.serverOnlyWaits()
	mayBeAwaited := isAwaited || f.serverMayKeepAnswersBack()
	hasTransaction := l.InTransaction() || l.Server.NeedsSync() // The first part of a Query opens none.
	isClientsTurn := hasTransaction && mayBeAwaited && f.canReadClient()
	hasChanged := l.silence.bytesSent != l.BytesSent || l.silence.isAwaited != isAwaited
	if !isClientsTurn || hasChanged || l.silence.since == 0 {
		l.silence = silence{since: f.Now(), bytesSent: l.BytesSent, isAwaited: isAwaited}
		return false
	}
	lasted := f.Now().Sub(l.silence.since)
	if isAwaited {
		return lasted > limit
	}
	if !l.silence.flushSent && lasted > min(limit/2, maxSilenceBeforeFlush) {
		l.silence.flushSent = true
		l.Backend.Write(flush)
	}
	return false
}

// serverOnlyWaits reports whether the server will neither run nor commit anything unless the client sends more.
func (f *Frontend) serverOnlyWaits() bool {
	server := f.lease.Server
	return server.Answered() || !f.scanner.AtBoundary() && !server.RunsBeforeLast()
}
