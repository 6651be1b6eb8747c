package frontend

import (
	"fencepost/actors/backend"
	"fencepost/internal/outcome"
	"fencepost/internal/wire"
)

// This file makes a server connection ready for the receipts of resolve_commits, at the beginning of a lease. It also warns
// of a connection that gives none.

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
		f.ask(&ownQuery{purpose: beforeRequest, messages: b.ReceiptPreparation(), limit: maxAnswers, then: (*Frontend).receiptPrepared})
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
	server, traits, obstacle := outcome.ReadServer(wire.Rows(answers), b.Login().PID)
	if obstacle != "" {
		f.lease.warnOfNoReceipts(obstacle)
	}
	b.NoteServer(server, traits)
	f.prepareReceipts()
}

// noteAnswersForReceipts notes what a chunk of answers means for later receipts.
func (l *lease) noteAnswersForReceipts(seen *backend.Seen) {
	if seen.Failed {
		l.receipts.statements.Failed()
	}
	switch l.backend.TakeReceiptProblem() {
	case outcome.ReceiptRefused:
		l.warnOfNoReceipts("the role may not call txid_current_if_assigned(), pg_current_wal_insert_lsn() or pg_my_temp_schema()")
	case outcome.ReceiptFailed:
		l.warnOfNoReceipts("the query for the transaction ID has failed, and is left out for a minute")
	}
}

func (l *lease) warnOfNoReceipts(reason string) {
	count, isDue := l.sessions.noReceipts.Due(l.loop.Now())
	if !isDue {
		return
	}
	l.about(l.deps.Log.Warn()).Str("host", l.backend.Host()).Str("reason", reason).Int("connections", count).
		Str("effect", "the outcome of a lost commit stays unknown").Msg("resolve_commits has no effect on this server connection")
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
