package replay

import (
	"bytes"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// History is the answered part of a lost transaction that has only read.
type History struct {
	// Requests are the client's requests, in its own words, beginning with its BEGIN.
	Requests [][]byte
	// Reads are the texts that must be proved to read, including that of a request which was not answered.
	Reads [][]byte
	// Digest sums up the answers that the client has got.
	Digest []byte
}

// History copies the transaction up to the unanswered request. It returns nil if the transaction cannot be repeated.
func (j *Journal) History(unanswered Request, client Client) *History {
	if !j.hasHistory || j.requestStart == 0 || j.cancelled {
		return nil
	}
	history := &History{Digest: j.Digest()}
	switch unanswered.Kind {
	case Select:
		history.Reads = append(history.Reads, unanswered.Text)
	case Idle, Prepare, Show:
	default:
		return nil
	}
	for p := bytes.Clone(j.sent[:j.requestStart]); len(p) > 0; {
		closesLen := 0
		if len(history.Requests) == 0 { // These are repeated together with the BEGIN, because the digest has their answers.
			closesLen = request.LeadingClosesLen(p)
		}
		r := client.Reader.Read(p[closesLen:], client.Prepared, nil)
		if !r.IsComplete() || r.DependsOnHistory() {
			return nil
		}
		summary := client.summary(r)
		switch {
		case len(history.Requests) == 0:
			if !beginsReadCommitted(r) {
				return nil
			}
		case summary.Kind == Select:
			history.Reads = append(history.Reads, summary.Text)
		case summary.Kind != Show:
			return nil
		}
		history.Requests = append(history.Requests, p[:closesLen+r.Len])
		p = p[closesLen+r.Len:]
	}
	return history
}

// beginsReadCommitted reports whether a request is one BEGIN that asks for no snapshot of the whole transaction.
func beginsReadCommitted(r *request.Request) bool {
	if r.Kind() != sqltext.Begin || len(r.Statements) != 1 {
		return false
	}
	facts := r.Statements[0].Facts
	return facts.Statements == 1 && !facts.Is(sqltext.Snapshot)
}

// HistoryOfDeferredBegin is History for the first request after a BEGIN that was answered without a server. It does not depend on the
// Policy, because the client has seen nothing of the transaction.
func (j *Journal) HistoryOfDeferredBegin(modes sqltext.Modes, unanswered Request) *History {
	if j.cancelled {
		return nil
	}
	history := &History{Requests: [][]byte{beginRequests[modes]}, Digest: j.Digest()}
	switch unanswered.Kind {
	case Select:
		history.Reads = [][]byte{unanswered.Text}
	case Prepare, Show, Set:
	default:
		return nil
	}
	return history
}
