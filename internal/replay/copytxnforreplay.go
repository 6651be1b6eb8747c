package replay

import (
	"bytes"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// TransactionHistory is the answered part of a lost transaction that has only read.
type TransactionHistory struct {
	// Requests are the client's requests exactly as it wrote them, beginning with its BEGIN. A deferred BEGIN is rebuilt from its modes.
	Requests [][]byte
	// SelectsToProve are the statements that must be proved to only read. They include the statement of an unanswered request.
	SelectsToProve [][]byte
	// ResultDigest is a hash of the answers that the client has received.
	ResultDigest []byte
}

// CopyHistoryForReplay copies the transaction up to the unanswered request. It returns nil if the transaction cannot be repeated.
func (j *Journal) CopyHistoryForReplay(unanswered RequestSummary, client Classifier) *TransactionHistory {
	if !j.hasHistory || j.requestStart == 0 || j.cancelled {
		return nil
	}
	history := &TransactionHistory{ResultDigest: j.ResultDigest()}
	switch unanswered.Kind {
	case KindSelect:
		history.SelectsToProve = append(history.SelectsToProve, unanswered.LastStatementText)
	case KindNoRequest, KindPrepareOnly, KindShow:
	default:
		return nil
	}
	for p := bytes.Clone(j.sent[:j.requestStart]); len(p) > 0; {
		closesLen := 0
		if len(history.Requests) == 0 { // Leading Close messages are repeated together with the BEGIN, because the digest includes their answers.
			closesLen = request.LeadingClosesLen(p)
		}
		r := client.Reader.Read(p[closesLen:], client.Prepared, nil)
		if !r.IsComplete() || r.ParsesNamedOrReusesUnnamed() {
			return nil
		}
		summary := client.summarize(r)
		switch {
		case len(history.Requests) == 0:
			if !beginsReadCommitted(r) {
				return nil
			}
		case summary.Kind == KindSelect:
			history.SelectsToProve = append(history.SelectsToProve, summary.LastStatementText)
		case summary.Kind != KindShow:
			return nil
		}
		history.Requests = append(history.Requests, p[:closesLen+r.Len])
		p = p[closesLen+r.Len:]
	}
	return history
}

// beginsReadCommitted reports whether a request is a single BEGIN that does not ask for one snapshot for the whole transaction.
func beginsReadCommitted(r *request.Request) bool {
	if r.Kind() != sqltext.KindBegin || len(r.Statements) != 1 {
		return false
	}
	facts := r.Statements[0].Facts
	return facts.StatementCount == 1 && !facts.Has(sqltext.BeginsSnapshotTxn)
}

// HistoryOfDeferredBegin is like CopyHistoryForReplay, for the first request after a BEGIN that was answered without a server. It does not
// depend on the FailoverPolicy, because the client has seen no result of the transaction.
func (j *Journal) HistoryOfDeferredBegin(modes sqltext.TxnModes, unanswered RequestSummary) *TransactionHistory {
	if j.cancelled {
		return nil
	}
	history := &TransactionHistory{Requests: [][]byte{beginRequests[modes]}, ResultDigest: j.ResultDigest()}
	switch unanswered.Kind {
	case KindSelect:
		history.SelectsToProve = [][]byte{unanswered.LastStatementText}
	case KindPrepareOnly, KindShow, KindSet:
	default:
		return nil
	}
	return history
}
