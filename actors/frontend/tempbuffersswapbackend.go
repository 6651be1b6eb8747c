package frontend

import (
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
)

// PostgreSQL does not let a session change temp_buffers once it has used a temporary table. This file gets a client another server
// connection if earlier clients have fixed temp_buffers on its connection in this way.

// needsOtherTempBuffers reports whether the client needs a value of temp_buffers that the granted connection may refuse. PostgreSQL freezes
// that setting once a session has used a temporary table, as an earlier client may have done. The result is false during a login, which
// finds out by trying its settings, and on a standby, which has no temporary tables.
func (f *Frontend) needsOtherTempBuffers() bool {
	return f.startup == nil && f.lease.standbyRead == nil && f.lease.NeedsDifferentTempBuffers(f.Conn.Stashed())
}

// replaceIfTempBuffersAreFixed gets the client another connection, because an earlier use of a temporary table may have frozen temp_buffers
// on this one. In session mode any function call is suspected of creating a temporary table, so the server is asked first. If the setting
// can still be changed, the lease continues with setUpLease.
func (f *Frontend) replaceIfTempBuffersAreFixed() {
	if f.Mode != shared.SessionMode {
		f.retry(unusableConnection, pool.Broken)
		return
	}
	f.runInternalQuery(relay.NewInternalQuery(relay.BeforeRequest, state.ProbeTempBuffersSQL), func(f *Frontend, answers []byte) {
		if relay.FirstError(answers) != nil {
			f.retry(unusableConnection, pool.Broken)
			return
		}
		f.lease.Backend.Session.TempBuffers().SizeMayBeFixed = false
		f.setUpLease()
	})
}

// mayGetTempBuffersElsewhere reports whether e says that temp_buffers is fixed, and another connection may accept the client's value. e is
// the error from applying the client's settings, and may be nil. If even a new connection refuses the value, a login trigger or
// connect_query has fixed temp_buffers, and every other connection would refuse it too.
func (f *Frontend) mayGetTempBuffersElsewhere(e *pgerr.Error) bool {
	if e == nil || !relay.IsTempBuffersFixedError(e) {
		return false
	}
	b := f.lease.Backend
	return b.Session.TempBuffers().SizeMayBeFixed || b.OpenedAt().Before(f.attempt.Enqueued.ToTime())
}

// tryMoveForTempBuffers ends the lease if the request p sets temp_buffers right after BEGIN, and reports whether it has done so. The
// transaction is then opened again on the next connection (reopentxnonprimary.go).
func (f *Frontend) tryMoveForTempBuffers(p []byte) bool {
	if !f.mayMoveAfterBegin() || f.loneBeginSQL() == nil || !f.lease.RequestsSetTempBuffers(p) {
		return false
	}
	f.moveAfterBegin(p, pool.Broken)
	return true
}
