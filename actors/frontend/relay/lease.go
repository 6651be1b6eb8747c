// Package relay represents one client's use of one server connection (Lease), and forwards the client's messages to that server
// (ChunkForwarder). It has the rules that every shared connection needs: it translates the names of prepared statements, and tracks the
// state that a statement may leave in a session.
//
// A part that only some leases need is a Feature. Most features have a package of their own.
package relay

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/cacheline"
	"fencepost/internal/conversation"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Lease is one client's use of one server connection, from the grant to the checkin. Its memory is used again for later grants, but
// Begin clears it, so nothing in it can reach the connection's next client.
type Lease struct {
	leaseState
	// Journal keeps the present request in case the connection is lost.
	Journal *replay.Journal
	// StatsTracker follows the statements for SHOW HOLDERS and SHOW QUERIES.
	StatsTracker *leaseQueryStats
	// Features are the lease's active features, in the order in which they were added.
	Features []Feature
	// calledFunctions are the functions that the open transaction's statements call by name.
	calledFunctions []string
}

// leaseState is the part of a Lease that Begin sets to zero. Each field is explained in the file that has its methods. The fields that
// every answer needs come first, so that they share cache lines.
type leaseState struct {
	*client.Client
	Session *client.SessionState
	Backend *backend.Backend
	// Server is the backend's conversation, which tracks the messages that the server has yet to answer.
	Server    *conversation.Conversation
	activator FeatureActivator

	// CommitTracker knows whether the unanswered messages may commit the open transaction.
	CommitTracker request.CommitTracker
	// RequestMayHaveRun is set once a complete message that can run code has been sent. It is cleared at the ReadyForQuery of that request,
	// unless the next request of a pipeline may have run too.
	RequestMayHaveRun bool
	// HadErrorOrRollback is set if a statement has failed or was rolled back since the last inspection.
	HadErrorOrRollback bool
	// InspectionIsPrecautionary is set if the inspection is due only because statements were not checked against a trusted catalog.
	InspectionIsPrecautionary bool
	// mayHaveResetInFunction is set from a statement whose code may reset a startup setting until the next inspection.
	mayHaveResetInFunction bool
	// LacksStartupSettings is set if the last inspection has found that a function has reset one of the client's startup settings.
	LacksStartupSettings bool
	// MayUnlisten is set if a statement may have unlistened channels, and only the server can tell which.
	MayUnlisten bool
	// NextMessageAwaitsAnswers is set while the client's next message must wait for an answer from the server, or for the analysis of
	// a long Parse.
	NextMessageAwaitsAnswers bool
	// isInLongQuery is set while the rest of a Query that is too long to be analysed is yet to be sent.
	isInLongQuery bool
	// multiCommitIsUnanswered is set from a statement that may commit several times until the server has answered everything.
	multiCommitIsUnanswered bool
	// MayChangeSettings is set once the client has sent anything that may change a setting for the session. A statement does not set
	// it merely because the catalog is not trusted.
	MayChangeSettings bool
	// mayHaveSetTimeout is set once a client in session mode has sent SQL that may set statement_timeout.
	mayHaveSetTimeout bool
	// IsPrepareOnlyStandby is set if the backend is a standby that only prepares statements while the primary is missing. It must execute
	// nothing.
	IsPrepareOnlyStandby bool
	// UnroutedReadReason says, for SHOW READS, why no standby was considered for the next statement. It is 0 if there is nothing to count.
	UnroutedReadReason reads.ServedByPrimaryReason

	writes      standbyWrites        // trackpossiblewrites.go
	DDL         pendingDDL           // ddltracking.go
	Unverified  unverifiedStatements // cataloglookup.go
	FormatPlans formatDependentPlans // formatdependentplans.go
	// MayPlanDifferently is set once the client may have changed a planner setting or run DDL during the lease (function_plans.go).
	MayPlanDifferently bool
	bindWait           unnamedBindWait    // longparse.go
	loginDDL           loginChanges       // applyloginchanges.go
	guard              guardedTransaction // code_guard.go
	ending             requestEnding      // code_guard.go
	sequences          sequenceCalls      // currvalisolation.go

	sessionStatements *SessionModeStatements // sessionmodeprepared.go
	sessionCode       sessionModeCode        // session_mode_leftovers.go
	tempBuffers       tempBuffersUse         // tempbuffers.go
	clientNamed       *clientNamedStatements // sqlexecute.go

	// accountedParams are the values of the untracked reported parameters that the session's state already accounts for. See
	// checkReportedParamChanges.
	accountedParams serversession.ParamValues
	// longParse is non-nil while a Parse that is too long to be analysed is being forwarded.
	longParse *prepared.LongParse
	// Leftovers describes the state that the client has left on the connection so far.
	Leftovers backend.StateLeftByHolder

	// ParamsBeforeLease are the client's parameters before the lease.
	ParamsBeforeLease serversession.ParamValues
	// BytesSent counts the client's bytes that have gone to the server.
	BytesSent int
	Replay    ReplayState
}

// Begin resets l for a new lease, which has no features yet.
func (l *Lease) Begin(c *client.Client, session *client.SessionState, b *backend.Backend, activator FeatureActivator) {
	if l.Journal == nil {
		l.Journal = cacheline.NewPadded(replay.Journal{})
		l.StatsTracker = cacheline.NewPadded(leaseQueryStats{})
	}
	l.Journal.Reset()
	l.Features = l.Features[:0]
	l.calledFunctions = l.calledFunctions[:0]
	// The state is cleared in place. A literal with these fields would be built elsewhere and copied, which shows in a profile.
	l.leaseState = leaseState{}
	l.Client = c
	l.Session = session
	l.activator = activator
	l.Backend = b
	l.Server = b.Conversation()
	if p := b.ReportedPID(); p != nil {
		p.BeginLease(c.ID, c.Now())
	}
	l.recordChangeBaseline()
}

// recordChangeBaseline notes the state from which later changes of the catalog and of the server's parameters are counted.
func (l *Lease) recordChangeBaseline() {
	l.DDL.invalidationsSeen = l.Route.CatalogWatch.InvalidationCount()
	l.accountedParams = l.Backend.Session.UntrackedParams()
}

// RecordAsBackendUser records that the client uses the backend. Leftover state on the backend counts as the client's own only if the client
// was the backend's last user, and the backend was the client's last connection.
//
// The argument is true for a standby that runs only reads which were checked against the catalog. Such reads change nothing in the session.
// So if the client has called nextval(), the standby does not replace its last connection, which has that value.
func (l *Lease) RecordAsBackendUser(isVerifiedRead bool) {
	b, session := l.Backend, l.Session
	if session.WasLastUserOf(l.Client, b) {
		return
	}
	b.Session.ChangeClient(l.ID)
	l.recheckInheritedRole()
	b.Statements().NoteNewClient()
	if !isVerifiedRead || session.LastNextvalSource == 0 {
		session.LastBackend = b.ID()
	}
	// Once clients call currval(), every connection is assumed to have sequence values, because a table that the catalog lacks may have
	// called nextval().
	if watch := l.Route.CatalogWatch; watch != nil && l.Mode != shared.SessionMode && watch.CurrvalUsed.Load() {
		b.Session.AddEarlierClientLeftovers(serversession.SequenceValues)
	}
}

// RecordParamsBeforeFirstRequest records the server's parameters and the catalog's invalidation count, so that changes during the lease can be
// detected. It is called when the connection has the client's settings, or a prelude that applies them.
func (l *Lease) RecordParamsBeforeFirstRequest() {
	b, session := l.Backend, l.Session
	l.recordChangeBaseline()
	l.ParamsBeforeLease = session.Tracked
	if !b.HasPrelude() {
		session.Untracked = b.Session.UntrackedParams()
	}
	l.accountedParams = session.Untracked.WithValueFrom(b.Session.UntrackedParams(), serversession.SessionUserIndex)
}

// RecordEffectsBeforeCheckin does the bookkeeping at the end of a lease. It copies the server's untracked parameters to the client's session if both are
// in step, and announces DDL that may have committed. It also marks the connection for a cleanup if the client may have left state that was
// not checked.
func (l *Lease) RecordEffectsBeforeCheckin() {
	b := l.Backend
	isIdle := l.Server.Idle()
	if isIdle && !b.HasPrelude() && l.Session.Tracked == b.Session.TrackedParams() {
		l.Session.Untracked = b.Session.UntrackedParams()
	}
	if l.MayChangeCatalog() { // The DDL may have committed.
		l.publishDDL()
	}
	if l.Mode == shared.SessionMode {
		l.noteLeavingInSessionMode()
		return
	}
	l.noteLeavingUninspected()
	if !isIdle && l.checkConcurrentDDL() {
		l.Leftovers.NeedsReset = true
	}
}

// Release gives up the backend and everything else that the lease holds.
func (l *Lease) Release() {
	for _, feature := range l.Features {
		feature.OnLeaseEnd()
	}
	l.endQueryStats()
	l.releaseReportedPID()
	l.noteUnreadSequenceValues()
	l.noteNeedlessSettingGuess()
	if l.tempBuffers.isUsed {
		l.recordTempBuffersOnBackend()
	}
	l.DDL.moveToCounter(nil)
	if l.longParse != nil {
		l.longParse.Abandon()
	}
	l.Backend.EndLease(l.Leftovers)
}

// UninspectedCheckinCondition returns the condition in which the connection goes back to the pool if the client leaves it before the
// inspection, the query that finds out what a transaction has changed in the session. It also marks the connection for a reset if the
// client may have more state there than its known settings.
func (l *Lease) UninspectedCheckinCondition() pool.Condition {
	b, session := l.Backend, l.Session
	if session.Pins&state.PinUnmovableState != 0 || session.UninspectedChanges.MayHaveEffect(sqltext.LeavesInvisibleState) {
		return pool.Broken // No reset removes this state.
	}
	mayHaveState := !session.InSessionMode && (session.UninspectedChanges != nil || session.Pins != 0 || l.Unverified.HasRun)
	hasUnexplainedReports := l.Mode != shared.SessionMode && b.Session.UntrackedParams() != l.accountedParams
	if mayHaveState || hasUnexplainedReports {
		l.tempBuffers.isUsed = true
		l.Leftovers.NeedsReset = true
		if session.Pins&state.PinSQLPrepared != 0 || session.UninspectedChanges.MayHaveEffect(sqltext.RunsUnseenCode|sqltext.MayPinSession) || l.Unverified.HasRun {
			b.Statements().MayHaveSQLNames()
		}
		return pool.Dirty
	}
	needsCleanup := session.InSessionMode || b.Statements().SQLNames() || b.Session.MayBeListening()
	isQuiet := l.Server.Idle() && b.AtBoundary() && b.Queued() == 0
	if needsCleanup || !isQuiet {
		return pool.Dirty
	}
	return pool.Clean
}

// InTransaction reports whether the server's last ReadyForQuery showed an open or a failed transaction.
func (l *Lease) InTransaction() bool { return l.Server.TxStatus() != wire.TxIdle }

// MustPauseClientInput reports whether the client's next bytes must wait. atBoundary says that they begin a message.
func (l *Lease) MustPauseClientInput(atBoundary bool) bool {
	if l.NextMessageAwaitsAnswers || l.Server.InPrelude() || l.Backend.Queued() > 0 {
		return true
	}
	for _, feature := range l.Features {
		if feature.BlocksClientInput(atBoundary) {
			return true
		}
	}
	return false
}

// IsOutsideReplay reports whether the lease is neither replaying a lost read nor repeating a lost transaction. It is true for a request
// that is simply sent again (ChunkForwarder.IsRetryAfterLoss).
func (l *Lease) IsOutsideReplay() bool {
	return !l.Replay.InReadOnlyReplay && !l.Replay.IsRepeatingTransaction
}

// AnalyseRequest analyses the request at the start of p. The result is valid until the next request is read on this event loop.
func (l *Lease) AnalyseRequest(p []byte) *request.Request {
	return l.Reader.Read(p, l.Session.PreparedLookup(), nil)
}

// AnswerHasBegun implements backend.ClientState.
func (l *Lease) AnswerHasBegun() bool { return l.Journal.AnswerHasBegun() }

// UnansweredRequest implements backend.ClientState.
func (l *Lease) UnansweredRequest() []byte {
	if sent, kept := l.Journal.CurrentRequest(); kept {
		return sent
	}
	return nil
}

// ResetCommitTracker forgets that messages sent so far may commit. Call it when none of them can commit any more.
func (l *Lease) ResetCommitTracker() { l.CommitTracker = request.CommitTracker{} }

// ReplayState tracks a request or transaction that is sent again on the present lease, because its earlier connection was lost.
type ReplayState struct {
	// InReadOnlyReplay is set from the first query of a recovery.Recovery, whatever its plan. In the replay of a read, it stays set until
	// the READ ONLY transaction that Fencepost opens for that read is over.
	InReadOnlyReplay bool
	// IsRepeatingTransaction is set from the first request of a lost transaction that is sent again, until the repetition is over.
	IsRepeatingTransaction bool
	// UnsentBytes is the part of a replayed request that the relay has not taken yet.
	UnsentBytes []byte

	// ReadOnlyRequest is the request that is replayed inside Fencepost's READ ONLY transaction.
	ReadOnlyRequest []byte
}

// InReadOnlyReplay implements backend.ClientState.
func (l *Lease) InReadOnlyReplay() bool { return l.Replay.InReadOnlyReplay }
