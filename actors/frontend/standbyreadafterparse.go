package frontend

import (
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/standby"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// A client may prepare a statement on one connection, and then run it as a read that should go to another server. This file ends the first
// lease between the Parse and the read.

// readFollowsUnsyncedParse reports whether p is a read that could go to a standby, although the client holds a connection to the
// primary. That happens with drivers that send Parse and Flush, and bind the statement when they have the answer.
func (f *Frontend) readFollowsUnsyncedParse(p []byte) bool {
	if !f.readsMayUseStandbys() || f.failover.IsHandlingLoss() || !f.scanner.AtBoundary() {
		return false
	}
	// The open Parse may be one that Fencepost has added in front of a Bind. If that request has already failed on a standby, routing it
	// again would move it between the primary and the standby for ever.
	if !f.lease.hasOnlyPreparedStatements() || f.attempt.isRetry {
		return false
	}
	// asyncpg without its cache parses a statement twice, and decodes the rows by the first description. Only the locks of this
	// connection's open transaction keep that description true.
	sent, _ := f.lease.Journal.CurrentRequest()
	if request.CountParses(sent)+request.CountParses(p) > 1 {
		return false
	}
	return f.standbyRouter().WouldRouteToStandby(&f.lease.Lease, p)
}

// hasOnlyPreparedStatements reports whether the client has done nothing on the primary but prepare statements, has all its answers, and
// would give the connection back at a Sync.
func (l *lease) hasOnlyPreparedStatements() bool {
	b, server := l.Backend, l.Server
	awaitsOnlySync := server.NeedsSync() && server.AllAnswered() && !server.SkipsUntilSync()
	if !awaitsOnlySync || !b.AtBoundary() || l.InTransaction() {
		return false
	}
	if l.standbyRead != nil || l.continuesAfterTransaction() || l.Session.UninspectedChanges != nil {
		return false
	}
	sent, kept := l.Journal.CurrentRequest()
	return kept && len(sent) > 0 && request.OnlyPrepares(sent)
}

var syncAlone = wire.AppendSync(nil)

// syncBeforeRead ends the lease by sending a Sync as an internal query, so that the stashed read gets a checkout of its own.
func (f *Frontend) syncBeforeRead() {
	f.runInternalQuery(relay.NewInternalBatch(relay.AfterAnswerStateless, syncAlone), func(f *Frontend, _ []byte) { f.resumeAfterInternalQuery() })
}

// relayParseOnly handles the client's bytes during a standby's lease that is only for preparing statements. Any other message needs a
// checkout of its own.
func (f *Frontend) relayParseOnly(p []byte) {
	l := f.lease
	server := l.Server
	if server.SkipsUntilSync() { // The server runs nothing up to the Sync, which ends the lease.
		f.Conn.Stash(f.relay(p))
		return
	}
	if n := standby.PrepareOnlyPrefixLen(f.Reader, p); n > 0 {
		unsent := f.relay(p[:n])
		if f.phase != phase.Ended {
			f.Conn.Stash(p[n-len(unsent):])
			f.stashPending = f.stashPending || len(unsent) == 0
		}
		return
	}
	f.Conn.Stash(p)
	switch {
	case len(p) < wire.HeaderSize:
	case server.AllAnswered():
		f.syncBeforeRead()
	default:
		l.NextMessageAwaitsAnswers = true
		l.Backend.Write(wire.AppendFlush(nil))
	}
}
