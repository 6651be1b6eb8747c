package frontend

import (
	"hash/crc32"
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
)

// A standby can fail a read that the primary would answer, for example because it lacks a library. So the primary runs a failed read
// again. If it succeeds, reads of that shape stay on the primary for a while.

// TakeRefusal implements backend.StandbyClient.
func (f *Frontend) TakeRefusal(refusal backend.Refusal) bool {
	l := f.lease
	if !f.canLeaveStandbyNow() || l.hasAskedFor(refusal.Code) {
		return false
	}
	if f.lagsWithoutPrimary() && !refusal.BlamesServer() { // The client would wait, most likely for the same error.
		return false
	}
	condition := l.conditionWithoutInspection()
	l.backend.Statements().Disown()
	if refusal.Repeats {
		f.checkout.refusedText = slices.Clone(l.textOfSingleRead())
	}
	f.checkout.OrStandby = f.reading == reads.Lagging && refusal.Reason == reads.Conflict
	f.fallBack(refusal.Reason, condition)
	f.endTurn()
	return true
}

// OutlivesIdleLimit implements backend.StandbyClient.
func (f *Frontend) OutlivesIdleLimit() bool {
	return f.canLeaveStandbyNow() && !f.lease.hasAskedFor(pgerr.IdleInTransactionTimeout)
}

// hasAskedFor reports whether an error comes from a cancel, or from a time limit that the client has set itself.
func (l *lease) hasAskedFor(code string) bool {
	hasLocalSettings := l.standby.isTransaction && l.standby.transaction.sent.hasSettings
	mayHaveSetAny := l.standby.hasSentSet || hasLocalSettings
	hasSet := func(name string) bool {
		value, found := l.session.settings.Value(name)
		return found && value != "0" || mayHaveSetAny
	}
	switch code {
	case pgerr.QueryCanceled:
		return l.journal.Cancelled() || hasSet("statement_timeout")
	case pgerr.LockNotAvailable:
		return hasSet("lock_timeout")
	case pgerr.IdleInTransactionTimeout:
		return hasSet("idle_in_transaction_session_timeout")
	}
	return false
}

// textOfSingleRead returns nil for a transaction. The result is valid until the loop's next request is read.
func (l *lease) textOfSingleRead() []byte {
	sent, _ := l.journal.Request()
	r := l.readRequest(slices.Concat(sent, l.conn.Stashed())) // Its Bind may not have been sent yet.
	if l.standby.isTransaction || len(r.Statements) == 0 {
		return nil
	}
	return l.sessions.reader.StatementText(&r.Statements[0])
}

// noteLateRefusal is for an error that reaches the client. If the standby may be to blame, the primary gets the next read with this text.
func (l *lease) noteLateRefusal() {
	if refusal := l.backend.Refusal(); refusal.Repeats && refusal.BlamesServer() && !l.standby.isTransaction {
		remember(&l.standbyReads.failedLate, crc32.ChecksumIEEE(l.textOfSingleRead()), true)
	}
}

// retriesOnPrimary reports whether the checkout is for such a next read.
func (f *Frontend) retriesOnPrimary(r *request.Request) bool {
	failedLate := f.standbyReads.failedLate
	if len(failedLate) == 0 || len(r.Statements) != 1 || f.lagsWithoutPrimary() {
		return false
	}
	text := f.sessions.reader.StatementText(&r.Statements[0])
	key := crc32.ChecksumIEEE(text)
	if !failedLate[key] {
		return false
	}
	delete(failedLate, key)
	f.checkout.refusedText = slices.Clone(text)
	f.stats.Reads.Stays(reads.ByText(catalog.Refused))
	return true
}

// rememberRefusal is called when the primary has answered a read that a standby had failed.
func (l *lease) rememberRefusal(c *checkout) {
	if !l.rolledBack && !l.standby.isActive {
		chooser := &l.standbyReads.chooser
		chooser.Advance(l.loop.Now())
		chooser.Refuse(l.route.Catalog.Last(), c.refusedText)
	}
	c.refusedText = nil
}
