package frontend

import (
	"hash/maphash"
	"slices"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/quick"
	"fencepost/internal/queries"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// This file has what a congested pool asks of its clients (quick_pool_size). None of it runs at other times.

var _ lane.Client = (*Frontend)(nil)

// applicationSeed is the same for all event loops, because they compare their kinds.
var applicationSeed = maphash.MakeSeed()

// Kind implements lane.Client.
func (f *Frontend) Kind() quick.Kind {
	application := f.Deps.Names.Value(f.session.Params, client.ApplicationName)
	kind := quick.Kind{Application: maphash.String(applicationSeed, application)}
	switch {
	case f.lease != nil:
		kind.Statement, _ = f.lease.Usage.Subject()
	case f.phase == phase.Waiting && f.waitsWithPing():
		kind.IsPing = true
	case f.phase == phase.Waiting:
		kind.Statement = queries.PendingSubject(f.Conn.Stashed(), client.KnownStatements(&f.Client, &f.session))
		if kind.Statement == 0 && f.waitsWithWholeTransaction() {
			kind.Statement = quick.NoStatement
		}
		kind.OnlyPrepares = request.OnlyPrepares(f.Conn.Stashed())
	}
	return kind
}

// waitsWithWholeTransaction reports whether the client will send nothing more for this checkout. A login only has its settings checked.
func (f *Frontend) waitsWithWholeTransaction() bool {
	if f.startup != nil {
		return true
	}
	if f.opening != nil || f.loss != nil {
		return false
	}
	stashed := f.Conn.Stashed()
	r := f.Reader.Read(stashed, f.session.Prepared(), nil)
	mayOpen := slices.ContainsFunc(r.Statements, func(s request.Statement) bool { return s.MayOpenTransaction() })
	return r.IsRegular() && r.Len == len(stashed) && !mayOpen
}

func (f *Frontend) waitsWithPing() bool {
	isWholeTransaction := f.opening == nil && f.isAtOrdinaryWork()
	return isWholeTransaction && f.Reader.Ping(f.Conn.Stashed(), f.preparedText) != sqltext.NoPing
}

// Transaction implements lane.Client.
func (f *Frontend) Transaction() lane.Transaction {
	if f.lease == nil || f.isIdle() && f.lease.BytesSent > 0 {
		return lane.Transaction{IsOver: true}
	}
	statement, number := f.lease.Usage.Subject()
	return lane.Transaction{Number: number, Statement: statement, Began: f.txBegan}
}

// WaitsWithBareBegin implements lane.Client.
func (f *Frontend) WaitsWithBareBegin() bool {
	isFirstTry := f.phase == phase.Waiting && f.attempt != nil && !f.attempt.isRetry
	if !isFirstTry || !f.isAtOrdinaryWork() {
		return false
	}
	bare, isBare := f.readBare(f.Conn.Stashed())
	return isBare && bare.Kind == sqltext.Begin
}

// postponed has the stashed BEGIN read again, which now gets its answer without a server.
func (f *Frontend) postponed(m *lane.Postponed) {
	if f.phase == phase.Waiting && m.Req == f.req {
		f.becomeIdle()
	}
}
