package frontend

import (
	"bytes"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane/pool"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A transaction that has run only its BEGIN can still change its server connection. It is opened again on the next one
// (reopentxnonprimary.go).

// mayMoveAfterBegin reports whether the client is between two requests of a transaction, and does not depend on its connection otherwise.
func (f *Frontend) mayMoveAfterBegin() bool {
	l := f.lease
	isOrdinaryLease := !f.session.KeepsBackendBetweenTxns() && l.standbyRead == nil && f.isAtOrdinaryWork()
	return isOrdinaryLease && f.hasNothingInFlight() && l.Server.TxStatus() == wire.TxOpen
}

// moveAfterBegin ends the lease, and leaves the request p for the next one. loneBeginSQL must not be nil.
func (f *Frontend) moveAfterBegin(p []byte, condition pool.Condition) {
	f.opening = &pendingBegin{moved: &standby.TxnMovingToPrimary{
		SetupRequests:  wire.AppendQuery(nil, string(f.loneBeginSQL())),
		TxStatus:       wire.TxOpen,
		ReportedParams: f.session.ReportedParams,
	}}
	f.Conn.Stash(p)
	f.checkIn(condition)
	f.enter(phase.Idle)
	f.requested = f.Now()
}

// loneBeginSQL returns the SQL of the client's BEGIN if the lease has sent nothing else, and otherwise nil.
func (f *Frontend) loneBeginSQL() []byte {
	l := f.lease
	sent, isKept := l.Journal.CurrentTransaction()
	if !isKept || len(sent) != l.BytesSent {
		return nil
	}
	first := l.AnalyseRequest(sent)
	if first.Len != len(sent) || len(first.Statements) != 1 {
		return nil
	}
	s := &first.Statements[0]
	if s.Facts.Kind != sqltext.KindBegin || s.Facts.StatementCount != 1 {
		return nil
	}
	sql, _, _ := bytes.Cut(f.Reader.StatementText(s), []byte{0})
	return bytes.Clone(sql)
}
