package receipts

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/conversation"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/seldom"
	"fencepost/internal/wire"
)

// This file makes a server connection ready for receipts at the beginning of a lease. It also warns of a connection that gives none.

// SetUp returns the next query that must run before the client's first request. If there is none, it reports whether the connection
// gives receipts.
func SetUp(l *relay.Lease, warnings *seldom.Line) (next *relay.OwnQuery, givesReceipts bool) {
	b := l.Backend
	server, isNoted := b.Server()
	isAurora := b.Proof() != nil && b.Proof().NoTimelines
	switch {
	case b.Unelected(), l.Replicates():
	case !isNoted && isAurora:
		warnOfNoReceipts(l, warnings, "the server is Aurora, which shows no WAL positions")
		b.NoteServer(outcome.Server{}, outcome.AllLimits)
	case !isNoted:
		return describeServer(l, warnings), false
	case b.WantsPreparedReceipt() && mayPrepareReceipt(l):
		return prepareReceipt(b), false
	default:
		givesReceipts = server != outcome.Server{}
	}
	if !mayPrepareReceipt(l) {
		b.DoubtPreparedReceipt()
	}
	return nil, givesReceipts
}

// mayPrepareReceipt reports whether Fencepost would know of a function that deallocates statements.
func mayPrepareReceipt(l *relay.Lease) bool {
	return !l.Session.InSessionMode && l.Route.Isolation == shared.IsolateAuto
}

func prepareReceipt(b *backend.Backend) *relay.OwnQuery {
	q := relay.OwnMessages(relay.BeforeRequest, b.ReceiptPreparation())
	q.Then = func(answers []byte) *pgerr.Error {
		b.NotePreparation(relay.FirstError(answers) == nil)
		return nil
	}
	return q
}

func describeServer(l *relay.Lease, warnings *seldom.Line) *relay.OwnQuery {
	q := relay.OwnSQL(relay.BeforeRequest, outcome.ServerQuery)
	q.Then = func(answers []byte) *pgerr.Error {
		server, limits, obstacle := outcome.ReadServer(wire.Rows(answers), l.Backend.Login().PID)
		if obstacle != "" {
			warnOfNoReceipts(l, warnings, obstacle)
		}
		l.Backend.NoteServer(server, limits)
		return nil
	}
	return q
}

// Answered implements Feature. It notes what the answers mean for later receipts.
func (t *Taker) Answered(answers conversation.Answers, _ backend.Seen) conversation.Answers {
	switch t.Backend.TakeReceiptProblem() {
	case outcome.ReceiptRefused:
		warnOfNoReceipts(t.Lease, t.warnings, "the role may not call txid_current_if_assigned(), pg_current_wal_insert_lsn() or pg_my_temp_schema()")
	case outcome.ReceiptFailed:
		warnOfNoReceipts(t.Lease, t.warnings, "the query for the transaction ID has failed, and is left out for a minute")
	}
	return answers
}

func warnOfNoReceipts(l *relay.Lease, warnings *seldom.Line, reason string) {
	count, isDue := warnings.Due(l.Loop.Now())
	if !isDue {
		return
	}
	l.About(l.Deps.Log.Warn()).Str("host", l.Backend.Host()).Str("reason", reason).Int("connections", count).
		Str("effect", "the outcome of a lost commit stays unknown").Msg("resolve_commits has no effect on this server connection")
}
