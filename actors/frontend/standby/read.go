package standby

import (
	"bytes"

	"fencepost/actors/backend"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/conversation"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// Read is the feature of a lease in which a standby stands in for the primary.
type Read struct {
	relay.NoFeature
	*relay.Lease
	recent *Recent
	plan   *Plan

	// IsTransaction says that the lease is for a READ ONLY transaction, and not for one statement. transaction is then the plan's.
	IsTransaction bool
	transaction   *readOnlyTransaction
	// isRedirected is set if the checkout was meant for the primary. With tendsSession the standby runs a driver's ping or
	// reset (outage.go).
	isRedirected, tendsSession bool

	// hasRunStatement is set once the standby has been sent more than a BEGIN, and HasAnswered once the client has had any answer of it.
	hasRunStatement, HasAnswered bool
	// CanMove is set while the primary could take over, because the client has seen no result that ties it to the standby.
	CanMove bool
	ending  transactionEnding // readonly.go
	// HasSentSet is set once the client has sent a SET or RESET.
	HasSentSet bool

	lockCheck lockCheck // locks.go

	// These are for confirm.go.
	confirmation    confirmation
	mayHaveSentShow bool

	// provedUpTo is the Lease.BytesSent up to which the client's bytes had arrived when the barrier was last asked, and so need no further
	// proof. AwaitsBarrier is set until the barrier has answered (admit.go).
	provedUpTo    int
	AwaitsBarrier bool
}

// Join puts the feature in force, in this memory, for the read that p has planned.
func (s *Read) Join(l *relay.Lease, p *Planner, checkout *lane.Checkout) *Read {
	read := p.Plan.read
	*s = Read{Lease: l, recent: p.Recent, plan: p.Plan, transaction: &p.Plan.transaction, provedUpTo: p.Plan.arrivedBytes}
	s.IsTransaction, s.hasRunStatement = read.isTransaction, !read.isOnlyBegin
	s.isRedirected, s.OnlyPrepares = read.isRedirected, read.onlyPrepares
	s.tendsSession, s.HasSentSet = read.tendsSession, read.tendsSession
	s.recent.readersBeside = checkout.Beside
	s.Journal.KeepAtLeast(maxStandbyRequest)
	s.expectConfirmations(checkout.Clearance)
	l.Join(s)
	return s
}

// WhyUnfit says why the lease's connection must not serve the read, and is 0 if it may.
func (s *Read) WhyUnfit(clearance *catchup.Clearance) reads.Reason {
	b := s.Backend
	// The settings that a new client begins with are for the primary to say, so the standby must agree with its greeting.
	if greeting := s.Session.Greeting; greeting != nil && !lagsWithoutPrimary(s.Client) {
		began := b.Began()
		began.Reports = began.Reports.As(greeting.Pool.Began.Reports, backend.ReadOnly)
		if began != greeting.Pool.Began {
			return reads.Pinned
		}
	}
	if b.Login().Triggered.Pins {
		return reads.Pinned
	}
	isRepeatableByDefault := clearance.RepeatableRead || b.Login().Origin.RepeatableRead
	if s.IsTransaction && isRepeatableByDefault && !s.transaction.acceptsRepeatableDefault() {
		return reads.RepeatableRead
	}
	return 0
}

// IsJudged reports whether the standby runs a transaction that judge.go follows.
func (s *Read) IsJudged() bool { return s.IsTransaction && s.transaction.isJudged }

// LeavesNoState reports whether a standby has run only statements that the catalog has found to leave nothing in a session. s may be nil.
func (s *Read) LeavesNoState() bool {
	if s == nil {
		return false
	}
	isSingleRead := !s.IsTransaction && !s.tendsSession
	return isSingleRead || s.IsJudged()
}

// Answered implements Feature.
func (s *Read) Answered(answers conversation.Answers, seen backend.Seen) conversation.Answers {
	if len(answers) == 0 {
		return answers
	}
	isNewRead := !s.HasAnswered
	s.HasAnswered = true
	if s.IsTransaction {
		isNewRead = s.transaction.noteAnswer()
	}
	if isNewRead && !s.isRedirected {
		s.Stats.Reads.Standby++
	}
	if s.hasRunStatement && !s.IsJudged() {
		s.CanMove = false
	}
	if seen.Failed {
		s.noteLateRefusal()
	}
	if s.lockCheck.transactionMayLock && seen.Ready > 0 {
		return s.holdReadyForLockCheck(answers)
	}
	return answers
}

// CanFallBack reports whether the primary can take over without the client noticing.
func (s *Read) CanFallBack(isBetweenRequests bool) bool {
	isOver := s.HasAnswered && !s.InTransaction()
	if isOver || !s.CanMove || s.Backend.Farewell() {
		return false
	}
	return isBetweenRequests || s.MayMoveToPrimary()
}

// MayMoveToPrimary reports whether the primary could still take the unanswered request over.
func (s *Read) MayMoveToPrimary() bool {
	_, kept := s.Journal.Request()
	return s.CanMove && kept && !s.Journal.AnswerHasBegun()
}

// mayHaveSetParameter reports whether the client itself can have caused the report of a parameter.
func (s *Read) mayHaveSetParameter() bool {
	hasTransactionSettings := s.IsTransaction && s.transaction.sent.hasSettings
	return !s.LeavesNoState() || s.HasSentSet || hasTransactionSettings
}

// TakeBackReloadedValues takes back the values that the standby has reported because it has reloaded its own configuration. The client would
// otherwise write with them on the primary.
func (s *Read) TakeBackReloadedValues() {
	session := s.Session
	// Until the standby's own catalog is read, any function counts as changing settings, although the read was chosen because it cannot.
	mayBeOwn := s.MayChangeSettings && s.mayHaveSetParameter()
	if mayBeOwn || session.Params == s.ParamsBefore {
		return
	}
	heard := session.Told
	session.Params = s.ParamsBefore
	s.Conn.Write(s.Deps.Names.Tell(heard, session.Told))
}

// RollBackSession gives the session the settings that it had before the lease, and tells the client of those that it has heard otherwise.
func (s *Read) RollBackSession() {
	session := s.Session
	heard := backend.Told{Params: session.Params, Reports: s.Backend.Reports()}
	if !s.HasSentSet {
		heard.Reports = heard.Reports.As(session.Reports, backend.ReadOnly)
	}
	session.Params = s.ParamsBefore
	session.Changes = nil
	s.Conn.Write(s.Deps.Names.Tell(heard, session.Told))
}

// MovedTransaction is such a transaction between the two servers.
type MovedTransaction struct {
	// Setup has the requests that rebuild it, and Status is the transaction status that they must lead to.
	Setup       []byte
	Status      byte
	HasSettings bool
	// Heard are the parameters as the client knows them, with the values of SET LOCAL. The session has those from before the transaction.
	Heard backend.Told
}

const (
	// takeSnapshot makes the server refuse a later change of the transaction's modes, as it does after any query.
	takeSnapshot = "SELECT"
	// failOnPurpose names a savepoint that does not exist. The name explains the error in the server's log.
	failOnPurpose = `RELEASE "fencepost continues a failed transaction"`
)

// TransactionToMove describes the lease's transaction as far as the client has had answers.
func (s *Read) TransactionToMove() *MovedTransaction {
	t := s.transaction
	moved := &MovedTransaction{
		Setup:       bytes.Clone(t.setup[:t.answered.setupLen]),
		Status:      s.Server.Status(),
		HasSettings: t.answered.hasSettings,
		Heard:       backend.Told{Params: s.Session.Params, Reports: s.Backend.Reports()},
	}
	switch {
	case moved.Status == wire.TxFailed:
		moved.Setup = wire.AppendQuery(moved.Setup, failOnPurpose)
	case t.answered.hasSnapshot:
		moved.Setup = wire.AppendQuery(moved.Setup, takeSnapshot)
	}
	return moved
}
