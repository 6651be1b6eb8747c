package frontend

import (
	"fencepost/internal/outcome"
	"fencepost/internal/wire"
)

// This file makes a server connection ready for the receipts of resolve_commits, at the beginning of a lease.

// prepareReceipts is a step between the grant and the client's first request. It goes on with verifyLoginThenCarry.
func (f *Frontend) prepareReceipts() {
	l := f.lease
	b := l.backend
	server, isNoted := b.Server()
	isAurora := b.Proof() != nil && b.Proof().NoTimelines
	switch {
	case b.Unelected(), isAurora, f.replicates():
	case !isNoted:
		f.ask(ownSQL(beforeRequest, outcome.ServerQuery, (*Frontend).serverDescribed))
		return
	case b.WantsPreparedReceipt() && f.mayPrepareReceipt():
		f.ask(&ownQuery{purpose: beforeRequest, messages: outcome.Preparation, limit: maxAnswers, then: (*Frontend).receiptPrepared})
		return
	case server != outcome.Server{}:
		l.receipts = f.leases.receiptTaker()
	}
	if !f.mayPrepareReceipt() {
		b.DoubtPreparedReceipt()
	}
	f.verifyLoginThenCarry()
}

// mayPrepareReceipt reports whether Fencepost would know of a function that deallocates statements.
func (f *Frontend) mayPrepareReceipt() bool {
	return !f.session.inSessionMode && f.route.Isolation == IsolateAuto
}

func (f *Frontend) receiptPrepared(answers []byte) {
	f.lease.backend.NotePreparation(firstError(answers) == nil)
	f.prepareReceipts()
}

func (f *Frontend) serverDescribed(answers []byte) {
	b := f.lease.backend
	server, obstacle := outcome.ReadServer(wire.Rows(answers), b.Login().PID)
	if obstacle != "" {
		if count, isDue := f.sessions.noReceipts.Due(f.loop.Now()); isDue {
			f.about(f.deps.Log.Warn()).Str("host", b.Host()).Str("reason", obstacle).Int("connections", count).
				Msg("resolve_commits has no effect on this server connection")
		}
	}
	b.NoteServer(server)
	f.prepareReceipts()
}

// receiptTaker returns one that has seen nothing.
func (s *spareLeases) receiptTaker() *receiptTaker {
	n := len(s.takers)
	if n == 0 {
		return new(receiptTaker)
	}
	taker := s.takers[n-1]
	s.takers = s.takers[:n-1]
	taker.Reset()
	*taker = receiptTaker{Follower: taker.Follower}
	return taker
}
