package relay

import (
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// The inspection is an internal query after a transaction that may have changed its session. It asks the server for the values of the
// settings that may have changed, and whether the session has temporary objects, advisory locks and the like. The answer becomes the
// client's settings and pins. Package state builds the query and reads its rows.

// minRateToPrepareInspection is the number of inspections per second from which it pays to use a prepared statement.
const minRateToPrepareInspection = 20

// NeedsInspection is called when a transaction is over. It reports whether the server must be asked what state the transaction has left. If
// the statements' texts alone show that state, NeedsInspection updates the session itself and returns false. It also returns false while
// SessionState.InspectionFailed is set.
func (l *Lease) NeedsInspection() bool {
	session := l.Session
	if l.checkConcurrentDDL() {
		l.noteUnverifiedStatement(nil)
	}
	if l.Backend.Session.UntrackedParams() != l.accountedParams {
		l.checkReportedParamChanges()
	}
	if l.Unverified.HasRun {
		l.InspectionIsPrecautionary = session.UninspectedChanges == nil && session.Pins == 0
		l.assumeUnverifiedEffects()
	}
	if session.UninspectedChanges == nil || session.InspectionFailed {
		return false
	}
	query := session.UninspectedChanges.BuildInspection(session.SettingsAndPins(), state.InspectionConditions{
		HadErrorOrRollback:     l.HadErrorOrRollback,
		HadTemporarySchema:     l.Backend.Statements().HadTemporarySchema(),
		KnownSettings:          l.CatalogWatch().CustomSettingNames(),
		InspectionRestrictions: *l.Backend.Session.InspectionRestrictions(),
	})
	if query.SettingsSQL == "" && !query.ChecksSessionObjects {
		l.updateSessionState(&state.InspectionResult{})
		return false
	}
	return true
}

// checkReportedParamChanges handles parameters, such as search_path, for which the server has reported new values during the transaction. A
// new session user pins the client. Any other change makes an inspection due, if none is due yet: no statement explains the change, which
// suggests code that the catalog does not know. A change of the read-only default alone causes no inspection.
func (l *Lease) checkReportedParamChanges() {
	before, now := l.accountedParams, l.Backend.Session.UntrackedParams()
	l.accountedParams = now
	userChanged := before.WithValueFrom(now, serversession.SessionUserIndex) != before
	onlyReadOnlyChanged := before.WithValueFrom(now, serversession.ReadOnlyIndex) == now
	switch {
	case userChanged:
		l.Session.Pins |= state.PinUnmovableState
	case l.Session.UninspectedChanges != nil: // the inspection is due anyway
	case onlyReadOnlyChanged:
		// This usually means that the server is being demoted. Losing the connection during an inspection would cost the client its
		// session.
		l.Backend.Session.AddEarlierClientLeftovers(serversession.UntrackedSettings)
	default:
		l.Leftovers.Leftovers |= serversession.UntrackedSettings
		l.Session.UninspectedChanges = new(state.PossibleChanges)
		l.Session.UninspectedChanges.AddStatement(&unknownCodeReport, nil)
	}
}

func (l *Lease) inspectionMessages(sparesUnnamed bool) (out []byte) {
	query := l.Session.UninspectedChanges.LastInspection
	appendRun := appendRunUnnamed
	if sparesUnnamed {
		appendRun = appendRunNamed
	} else if !query.ChecksSessionObjects {
		return wire.AppendQuery(nil, ownsql.SetReadCommitted+";"+query.SettingsSQL)
	}
	var objectsQuery []byte
	if query.ChecksSessionObjects {
		// The Close goes first. If pgpool-II does not know the statement, it answers the Close itself, ahead of the answers that are still
		// due.
		out, objectsQuery = l.objectsQueryMessages(state.SessionObjectsQuery(query.Catalogs), appendRun)
	}
	out = appendRun(out, ownsql.SetReadCommitted)
	if query.SettingsSQL != "" {
		out = appendRun(out, query.SettingsSQL)
	}
	// The timeouts are disabled only after query.SettingsSQL, which would otherwise take Fencepost's values for the client's.
	out = appendRun(out, ownsql.DisableTimeoutsInBatch)
	if query.ChecksAdvisoryLocks {
		out = appendRun(out, state.AdvisoryLocksQuery)
	}
	out = append(out, objectsQuery...)
	for _, sql := range l.hiddenStateCheck() {
		out = appendRun(out, sql)
	}
	return wire.AppendSync(out)
}

func appendRunUnnamed(out []byte, sql string) []byte {
	return wire.AppendParseBindExecute(out, "", sql)
}

// appendRunNamed is like appendRunUnnamed, but leaves the unnamed statement intact. The first Close removes a statement that an earlier
// error may have left.
func appendRunNamed(out []byte, sql string) []byte {
	const name = state.InternalStatementPrefix + "step"
	closing := &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}
	return wire.AppendMessages(out, closing, &pgproto3.Parse{Name: name, Query: sql}, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{}, closing)
}

// objectsQueryMessages returns the inspection's messages that look for session objects, and a Close of their prepared statement if one is
// needed. A prepared statement is quicker, but shows in pg_prepared_statements. So the query is prepared only while it runs often, and not
// for a client such as psql that creates its objects and statements with SQL.
func (l *Lease) objectsQueryMessages(sql string, appendRun func([]byte, string) []byte) (closing, query []byte) {
	const name = state.SessionObjectsStatementName
	session, statements := l.Session, l.Backend.Statements()
	runsOften := l.Backend.Session.CountInspection(l.Loop.Now()) >= minRateToPrepareInspection
	looksLikeAScript := session.Pins&state.PinSQLPrepared != 0 || l.DDL.WasPublished || session.UninspectedChanges.MayHaveEffect(sqltext.RunsSQLPrepare)
	wasPrepared, isPrepared := statements.HasInspection(), runsOften && !looksLikeAScript
	statements.NoteInspection(isPrepared)
	if !wasPrepared || !isPrepared {
		closing = wire.AppendClose(nil, wire.ObjectStatement, name)
	}
	if !isPrepared {
		return closing, appendRun(nil, sql)
	}
	if !wasPrepared {
		query = wire.AppendMessages(query, &pgproto3.Parse{Name: name, Query: sql})
	}
	return closing, wire.AppendMessages(query, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{})
}

// ShouldRetryInspection notes that the query for the session's state after a transaction has failed with e. It reports whether another
// attempt will avoid the cause, such as a missing privilege, or a prepared statement that a function has dropped.
func (l *Lease) ShouldRetryInspection(e *pgerr.Error) bool {
	statements := l.Backend.Statements()
	wasDroppedByAFunction := statements.HasInspection() && e.Code == pgerr.InvalidStatementName
	statements.NoteInspection(false)
	changes := l.Session.UninspectedChanges
	if l.Backend.Session.InspectionRestrictions().SkipDeniedGuess(changes.LastInspection, e.Message) {
		return true
	}
	lacksPrivilege := e.Code == pgerr.InsufficientPrivilege
	if changes.LastInspection.NeedsResetPrivilege && (lacksPrivilege || e.Code == pgerr.CantChangeRuntimeParam) {
		changes.NoteInspectionResetDenied()
		return true
	}
	return wasDroppedByAFunction || lacksPrivilege && l.Backend.Session.InspectionRestrictions().RestrictAfterDenial(e.Message)
}

func parseInspectionRows(answers []byte) state.InspectionResult {
	var answer state.InspectionResult
	for m := range wire.Messages(answers) {
		if m.Type != wire.MsgDataRow {
			continue
		}
		if row, ok := wire.Columns(m.Body, 3); ok {
			answer.AddRow(row[0], row[1], row[2])
		}
	}
	return answer
}

// ApplyInspectionResult updates the session's state from the server's answers to InspectionQuery.
func (l *Lease) ApplyInspectionResult(answers []byte) {
	answer := parseInspectionRows(answers)
	// State that the inspection has not checked is removed before the next client.
	changes := l.Session.UninspectedChanges
	if changes.LastInspection.CannotListLocks {
		l.Leftovers.Leftovers |= serversession.UntrackedLocks
	}
	if changes.LastInspection.CannotListSettings {
		l.Leftovers.Leftovers |= serversession.UntrackedSettings
	}
	if changes.LastInspection.Catalogs == state.CannotReadCatalogs && answer.HasTempSchema {
		l.Leftovers.Leftovers |= serversession.UntrackedObjects
	}
	l.applyHiddenStateResult(&answer)
	l.updateSessionState(&answer)
}

// updateSessionState stores the result of an inspection as the state of both the client's session and the server's session.
func (l *Lease) updateSessionState(answer *state.InspectionResult) {
	b, session, statements := l.Backend, l.Session, l.Backend.Statements()
	isReported := l.Deps.TrackedParams.IsReportedFunc(b.Session.TrackedParams())
	kept := session.UninspectedChanges.StateAfterInspection(session.SettingsAndPins(), session.UninspectedChanges.LastInspection, answer, isReported)
	if session.UninspectedChanges.MayHaveEffect(sqltext.LeavesInvisibleState) {
		l.noteStateSurvivingDiscard(session.UninspectedChanges.MayHaveEffect(sqltext.LeavesPermanentState))
	}
	if wasFixed := session.Pins&state.PinUnmovableState != 0 || session.UninspectedChanges.MayHaveEffect(sqltext.LeavesInvisibleState); wasFixed && kept.Pins&state.PinUnmovableState == 0 {
		// DISCARD ALL has ended the pin. State that has survived it, such as a dblink connection, must not linger in the pool. The next
		// client would also miss the objects that a login trigger had created.
		if l.Leftovers.Leftovers.Has(serversession.IrremovableState) || b.Login().Triggered.PinsClient {
			b.Session.AddEarlierClientLeftovers(serversession.IrremovableState)
		}
		if hasOtherUser := b.Session.UntrackedParams().WithValueFrom(b.Session.LoginDefaults().Untracked, serversession.SessionUserIndex) != b.Session.UntrackedParams(); hasOtherUser {
			kept.Pins |= state.PinUnmovableState
		}
	}

	// A new temporary table may hide a table that a prepared statement refers to. PostgreSQL notices this only for the first temporary
	// object of a connection, which may have been another client's.
	mayHaveAdded := session.Pins&state.PinTempObjects == 0 || session.UninspectedChanges.MayHaveEffect(sqltext.PinsSession)
	hasNewTemporary := kept.Pins&state.PinTempObjects != 0 && mayHaveAdded
	if hasNewTemporary || answer.HasFewerPreparedThan(statements.Len()) {
		statements.InvalidateAll()
	}
	if answer.HasTempSchema {
		statements.NoteTemporarySchema()
	}
	// A rollback removes the schema of a session's first temporary table, but does not free its temp_buffers.
	if answer.HasTempSchema || l.HadErrorOrRollback && session.UninspectedChanges.LastInspection.ChecksSessionObjects {
		l.tempBuffers.isUsed = true
	}
	statements.NoteTransactionsEnded(!l.HadErrorOrRollback)
	l.HadErrorOrRollback = false
	l.mayHaveResetInFunction = false
	l.InspectionIsPrecautionary = false

	b.Session.NoteSettings(kept.Settings, 0)
	for x := range kept.Settings.All {
		l.noteSettingExists(x.Name)
	}
	session.KeptDefaults.NoteChanges(session.UninspectedChanges)
	session.UninspectedChanges = nil
	session.Pins = kept.Pins
	session.Settings = kept.Settings.Beside(session.StartupSettings, isReported) // A function may have reset the startup settings.
	l.UpdateReadMode(session.Settings)
	// With PinUnmovableState, the session may have values that are not in kept, and that must not be overwritten.
	l.LacksStartupSettings = session.Settings != kept.Settings && kept.Pins&state.PinUnmovableState == 0
}

// AssumeSessionDiscarded is called if an inspection has failed after DISCARD ALL. It assumes that the client has no state left, and marks
// the connection to be closed.
func (l *Lease) AssumeSessionDiscarded() {
	l.Backend.Session.AddEarlierClientLeftovers(serversession.IrremovableState)
	l.updateSessionState(&state.InspectionResult{})
}

// InspectionQuery returns the query that NeedsInspection has found due.
func (l *Lease) InspectionQuery() *InternalQuery {
	stake := AfterAnswerStateful
	if l.InspectionIsPrecautionary {
		stake = AfterAnswerStateless
	}
	sparesUnnamed := l.Session.PreparedNames.UnnamedExistsOnlyOnBackend()
	q := NewInternalBatch(stake, l.inspectionMessages(sparesUnnamed))
	q.KeepsUnnamedStatement = sparesUnnamed
	return q
}

// PinsQuery returns the query that finds session state which ties a client to its connection, such as temporary objects and advisory locks.
// It is for session mode, where the rest of the session's state is not inspected.
func PinsQuery() *InternalQuery {
	var messages []byte
	for _, sql := range []string{ownsql.SetReadCommitted, ownsql.DisableTimeoutsInBatch, state.AdvisoryLocksQuery, state.SessionObjectsQuery(state.CanReadAllCatalogs)} {
		messages = appendRunNamed(messages, sql)
	}
	q := NewInternalBatch(AfterAnswerStateful, wire.AppendSync(messages))
	q.KeepsUnnamedStatement = true
	return q
}

// ParsePinsResult returns the pins that the answers to PinsQuery show, or state.PinInspectionFailed if the query has failed.
func ParsePinsResult(answers []byte) state.Pins {
	if FirstError(answers) != nil {
		return state.PinInspectionFailed
	}
	answer := parseInspectionRows(answers)
	return answer.Pins()
}
