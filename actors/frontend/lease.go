package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/cacheline"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// lease is one client's use of one server connection. It is made at the grant and is gone at the checkin, so nothing in it can reach
// the connection's next client. Each part starts from its zero value, and is explained in the file that has its methods.
//
// The memory of a lease belongs to the event loop, which uses it again for a later grant. A pointer to a lease that has ended may be
// read until the present callback returns, and not after that.
//
// The fields that every answer needs come first, so that they share cache lines.
type lease struct {
	*client
	session *sessionState
	backend *backend.Backend

	// usage follows the statements for SHOW HOLDERS and SHOW QUERIES.
	usage *leaseUsage
	// journal keeps the present request in case the connection is lost, and commits knows whether it may commit the open transaction.
	journal *replay.Journal
	commits request.CommitWatch
	// receipts is nil unless resolve_commits is on and works on this connection.
	receipts *receiptTaker

	// rolledBack is set if a statement has failed or was rolled back since the last inspection.
	rolledBack bool
	// inspectsOnAGuess is set if the inspection is due only because of unjudged statements.
	inspectsOnAGuess bool
	// mayHaveHiddenReset is set from a statement that mayResetStartupSetting until the next inspection.
	mayHaveHiddenReset bool
	// lacksStartupSettings is set if that inspection has found such a reset.
	lacksStartupSettings bool
	// mayUnlisten is set if a statement may have left channels in a way that only the server can tell.
	mayUnlisten bool
	// awaitsAnswers is set while the client's next message must wait for an answer that says what that message means.
	awaitsAnswers bool
	// isInLongQuery is set while the rest of a Query that is too long to be read is yet to be sent.
	isInLongQuery bool
	// timesTransaction is set while the time since Frontend.txBegan counts as a transaction in the statistics.
	timesTransaction bool
	// isRedirected is set if a standby serves a checkout that was meant for the primary. With onlyPrepares, it must run nothing (outage.go).
	isRedirected, onlyPrepares bool

	writes      standbyWrites // writes.go
	timeout     queryTimeout  // timelimits.go
	ddl         pendingDDL    // ddl.go
	unjudged    unjudgedCode  // knowledge.go
	conversions conversions   // conversions.go
	sequence    sequenceHold  // sequences.go
	longUnnamed unnamedHold   // longparse.go
	logins      loginChanges  // oldlogins.go
	reuse       parseReuse    // reuse.go
	standby     standbyRead   // standby.go

	// explainedReports are the values of backend.Reports that the session's state accounts for. See explainReports.
	explainedReports backend.Params
	// longParse is there while a long Parse is on its way to the server.
	longParse *prepared.LongParse
	// valueSearch belongs to the last long text, if that met other clients' sequence values. Otherwise it is nil.
	valueSearch *valueSearch
	// leftovers is what the client leaves on the connection so far.
	leftovers backend.Leftovers

	// number tells this lease from all others on its loop. Messages that may arrive after its end carry it.
	number uint64
	// waited is how long the present transaction has waited for the connection.
	waited time.Duration
	// unsentAfterPrelude counts the bytes at the end of backend.PrecededRequest that are back in the client's stash.
	unsentAfterPrelude int
	replay             replayProgress // replay.go
}

// newLease allocates a lease in one piece with the parts that are used again, because every answer touches all three.
func newLease() *lease {
	type leaseMemory struct {
		journal replay.Journal
		lease   lease
		usage   leaseUsage
	}
	memory := cacheline.New(leaseMemory{})
	memory.lease.journal = &memory.journal
	memory.lease.usage = &memory.usage
	return &memory.lease
}

const (
	// maxSpareLeases bounds the leases that a loop keeps for later, and maxSpareJournalBytes the memory of their journals together.
	maxSpareLeases       = 1024
	maxSpareJournalBytes = 4 << 20
)

// spareLeases is the memory of a loop's leases that have ended.
type spareLeases struct {
	leases       []*lease
	takers       []*receiptTaker
	journalBytes int
	lastNumber   uint64
}

// begin returns a new lease.
func (s *spareLeases) begin(c *client, session *sessionState, b *backend.Backend) *lease {
	var l *lease
	if n := len(s.leases); n > 0 {
		l = s.leases[n-1]
		s.leases = s.leases[:n-1]
		s.journalBytes -= l.journal.Memory()
		l.journal.Reset()
	} else {
		l = newLease()
	}
	s.lastNumber++
	// The lease is cleared in place. A literal with these fields would be built elsewhere and copied, which shows in a profile.
	journal, usage := l.journal, l.usage
	*l = lease{}
	l.client, l.session, l.backend = c, session, b
	l.number, l.journal, l.usage = s.lastNumber, journal, usage
	l.markStartingPoint()
	return l
}

// keep takes a lease that has ended, unless there are enough.
func (s *spareLeases) keep(l *lease) {
	if l.receipts != nil && l.receipts.Memory() <= maxSpareBytes && len(s.takers) < maxSpareLeases {
		l.receipts.catalog = nil // it would stay in memory after it was replaced
		s.takers = append(s.takers, l.receipts)
	}
	journalBytes := s.journalBytes + l.journal.Memory()
	if len(s.leases) < maxSpareLeases && journalBytes <= maxSpareJournalBytes {
		s.leases = append(s.leases, l)
		s.journalBytes = journalBytes
	}
}

// markStartingPoint notes the state from which later changes of the catalog and of the server's parameters are counted.
func (l *lease) markStartingPoint() {
	l.ddl.outdatingsSeen = l.route.Catalog.Outdatings()
	l.explainedReports = l.backend.Reports()
}

// adoptConnection notes that the client has the connection. The residue there is its own only if neither of them has had another since.
//
// isJudgedRead is for a standby that runs only what the catalog has judged. That changes nothing in the session, so it does not part the
// client from the connection where it has last called nextval().
func (l *lease) adoptConnection(isJudgedRead bool) {
	b, session := l.backend, l.session
	if session.returnsTo(l.client, b) {
		return
	}
	b.ChangeClient(l.id)
	l.doubtInheritedRole()
	if !isJudgedRead || session.lastSequence == 0 {
		session.lastBackend = b.ID()
	}
	// Once clients call currval(), every connection counts as having values, because a table that the catalog lacks may have set one.
	if watch := l.route.Catalog; watch != nil && l.mode != Session && watch.NumbersAsked.Load() {
		b.SuspectResidue(backend.SequenceValues)
	}
}

// returnsTo reports whether the client was the last user of b, and b its last connection.
func (s *sessionState) returnsTo(c *client, b *backend.Backend) bool {
	return b.LastClient() == c.id && s.lastBackend == b.ID()
}

// beforeFirstRequest is called when the connection has the client's settings, or a prelude that gives them.
func (l *lease) beforeFirstRequest() {
	b, session := l.backend, l.session
	l.markStartingPoint()
	l.standby.paramsBefore = session.Params
	session.preludeFailed = false
	if !b.HasPrelude() {
		session.Reports = b.Reports()
	}
	l.explainedReports = session.Reports.As(b.Reports(), backend.SessionUser)
}

// beforeCheckin notes what the end of the lease means for the session and the catalog.
func (l *lease) beforeCheckin() {
	b := l.backend
	isIdle := b.Conversation().Idle()
	if isIdle && !b.HasPrelude() && l.session.Params == b.Params() {
		l.session.Reports = b.Reports()
	}
	if l.MayChangeCatalog() { // it may have committed
		l.publishDDL()
	}
	if !isIdle && l.mode != Session && l.overtakenByDDL() {
		l.leftovers.NeedsReset = true
	}
}

// end releases the backend and everything else that the lease holds.
func (l *lease) end() {
	l.endUsage()
	l.ddl.countIn(nil)
	if l.longParse != nil {
		l.longParse.Abandon()
	}
	l.backend.Release(l.leftovers)
}

// conditionWithoutInspection is the condition in which the connection goes back if the client leaves it before the inspection. It notes
// that the connection needs a reset if the client may have more state there than its settings say.
func (l *lease) conditionWithoutInspection() pool.Condition {
	b, session := l.backend, l.session
	if session.pins&state.Fixed != 0 || session.changes.May(sqltext.Sticks) {
		return pool.Broken // no reset removes that
	}
	mayHaveState := !session.inSessionMode && (session.changes != nil || session.pins != 0 || l.unjudged.hasRun)
	hasUnexplainedReports := l.mode != Session && b.Reports() != l.explainedReports
	if mayHaveState || hasUnexplainedReports {
		l.leftovers.NeedsReset = true
		if session.pins&state.Statements != 0 || session.changes.May(sqltext.Hidden|sqltext.Keeps) || l.unjudged.hasRun {
			b.Statements().MayHaveSQLNames()
		}
		return pool.Dirty
	}
	needsCleaning := session.inSessionMode || b.Statements().SQLNames() || b.Listens()
	isQuiet := b.Conversation().Idle() && b.AtBoundary() && b.Queued() == 0
	if needsCleaning || !isQuiet {
		return pool.Dirty
	}
	return pool.Clean
}

// inTransaction reports whether the server has last said that a transaction is open, or has failed.
func (l *lease) inTransaction() bool { return l.backend.Conversation().Status() != wire.TxIdle }

// blocksClient reports whether the client's next bytes must wait. atBoundary says that they begin a message.
func (l *lease) blocksClient(atBoundary bool) bool {
	b := l.backend
	switch {
	case l.awaitsAnswers, l.awaitsReader(), l.timeout.cancelIsUnderWay:
		return true
	case b.Queued() > 0, b.InPrelude():
		return true
	case l.sequence.singleRequest && b.Conversation().Running():
		return true
	}
	return atBoundary && l.standbyIsBusy()
}

// readRequest reads the request that p begins with. The result is valid until the loop's next request is read.
func (l *lease) readRequest(p []byte) *request.Request {
	return l.sessions.reader.Read(p, l.session.prepared(), nil)
}

// AnswerHasBegun implements backend.Client.
func (l *lease) AnswerHasBegun() bool { return l.journal.AnswerHasBegun() }

// UnansweredRequest implements backend.Client.
func (l *lease) UnansweredRequest() []byte {
	if sent, kept := l.journal.Request(); kept {
		return sent
	}
	return nil
}
