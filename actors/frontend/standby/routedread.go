package standby

import (
	"bytes"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/conversation"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// RoutedRead is the feature of a lease in which a standby serves a read in place of the primary.
type RoutedRead struct {
	relay.BaseFeature
	*relay.Lease
	cache    *RoutingCache
	plan     *RoutePlan
	checkout *lane.Checkout
	owner    ClientSession

	// IsTransaction says that the lease is for a READ ONLY transaction, and not for one statement. transaction points to
	// RoutePlan.transaction, and is meaningful only then.
	IsTransaction bool
	transaction   *readOnlyTransaction
	// isRedirected is set if the checkout was meant for the primary. With isPingOrReset the standby runs a driver's ping or
	// reset (servewithoutprimary.go).
	isRedirected, isPingOrReset bool

	// hasRunStatement is set once the standby has been sent more than a BEGIN. ClientHasHadAnswer is set once the client has received any
	// answer from the standby.
	hasRunStatement, ClientHasHadAnswer bool
	// IsMovableToPrimary is set while the primary could take over, because the client has seen no result that ties it to the standby.
	IsMovableToPrimary bool
	ending             transactionEnding // checklaterrequests.go
	// HasSentSet is set once the client has sent a SET or RESET. It is also set for a lease with isPingOrReset, and for one that tries the
	// settings of a login.
	HasSentSet bool

	lockCheck lockCheck // advisorylockcheck.go

	// These are for confirmvisibility.go.
	confirmation    visibilityConfirmation
	mayHaveSentShow bool

	// provedFreshUpTo is the end of the client's bytes that had arrived when the barrier was last asked, counted like Lease.BytesSent.
	// Requests within those bytes need no further wait at the barrier. awaitsBarrier is set until the barrier has answered
	// (admitnexttxnrequest.go).
	provedFreshUpTo int
	awaitsBarrier   bool
}

// joinLease resets s for the read that p has planned, and adds s to the lease as a feature.
func (s *RoutedRead) joinLease(l *relay.Lease, p *Router) {
	read, checkout := p.Plan.read, p.Checkout
	*s = RoutedRead{Lease: l, cache: p.Cache, plan: p.Plan, transaction: &p.Plan.transaction, provedFreshUpTo: p.Plan.arrivedBytes}
	s.checkout = checkout
	s.owner = p.Owner
	s.IsTransaction = read.isTransaction
	s.hasRunStatement = !read.isOnlyBegin
	s.isRedirected = read.isRedirected
	s.IsPrepareOnlyStandby = read.onlyPrepares
	s.isPingOrReset = read.isPingOrReset
	s.HasSentSet = read.isPingOrReset
	s.cache.standbyCheckouts = checkout.Beside
	s.Journal.KeepRequestsUpToBytes(maxStandbyRequestBytes)
	s.expectConfirmations(checkout.Clearance)
	l.AddFeature(s)
}

// whyBackendUnfit says why the lease's connection must not serve the read, and is 0 if it may.
func (s *RoutedRead) whyBackendUnfit(eligible *catchup.EligibleStandbys) reads.ServedByPrimaryReason {
	b := s.Backend
	// The primary decides which settings a new client begins with, so the standby's login defaults must match the client's login response.
	if loginResponse := s.Session.LoginResponse; loginResponse != nil && !lagsWithoutPrimary(s.Client) {
		began := b.Session.LoginDefaults()
		began.Untracked = began.Untracked.WithValueFrom(loginResponse.PoolParams.Began.Untracked, serversession.ReadOnlyIndex)
		if began != loginResponse.PoolParams.Began {
			return reads.ClientPinned
		}
	}
	if b.Login().Triggered.PinsClient {
		return reads.ClientPinned
	}
	isRepeatableByDefault := eligible.DefaultsToRepeatableRead || b.Login().Origin.DefaultsToRepeatableRead
	if s.IsTransaction && isRepeatableByDefault && !s.transaction.acceptRepeatableReadDefault() {
		return reads.RepeatableRead
	}
	return 0
}

// checksEachRequest reports whether the standby runs a transaction whose requests are each checked first, so that the transaction can still
// move to the primary (keeptxnmovable.go).
func (s *RoutedRead) checksEachRequest() bool {
	return s.IsTransaction && s.transaction.checksEachRequest
}

// LeavesNoSessionState reports whether a standby has run only statements that the catalog has found to leave nothing in a session. s may be nil.
func (s *RoutedRead) LeavesNoSessionState() bool {
	if s == nil {
		return false
	}
	isSingleRead := !s.IsTransaction && !s.isPingOrReset
	return isSingleRead || s.checksEachRequest()
}

// FilterAnswers implements relay.Feature.
func (s *RoutedRead) FilterAnswers(answers conversation.Answers, seen backend.AnswerSummary) conversation.Answers {
	if len(answers) == 0 {
		return answers
	}
	isNewRead := !s.ClientHasHadAnswer
	s.ClientHasHadAnswer = true
	if s.IsTransaction {
		isNewRead = s.transaction.noteAnswer()
	}
	if isNewRead && !s.isRedirected {
		s.Stats.Reads.OnStandby++
	}
	if s.hasRunStatement && !s.checksEachRequest() {
		s.IsMovableToPrimary = false
	}
	if seen.HasError {
		s.rememberLateFailure()
	}
	if s.lockCheck.transactionMayLock && seen.ReadyCount > 0 {
		return s.holdReadyForLockCheck(answers)
	}
	return answers
}

// mayHaveSetParameter reports whether the client's own statements may have caused a ParameterStatus message.
func (s *RoutedRead) mayHaveSetParameter() bool {
	hasTransactionSettings := s.IsTransaction && s.transaction.sent.hasSettings
	return !s.LeavesNoSessionState() || s.HasSentSet || hasTransactionSettings
}

// RevertReloadedParameters undoes the parameter changes that the standby has reported because it has reloaded its own configuration.
// Otherwise the client would later write on the primary with the standby's values.
func (s *RoutedRead) RevertReloadedParameters() {
	session := s.Session
	// Until the standby's own catalog is read, any function counts as changing settings, even in a read that was routed here because it
	// changes none.
	mayBeOwn := s.MayChangeSettings && s.mayHaveSetParameter()
	if mayBeOwn || session.Tracked == s.ParamsBeforeLease {
		return
	}
	reported := session.ReportedParams
	session.Tracked = s.ParamsBeforeLease
	s.Conn.Write(s.Deps.TrackedParams.ParameterStatusDiff(reported, session.ReportedParams))
}

// RestoreSessionSettings gives the session the settings that it had before the lease. It sends the client a ParameterStatus for each
// parameter that was reported with another value.
func (s *RoutedRead) RestoreSessionSettings() {
	session := s.Session
	reported := serversession.ReportedParams{Tracked: session.Tracked, Untracked: s.Backend.Session.UntrackedParams()}
	if !s.HasSentSet {
		reported.Untracked = reported.Untracked.WithValueFrom(session.Untracked, serversession.ReadOnlyIndex)
	}
	session.Tracked = s.ParamsBeforeLease
	session.UninspectedChanges = nil
	s.Conn.Write(s.Deps.TrackedParams.ParameterStatusDiff(reported, session.ReportedParams))
}

// TxnMovingToPrimary describes a READ ONLY transaction while it moves from a standby to the primary. The session also uses it for any
// transaction that changes its connection right after BEGIN, because of temp_buffers.
type TxnMovingToPrimary struct {
	// SetupRequests has the requests that rebuild the transaction, and TxStatus is the transaction status that they must lead to.
	SetupRequests []byte
	TxStatus      byte
	HasSettings   bool
	// ReportedParams are the parameters as the client knows them, with the values of SET LOCAL. The session keeps the values from before
	// the transaction.
	ReportedParams serversession.ReportedParams
}

const (
	// takeSnapshotSQL makes the server refuse a later change of the transaction's modes, as it does after any query.
	takeSnapshotSQL = "SELECT"
	// failTransactionSQL puts a transaction into the failed state, by releasing a savepoint that does not exist. The savepoint's name
	// explains the error in the server's log.
	failTransactionSQL = `RELEASE "fencepost continues a failed transaction"`
)

// TransactionToMove describes the lease's transaction up to the last request for which the client has received an answer.
func (s *RoutedRead) TransactionToMove() *TxnMovingToPrimary {
	t := s.transaction
	moved := &TxnMovingToPrimary{
		SetupRequests:  bytes.Clone(t.setupRequests[:t.answered.setupLen]),
		TxStatus:       s.Server.TxStatus(),
		HasSettings:    t.answered.hasSettings,
		ReportedParams: serversession.ReportedParams{Tracked: s.Session.Tracked, Untracked: s.Backend.Session.UntrackedParams()},
	}
	switch {
	case moved.TxStatus == wire.TxFailed:
		moved.SetupRequests = wire.AppendQuery(moved.SetupRequests, failTransactionSQL)
	case t.answered.hasSnapshot:
		moved.SetupRequests = wire.AppendQuery(moved.SetupRequests, takeSnapshotSQL)
	}
	return moved
}
