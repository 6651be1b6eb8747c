package outcome

import (
	"bytes"
	"time"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Follower follows the messages that a client sends on one server connection, and says which of them need an Exchange. It asks for one
// only where it is certain which transaction is open. The zero value is ready.
type Follower struct {
	transaction Transaction
	reads       readLog
	inBlock     bool
	// isCertain is set from a moment when the server has answered everything, until something is sent whose effect is not known.
	isCertain bool

	// These describe the present request. last is its last statement that has run, if hasRun is set.
	last   Statement
	hasRun bool
	// hasOtherWork is set if it has messages whose answers could not be written without a server.
	hasOtherWork bool
	// hasUtility is set if one of its statements may be a COPY.
	hasUtility bool
	// hasFlushed is set once a Flush has followed one of its statements, and wantsEarlyAnswer once another statement has followed that.
	hasFlushed, wantsEarlyAnswer bool

	// bound is the statement of the last Bind, while isBound says that its portal has not run.
	bound   Statement
	portal  []byte
	isBound bool
	// hasUnknownPortals is set if an older portal may do more than fetch further rows.
	hasUnknownPortals bool

	// asked and askedAfter describe the receipt that is on its way.
	asked      time.Time
	askedAfter sqltext.TableName
}

// Reset prepares the follower for another client. It keeps the memory.
func (f *Follower) Reset() {
	*f = Follower{reads: readLog{texts: f.reads.texts[:0]}, portal: f.portal[:0]}
}

// Memory is the number of bytes that Reset keeps.
func (f *Follower) Memory() int { return cap(f.reads.texts) + cap(f.portal) }

// BeginRequest is called when the server has answered everything. status is that of its last ReadyForQuery.
func (f *Follower) BeginRequest(status byte) {
	f.endRequest()
	f.hasFlushed = false
	f.wantsEarlyAnswer = false
	switch {
	case status == wire.TxIdle:
		f.endTransaction()
		f.hasUnknownPortals = false
	case !f.inBlock:
		f.forgetTransaction(allRisks &^ (MayWrite | ActsOutside))
	}
	f.isCertain = status != wire.TxFailed
}

// LoseTrack is for a message that the server may skip, or whose effect is not known for another reason.
func (f *Follower) LoseTrack() { f.isCertain = false }

// MayHaveWritten reports whether the open transaction may have written.
func (f *Follower) MayHaveWritten() bool { return f.transaction.Risks&MayWrite != 0 }

// WantsRest reports whether a request with this statement should wait until the server has answered all earlier requests.
func (f *Follower) WantsRest(s Statement) bool {
	if s.Class == Commit {
		return f.MayHaveWritten()
	}
	return s.Risks&MayWrite != 0 && !f.transaction.isSettled()
}

// Query notes a Query.
func (f *Follower) Query(s Statement, text []byte) (form Form) {
	f.noteRisks(s, text)
	switch {
	case !f.isCertain:
	case s.Class == Commit:
		form = f.commitForm(HoldCommitQuery)
	case s.Class == Write && !f.inBlock && !sqltext.MayFireRule(text) && sqltext.FitsParse(text):
		form = QueryAsBatch
	case s.Class == Write && !f.inBlock:
		form = AroundQuery
	case s.Class == Write && f.transaction.needsReceipt():
		form = AfterQuery
	}
	f.run(s, form)
	f.askedAfter = s.Table
	f.endRequestAfter(form)
	return form
}

// Prepare notes a Parse, or the Describe of a statement or of another portal than the one that was just bound.
func (f *Follower) Prepare(isCommit bool) { f.hasOtherWork = f.hasOtherWork || !isCommit }

// Bind notes a Bind. The server can run functions for it, so its risks count from here on.
func (f *Follower) Bind(portal []byte, s Statement, text []byte) {
	f.dropPortal()
	f.noteRisks(s, text)
	f.Prepare(s.Class == Commit)
	f.bound = s
	f.portal = append(f.portal[:0], portal...)
	f.isBound = true
	// The server may skip the Execute that follows, and a named portal would then still be there.
	if controlsTransaction := s.Class == Opaque || s.Class >= Begin; controlsTransaction && len(portal) > 0 {
		f.hasUnknownPortals = true
	}
}

// IsCommit reports whether a portal is that of a COMMIT which was just bound.
func (f *Follower) IsCommit(portal []byte) bool {
	return f.isLastBound(portal) && f.bound.Class == Commit
}

// CommitWantsAnswers reports whether the Execute of that COMMIT should wait until the server has answered all before it.
func (f *Follower) CommitWantsAnswers() bool {
	return f.hasUtility && f.MayHaveWritten()
}

// Execute notes an Execute.
func (f *Follower) Execute(portal []byte) (form Form) {
	f.wantsEarlyAnswer = f.hasFlushed
	s := f.bound
	switch {
	case f.isLastBound(portal):
		f.isBound = false
	case f.hasUnknownPortals:
		s = Statement{}
	default: // further rows of a statement whose risks are noted already
		s = Statement{Class: Read}
		f.transaction.IsComplete = false
		f.hasOtherWork = true
	}
	if s.Class == Commit && f.isCertain {
		form = f.commitForm(HoldCommitExecute)
	}
	f.askedAfter = f.last.Table
	f.run(s, form)
	return form
}

// Flush notes a Flush.
func (f *Follower) Flush() { f.hasFlushed = f.hasRun }

// WantsEarlyAnswer reports whether the client may be waiting for the result of one statement while the next one runs.
func (f *Follower) WantsEarlyAnswer() bool { return f.wantsEarlyAnswer }

// Sync notes a Sync.
func (f *Follower) Sync() (form Form) {
	switch {
	case !f.isCertain, !f.hasRun, !f.transaction.needsReceipt():
	case !f.inBlock:
		form = HoldSync
	case f.last.Class == Write && !f.hasUtility:
		form = BeforeSync
	}
	f.askedAfter = f.last.Table
	f.endRequestAfter(form)
	return form
}

func (f *Follower) commitForm(holding Form) Form {
	switch {
	case !f.inBlock:
		return NoExchange
	case !f.transaction.needsLastReceipt() && !f.hasOtherWork:
		return PlainCommit
	case f.MayHaveWritten():
		return holding
	}
	return NoExchange
}

func (f *Follower) noteRisks(s Statement, text []byte) {
	t := &f.transaction
	t.Risks |= s.Risks
	t.hasNewWrite = t.hasNewWrite || s.Risks&MayWrite != 0
	switch s.Class {
	case Harmless, Begin, Commit, Rollback:
		f.reads.hasGaps = f.reads.hasGaps || s.MaySet
		return
	case Read:
		f.reads.add(text)
	case Opaque:
		t.Risks = allRisks
		f.reads.hasGaps = true
	default:
		f.reads.hasGaps = true
	}
	t.IsComplete = false
}

// run notes what a statement does to the transaction block.
func (f *Follower) run(s Statement, form Form) {
	f.last = s
	f.hasRun = true
	switch s.Class {
	case Begin, BeginAndMore:
		f.inBlock = true
	case Commit, Rollback:
		if form == NoExchange { // otherwise Exchanged does this, when the outcome is known
			f.endTransaction()
			f.isCertain = false
		}
	case Write:
		// Outside a transaction block an extension may commit a command at once, as TimescaleDB does for a continuous aggregate.
		if s.IsCommand && !f.inBlock && form != AroundQuery {
			f.transaction.Risks |= MayActOutside | ActsOutside
		}
	case Utility, OtherWrite:
		f.hasUtility = true
		f.isCertain = f.isCertain && f.inBlock
	case Opaque:
		f.forgetTransaction(allRisks)
		f.isCertain = false
	}
}

// Ask notes the time at which an exchange begins.
func (f *Follower) Ask(now time.Time) { f.asked = now }

// Exchanged takes the result of an exchange, when that is over or its connection is lost.
func (f *Follower) Exchanged(x *Exchange) {
	t := &f.transaction
	receipt, hasReceipt := x.Receipt()
	switch {
	case x.Form().Commits() && !x.IsUnderWay():
		f.endTransaction()
		f.last = Statement{}
		f.isCertain = f.isCertain && !x.HasFailed()
	case hasReceipt:
		t.Receipt = receipt
		t.Asked = f.asked
		t.IsComplete = true
		t.hasNewWrite = false
		t.Risks &^= MaySetLevel
		if receipt.FollowsChange && receipt.ID == 0 { // the rows were not on this server
			t.Risks |= MayActOutside | MayWorkAtCommit
		}
		if receipt.FollowsChange && receipt.ID != 0 && !t.isSettled() {
			t.ChangedTable = f.askedAfter
		}
	}
}

// Transaction returns what is known of the open transaction.
func (f *Follower) Transaction() Transaction { return f.transaction }

// Reads returns the texts of all that the transaction has run, if it has run nothing but reads.
func (f *Follower) Reads() (texts [][]byte, areAll bool) { return f.reads.all(), !f.reads.hasGaps }

// AwaitsSync reports whether the client has sent a write outside a transaction block that cannot commit before its Sync.
func (f *Follower) AwaitsSync() bool { return f.isCertain && !f.inBlock && f.transaction.hasNewWrite }

func (f *Follower) isLastBound(portal []byte) bool { return f.isBound && bytes.Equal(portal, f.portal) }

func (f *Follower) dropPortal() {
	if f.isBound && f.bound.Class != Read {
		f.hasUnknownPortals = true
	}
	f.isBound = false
}

func (f *Follower) endRequestAfter(form Form) {
	f.endRequest()
	if !f.inBlock && form == NoExchange {
		f.endTransaction()
	}
}

func (f *Follower) endRequest() {
	f.dropPortal()
	f.isCertain = false
	f.last = Statement{}
	f.hasRun = false
	f.hasOtherWork = false
	f.hasUtility = false
}

func (f *Follower) endTransaction() {
	f.inBlock = false
	f.transaction = Transaction{}
	f.reads = readLog{texts: f.reads.texts[:0]}
}

// forgetTransaction is for an open transaction that may not be the one that was followed so far.
func (f *Follower) forgetTransaction(risks Risks) {
	f.inBlock = true
	f.transaction = Transaction{Risks: risks, hasNewWrite: risks&MayWrite != 0}
	f.reads.hasGaps = true
}
