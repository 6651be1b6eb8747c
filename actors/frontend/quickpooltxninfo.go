package frontend

import (
	"hash/maphash"
	"slices"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/priority"
	"fencepost/internal/querystats"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// This file implements lane.ClassifiableClient, through which a congested pool learns about its clients' transactions (quick_pool_size). None
// of this code runs at other times.

var _ lane.ClassifiableClient = (*Frontend)(nil)

// applicationHashSeed is the same for all event loops, because they compare their TransactionKind values with each other.
var applicationHashSeed = maphash.MakeSeed()

// TransactionKind implements lane.ClassifiableClient. It identifies the waiting or running transaction by its application and statement, so
// that the lane can group transactions that are expected to take equally long.
func (f *Frontend) TransactionKind() priority.TransactionKind {
	application := f.Deps.TrackedParams.Value(f.session.Tracked, client.ApplicationNameParam)
	kind := priority.TransactionKind{ApplicationHash: maphash.String(applicationHashSeed, application)}
	switch {
	case f.lease != nil:
		kind.StatementHash, _ = f.lease.StatsTracker.TxnFirstStatementShapeID()
	case f.phase == phase.Waiting && f.waitsWithPing():
		kind.IsPing = true
	case f.phase == phase.Waiting:
		kind.StatementHash = querystats.UnsentFirstStatementShapeID(f.Conn.Stashed(), client.PreparedStatementsForStats(&f.Client, &f.session))
		if kind.StatementHash == 0 && f.waitsWithWholeTransaction() {
			kind.StatementHash = priority.NoStatement
		}
		kind.OnlyPrepares = request.OnlyPrepares(f.Conn.Stashed())
	}
	return kind
}

// waitsWithWholeTransaction reports whether the waiting client has already sent everything that will run on the connection it waits for.
// This is also true of a login, which needs the connection only to have its startup settings checked.
func (f *Frontend) waitsWithWholeTransaction() bool {
	if f.startup != nil {
		return true
	}
	if f.opening != nil || f.failover.IsHandlingLoss() {
		return false
	}
	stashed := f.Conn.Stashed()
	r := f.Reader.Read(stashed, f.session.PreparedLookup(), nil)
	mayOpen := slices.ContainsFunc(r.Statements, func(s request.Statement) bool { return s.MayOpenTransaction() })
	return r.IsCompleteAndWellFormed() && r.Len == len(stashed) && !mayOpen
}

func (f *Frontend) waitsWithPing() bool {
	isWholeTransaction := f.opening == nil && f.isAtOrdinaryWork()
	return isWholeTransaction && f.Reader.DetectPing(f.Conn.Stashed(), f.preparedText) != sqltext.NoPing
}

// CurrentTransaction implements lane.ClassifiableClient. It describes the transaction that the client runs on its backend, or says that it
// is over.
func (f *Frontend) CurrentTransaction() lane.HolderTransaction {
	if f.lease == nil || f.isIdle() && f.lease.BytesSent > 0 {
		return lane.HolderTransaction{IsOver: true}
	}
	statement, number := f.lease.StatsTracker.TxnFirstStatementShapeID()
	return lane.HolderTransaction{NumberInLease: number, StatementHash: statement, Began: f.txBegan}
}

// WaitsWithBareBegin implements lane.ClassifiableClient. It reports whether the client waits for a backend with only a BEGIN, which can be
// answered without a server.
func (f *Frontend) WaitsWithBareBegin() bool {
	isFirstTry := f.phase == phase.Waiting && f.attempt != nil && !f.attempt.isRetry
	if !isFirstTry || !f.isAtOrdinaryWork() {
		return false
	}
	bare, isBare := f.readBeginOrEnd(f.Conn.Stashed())
	return isBare && bare.Kind == sqltext.KindBegin
}

// onBeginPostponed handles the lane's reply that a bare BEGIN gets no connection in a congested pool. The stashed BEGIN is read again, and
// is then answered without a server.
func (f *Frontend) onBeginPostponed(m *lane.Postponed) {
	if f.phase == phase.Waiting && m.Req == f.req {
		f.becomeIdle()
	}
}
