package frontend

import (
	"bytes"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// This file gets a client another server connection if the temporary tables of earlier clients have fixed temp_buffers on this one.

// needsOtherTempBuffers is called at the grant of such a connection. A login finds out by trying, and a standby has no temporary tables.
func (f *Frontend) needsOtherTempBuffers() bool {
	return f.startup == nil && f.lease.standby == nil && f.lease.NeedsOtherTempBuffers(f.Conn.Stashed())
}

// replaceIfTempBuffersAreFixed goes on with this connection or another. In session mode, any call of a function is suspected of a
// temporary table, so the server is asked first.
func (f *Frontend) replaceIfTempBuffersAreFixed() {
	if f.Mode != shared.Session {
		f.retry(unfitConnection, pool.Broken)
		return
	}
	f.ask(relay.OwnSQL(relay.BeforeRequest, state.TryTempBuffers), func(f *Frontend, answers []byte) {
		if relay.FirstError(answers) != nil {
			f.retry(unfitConnection, pool.Broken)
			return
		}
		f.lease.Backend.TempBuffers().MayBeFixed = false
		f.prepare()
	})
}

// mayGetTempBuffersElsewhere takes the error, if any, from giving a connection the client's settings. If a new connection refuses
// temp_buffers, a login trigger or connect_query has fixed it, and so every other would.
func (f *Frontend) mayGetTempBuffersElsewhere(e *pgerr.Error) bool {
	if e == nil || !relay.RefusesTempBuffers(e) {
		return false
	}
	b := f.lease.Backend
	return b.TempBuffers().MayBeFixed || b.OpenedAt().Before(f.attempt.Enqueued.Time())
}

// movesForTempBuffers ends the lease if the request p sets temp_buffers right after BEGIN, and reports whether it has. The transaction
// is then opened again on the next connection (move.go).
func (f *Frontend) movesForTempBuffers(p []byte) bool {
	l, session := f.lease, &f.session
	isOrdinaryLease := !session.KeepsConnection() && l.standby == nil && f.isAtOrdinaryWork()
	if !isOrdinaryLease || !f.nothingIsUnderWay() || l.Server.Status() != wire.TxOpen {
		return false
	}
	begin := f.loneBegin()
	if begin == nil || !l.SetsTempBuffers(p) {
		return false
	}
	f.Conn.Stash(p)
	f.opening = &opening{moved: &standby.MovedTransaction{Setup: wire.AppendQuery(nil, string(begin)), Status: wire.TxOpen, Heard: session.Told}}
	f.giveBack(pool.Broken)
	f.enter(phase.Idle)
	f.requested = f.Now()
	return true
}

// loneBegin returns the SQL of the client's BEGIN if the lease has sent nothing else, and otherwise nil.
func (f *Frontend) loneBegin() []byte {
	l := f.lease
	sent, isKept := l.Journal.Transaction()
	if !isKept || len(sent) != l.BytesSent {
		return nil
	}
	first := l.ReadRequest(sent)
	if first.Len != len(sent) || len(first.Statements) != 1 {
		return nil
	}
	s := &first.Statements[0]
	if s.Facts.Kind != sqltext.Begin || s.Facts.Statements != 1 {
		return nil
	}
	sql, _, _ := bytes.Cut(f.Reader.StatementText(s), []byte{0})
	return bytes.Clone(sql)
}
