package receipts

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/conversation"
	"fencepost/internal/loglimit"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file prepares a server connection for taking receipts, at the beginning of a lease. It also logs a warning about a connection that
// cannot give receipts.

// NextSetupQuery returns the next query that sets the connection up for receipts, which are a transaction's ID and WAL position taken
// before it may commit. The query must run before the client's first request. If no query is left, givesReceipts says whether receipts can
// be taken on the connection.
func NextSetupQuery(l *relay.Lease, warnings *loglimit.Limiter) (next *relay.InternalQuery, givesReceipts bool) {
	b := l.Backend
	server, isNoted := b.Receipts.PrimaryRun()
	isAurora := b.Proof() != nil && b.Proof().NoTimelines
	switch {
	case b.IsHostUnelected(), l.IsReplication():
	case !isNoted && isAurora:
		warnOfNoReceipts(l, warnings, "the server is Aurora, which shows no WAL positions")
		b.Receipts.SetPrimaryRun(commitoutcome.PrimaryRun{}, commitoutcome.KeepalivesAndUserTimeout)
	case !isNoted:
		return serverInfoQuery(l, warnings), false
	case b.Receipts.ShouldPrepareStatement() && mayPrepareReceipt(l):
		return prepareReceiptQuery(b), false
	default:
		givesReceipts = server != commitoutcome.PrimaryRun{}
	}
	if !mayPrepareReceipt(l) {
		b.Receipts.InvalidatePrepared()
	}
	return nil, givesReceipts
}

// mayPrepareReceipt reports whether the receipt query may be a prepared statement. That is safe only if Fencepost would notice a function
// that deallocates statements.
func mayPrepareReceipt(l *relay.Lease) bool {
	trustsCatalog := l.Route.SessionIsolation == shared.IsolateAuto || l.Route.SessionIsolation == shared.IsolateByCatalog
	return !l.Session.InSessionMode && trustsCatalog
}

func prepareReceiptQuery(b *backend.Backend) *relay.InternalQuery {
	q := relay.NewInternalBatch(relay.BeforeRequest, b.Receipts.MessagesToPrepareQuery())
	q.OnResult = func(answers []byte) *pgerr.Error {
		b.Receipts.SetPrepared(relay.FirstError(answers) == nil)
		return nil
	}
	return q
}

func serverInfoQuery(l *relay.Lease, warnings *loglimit.Limiter) *relay.InternalQuery {
	q := relay.NewInternalQuery(relay.BeforeRequest, commitoutcome.ReceiptSupportQuery)
	q.OnResult = func(answers []byte) *pgerr.Error {
		server, limits, obstacle := commitoutcome.ParseReceiptSupport(wire.Rows(answers), l.Backend.Login().PID)
		if obstacle != "" {
			warnOfNoReceipts(l, warnings, obstacle)
		}
		l.Backend.Receipts.SetPrimaryRun(server, limits)
		return nil
	}
	return q
}

// FilterAnswers implements relay.Feature. It logs a warning if the query for a receipt was refused or has failed.
func (t *Collector) FilterAnswers(answers conversation.Answers, _ backend.AnswerSummary) conversation.Answers {
	switch t.Backend.Receipts.TakeProblem() {
	case commitoutcome.ReceiptRefused:
		warnOfNoReceipts(t.Lease, t.warnings, "the role may not call txid_current_if_assigned(), pg_current_wal_insert_lsn() or pg_my_temp_schema()")
	case commitoutcome.ReceiptFailed:
		warnOfNoReceipts(t.Lease, t.warnings, "the query for the transaction ID has failed, and is left out for a minute")
	}
	return answers
}

func warnOfNoReceipts(l *relay.Lease, warnings *loglimit.Limiter, reason string) {
	count, isDue := warnings.ShouldLog(l.Loop.Now())
	if !isDue {
		return
	}
	l.AddLogFields(l.Deps.Log.Warn()).Str("host", l.Backend.Host()).Str("reason", reason).Int("connections", count).
		Str("effect", "the outcome of a lost commit stays unknown").Msg("resolve_commits has no effect on this server connection")
}
