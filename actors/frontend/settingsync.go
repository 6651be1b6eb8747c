package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/settingsync"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/state"
)

// This file is the session's side of package settingsync.

// syncSettings gives the connection the client's settings, removes what earlier clients have left on it, and continues with
// sendFirstRequest.
func (f *Frontend) syncSettings() {
	l := f.lease
	if f.startup == nil {
		l.CorrectReportedParams()
	}
	f.discardUnfitPlans()
	if f.listening == nil && settingsync.IsInSync(&l.Lease) {
		f.sendFirstRequest()
	} else {
		f.sendSettingsChange()
	}
}

// sendSettingsChange is the slow path of syncSettings, for a connection that may need a change. It sends the change as a prelude if
// possible, and otherwise in a separate round trip.
func (f *Frontend) sendSettingsChange() {
	l, session := f.lease, &f.session
	c := f.neededSettingsChange()
	prelude := f.sessions.preludes.PreludeFor(c, f.Deps.TrackedParams)
	if prelude == nil {
		f.sendFirstRequest()
		return
	}
	f.Stats.Carried++
	if c.LeftoversToRemove.Has(serversession.ConstantFoldedPlans) {
		l.Backend.NoteDiscardPlans()
	}
	session.PreferLastBackendLeases = client.MaxPreferLastBackendLeases
	if first := f.requestForPrelude(); first != nil && f.Mode != shared.SessionMode && f.isAtOrdinaryWork() {
		l.Backend.QueuePrelude(prelude, first, session.ReportedParams)
		f.sendFirstRequest()
		return
	}
	if f.opening == nil {
		f.txBegan = f.Now()
	}
	f.runInternalQuery(relay.NewInternalBatch(relay.BeforeRequest, c.AsQueries(f.Deps.TrackedParams)), func(f *Frontend, answers []byte) { f.onSettingsSynced(c, relay.FirstError(answers)) })
}

func (f *Frontend) neededSettingsChange() settingsync.Change {
	c := settingsync.NeededChange(&f.lease.Lease, f.listening.ListenSQLForLease())
	mayKeepValues := c.LeftoversToRemove.Has(serversession.SequenceValues) && f.Mode != shared.SessionMode
	if mayKeepValues && f.sequenceHold().MayKeepCachedNumbers(f.stashedRequest(), f.opening != nil) {
		c.LeftoversToRemove &^= serversession.SequenceValues
	}
	return c
}

// mustDiscardSequencesBefore reports whether the request at the start of p begins a further transaction of the lease, as for a pinned
// client, and needs the DISCARD SEQUENCES that was left out when the lease began.
func (f *Frontend) mustDiscardSequencesBefore(p []byte) bool {
	l := f.lease
	if !l.Server.Idle() || !f.isReadyForInternalQuery() {
		return false
	}
	if l.KnowsOwnSequences() && l.OnlyReadsSequences(p) {
		return false
	}
	return !f.sequenceHold().MayKeepCachedNumbers(l.AnalyseRequest(p), false)
}

// tryCheckInsertBefore finds out which sequence values are the client's own, if the request at the start of p reads one. It reports
// whether the request waits for that.
func (f *Frontend) tryCheckInsertBefore(p []byte) bool {
	if !f.isReadyForInternalQuery() || !f.lease.OnlyReadsSequences(p) {
		return false
	}
	check := f.lease.NewInsertCheck()
	if check == nil {
		return false
	}
	f.Conn.Stash(p)
	f.runFeatureQuery(check, (*Frontend).resumeAfterInternalQuery)
	return true
}

// isReadyForInternalQuery reports whether an internal query can run before the client's next request.
func (f *Frontend) isReadyForInternalQuery() bool {
	isAtRest := f.hasNothingInFlight() && !f.lease.Backend.HasPrelude()
	return isAtRest && f.isAtOrdinaryWork() && f.lease.standbyRead == nil
}

func (f *Frontend) discardSequences() {
	l := f.lease
	l.Backend.Session.NoteEarlierLeftoversRemoved(serversession.SequenceValues)
	discard := l.NewQueryBetweenRequests(ownsql.SetReadCommitted, state.DiscardSequencesSQL)
	discard.OnResult = relay.FirstError
	f.runFeatureQuery(discard, (*Frontend).resumeAfterInternalQuery)
}

// requestForPrelude returns the stashed request if a prelude or a deferred BEGIN can be sent in front of it, and otherwise nil.
func (f *Frontend) requestForPrelude() []byte {
	if f.opening != nil && f.opening.moved != nil { // a moved transaction must be reopened between the settings and the request
		return nil
	}
	if f.lease.Backend.Login().IsBehindPgpool {
		return nil
	}
	first := request.UpToFirstFlushPoint(f.Conn.Stashed())
	if len(first) > backend.MaxRequestAfterPrelude || f.attempt.preludeFailed || f.reset != nil {
		return nil
	}
	return first
}

// onSettingsSynced continues after a settings change that took a separate round trip. e is the server's error, if any.
func (f *Frontend) onSettingsSynced(c settingsync.Change, e *pgerr.Error) {
	if e != nil {
		f.onSettingsSyncFailed(c, e)
		return
	}
	b, session := f.lease.Backend, &f.session
	b.Session.NoteSettings(c.To, c.LeftoversToRemove)
	if c.BeginsWithResetAll() && session.Tracked != b.Session.TrackedParams() { // the server's own defaults have changed since the connection was opened
		f.syncSettings()
		return
	}
	// The server may spell a value differently from the value that was reported to the client.
	respelled := f.Deps.TrackedParams.ParameterStatusDiff(serversession.ReportedParams{Tracked: session.Tracked, Untracked: b.Session.UntrackedParams()}, b.Session.ReportedParams())
	if len(respelled) > 0 && f.startup == nil {
		f.Conn.Write(respelled)
	}
	session.Tracked = b.Session.TrackedParams()
	f.sendFirstRequest()
}

// onSettingsSyncFailed handles a settings change that the server has refused. The cause may be what another client has left on the
// connection, such as a time limit that has hit the internal query, or values that the role cannot reset one by one. The change is then
// tried again, after a reset or on another connection. A read on a standby falls back to the primary. In the remaining cases the session
// ends.
func (f *Frontend) onSettingsSyncFailed(c settingsync.Change, e *pgerr.Error) {
	l := f.lease
	b := l.Backend
	canBeReset := !b.Login().Triggered.CannotBeReset
	hadSettings := c.From != client.NoSettings
	switch {
	case l.standbyRead != nil:
		l.Leftovers.NeedsReset = true
		l.NoteFDWCleanupFailed()
		l.standbyRead.FallBackToPrimary(reads.StandbyRefused, pool.Dirty)
	case e.Code == pgerr.InsufficientPrivilege && c.LeftoversToRemove.Has(serversession.RandomSeed|serversession.UntrackedLocks):
		f.retry(unusableConnection, pool.Broken) // EXECUTE may be revoked on the functions that remove these leftovers
	case f.mayGetTempBuffersElsewhere(e):
		f.retry(unusableConnection, pool.Broken)
	case f.releaseRefusedDefault(e.Message):
		f.syncSettings()
	case c.LeftoversToRemove.Has(serversession.FDWSessions): // postgres_fdw may be too old, or the role may lack a privilege.
		f.retry(unusableConnection, pool.Broken)
	case !canBeReset && c.From != b.Session.LoginDefaults().UnreportedSettings:
		f.retry(unusableConnection, pool.Broken)
	case canBeReset && hadSettings && !c.BeginsWithResetAll():
		b.Session.AddEarlierClientLeftovers(serversession.UntrackedSettings)
		f.syncSettings()
	case e.Code == pgerr.QueryCanceled && (hadSettings || c.BeginsWithResetAll()):
		f.retry(unusableConnection, pool.Broken)
	case e.Code == pgerr.InsufficientPrivilege, e.Code == pgerr.InvalidParameterValue && c.To.Role() != "":
		f.fail(relay.WithGrantHint(pgerr.SessionNotRestored(e, c.To.Role().Name()), string(c.AsQueries(f.Deps.TrackedParams))))
	default:
		f.fail(e) // PostgreSQL too ends a session whose startup parameters it rejects
	}
}

// retryAfterFailedPrelude retries a request that the server has skipped because its prelude failed. The next attempt gets a new lease and
// applies the settings in a separate round trip, so that onSettingsSyncFailed can find out whose fault the error is.
func (f *Frontend) retryAfterFailedPrelude(condition pool.Condition) {
	l := f.lease
	if l.standbyRead != nil {
		f.Stats.Reads.CountOnPrimary(reads.StandbyRefused)
	}
	l.NoteFDWCleanupFailed()
	f.retry(failedPrelude, condition)
}
