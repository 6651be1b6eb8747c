package frontend

import (
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// The inspection is a query of Fencepost's own after a transaction that may have changed its session. It asks the server for the values
// of the settings in doubt, and whether the session has temporary objects, advisory locks and the like. The answer becomes the
// client's sessionState. Package state writes the query and reads its rows.

const (
	// manyLocks is the number of locks on a server from which it takes more than a millisecond or two to list them.
	manyLocks = 2000
	// manyLocksPause is how long they are not listed on a guess after that.
	manyLocksPause = 30 * time.Second
	// prepareFromRate is the number of inspections in a second from which it pays to prepare one.
	prepareFromRate = 20
)

// needsInspection is called when a transaction is over. It reports whether the server must be asked what the transaction has left.
// If the texts alone tell that, it updates the session itself.
func (l *lease) needsInspection() bool {
	session := l.session
	if l.overtakenByDDL() {
		l.noteUnjudged(nil)
	}
	if l.backend.Reports() != l.explainedReports {
		l.explainReports()
	}
	if l.unjudged.hasRun {
		l.inspectsOnAGuess = session.changes == nil && session.pins == 0
		l.suspectUnjudged()
	}
	if session.changes == nil || session.inspectionFailed {
		return false
	}
	query := session.changes.Question(session.kept(), state.Circumstances{
		Undone:      l.rolledBack,
		Privileges:  l.backend.InspectionPrivileges(),
		ManyLocks:   l.serverHasManyLocks(),
		HiddenLocks: l.backend.HidesLocks(),
	})
	if query.SQL == "" && !query.Things {
		l.learn(&state.Answer{})
		return false
	}
	return true
}

// serverHasManyLocks reports whether locks should not be listed on a guess. After each pause, one inspection counts them again.
func (l *lease) serverHasManyLocks() bool {
	host := l.backend.Host()
	until, hadMany := l.manyLocksUntil[host]
	if !hadMany || !l.session.changes.May(sqltext.Hidden) {
		return false
	}
	if l.now() < until {
		return true
	}
	l.manyLocksUntil[host] = l.now() + moment(manyLocksPause)
	return false
}

func (s *sessionState) kept() state.Kept {
	return state.Kept{Settings: s.settings, Pins: s.pins, Startup: s.startupSettings}
}

// explainReports accounts for parameters, such as search_path, that the server has reported with other values than the transaction
// began with. If no statement was suspected of that, some code has run that the catalog does not know.
func (l *lease) explainReports() {
	before, now := l.explainedReports, l.backend.Reports()
	l.explainedReports = now
	userChanged := before.As(now, backend.SessionUser) != before
	onlyReadOnlyChanged := before.As(now, backend.ReadOnly) == now
	switch {
	case userChanged:
		l.session.pins |= state.Fixed
	case l.session.changes != nil: // the inspection is due anyway
	case onlyReadOnlyChanged:
		// As a rule the server is being demoted, and to lose it during an inspection would cost the client its session.
		l.backend.SuspectResidue(backend.UnlistedSettings)
	default:
		l.leftovers.Residue |= backend.UnlistedSettings
		l.session.changes = new(state.Changes)
		l.session.changes.Add(&hiddenCode, nil)
	}
}

// inspect sends the inspection that needsInspection has found due.
func (f *Frontend) inspect() {
	f.stats.Inspections++
	stake := afterAnswer
	if f.lease.inspectsOnAGuess {
		stake = nothingAtStake
	}
	sparesUnnamed := f.session.names.UnnamedIsOnlyHere()
	messages := f.lease.inspectionMessages(sparesUnnamed)
	f.ask(&ownQuery{purpose: stake, messages: messages, sparesUnnamed: sparesUnnamed, limit: maxAnswers, then: (*Frontend).inspected})
}

func (l *lease) inspectionMessages(sparesUnnamed bool) (out []byte) {
	query := l.session.changes.Asked
	appendRun := appendUnnamed
	if sparesUnnamed {
		appendRun = appendNamed
	} else if !query.Things {
		return wire.AppendQuery(nil, ownsql.ReadCommitted+";"+query.SQL)
	}
	var things []byte
	if query.Things {
		// The Close goes first. pgpool-II answers it itself if it does not know the statement, ahead of the answers that are still due.
		out, things = l.thingsMessages(state.ThingsQuery(query.Privileges), appendRun)
	}
	out = appendRun(out, ownsql.ReadCommitted)
	if query.SQL != "" {
		out = appendRun(out, query.SQL)
	}
	// The time limits are lifted only after query.SQL, which would otherwise take our values for the client's.
	out = appendRun(out, ownsql.LimitsInBatch)
	if query.Locks {
		out = appendRun(out, state.LocksQuery)
	}
	return wire.AppendSync(append(out, things...))
}

func appendUnnamed(out []byte, sql string) []byte {
	return appendMessages(out, &pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Execute{})
}

// appendNamed is appendUnnamed without the unnamed statement. The first Close removes what an earlier error may have left.
func appendNamed(out []byte, sql string) []byte {
	const name = state.OwnPrefix + "step"
	closing := &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}
	return appendMessages(out, closing, &pgproto3.Parse{Name: name, Query: sql}, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{}, closing)
}

// thingsMessages returns the part that looks for objects, and the Close of its statement if one is needed. As a prepared statement it is
// quicker, but shows in pg_prepared_statements. So it is prepared only while it runs often, and not for a client such as psql that makes
// its objects and statements with SQL.
func (l *lease) thingsMessages(sql string, appendRun func([]byte, string) []byte) (closing, things []byte) {
	const name = state.ThingsName
	session, statements := l.session, l.backend.Statements()
	runsOften := l.backend.CountInspection() >= prepareFromRate
	looksLikeAScript := session.pins&state.Statements != 0 || l.ddl.wasPublished || session.changes.May(sqltext.Prepares)
	wasPrepared, isPrepared := statements.HasInspection(), runsOften && !looksLikeAScript
	statements.NoteInspection(isPrepared)
	if !wasPrepared || !isPrepared {
		closing = appendMessages(nil, &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name})
	}
	if !isPrepared {
		return closing, appendRun(nil, sql)
	}
	if !wasPrepared {
		things = appendMessages(things, &pgproto3.Parse{Name: name, Query: sql})
	}
	return closing, appendMessages(things, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{})
}

// inspected takes the server's answers.
func (f *Frontend) inspected(answers []byte) {
	l, session := f.lease, &f.session
	e := firstError(answers)
	switch {
	case e == nil:
		l.readInspection(answers)
	case l.mayInspectAgain(e):
	case l.inspectsOnAGuess: // Nothing shows that the client has any state, so the connection is only reset.
		f.giveBack(l.conditionWithoutInspection())
		session.changes = nil
		f.becomeIdle()
		return
	default: // It may have hit a time limit of the client's own. The client stays on the connection until an inspection succeeds.
		session.inspectionFailed = true
		session.pins |= state.Unknown
	}
	f.resume()
}

// mayInspectAgain notes that an inspection has failed, and reports whether the next attempt will avoid the cause.
func (l *lease) mayInspectAgain(e *pgerr.Error) bool {
	statements := l.backend.Statements()
	wasDroppedByAFunction := statements.HasInspection() && e.Code == pgerr.InvalidStatementName
	statements.NoteInspection(false)
	return wasDroppedByAFunction || e.Code == pgerr.InsufficientPrivilege && l.backend.LowerInspectionPrivileges(e.Message)
}

func (l *lease) readInspection(answers []byte) {
	var answer state.Answer
	for m := range wire.Messages(answers) {
		if m.Type != wire.MsgDataRow {
			continue
		}
		if row, ok := wire.Columns(m.Body, 3); ok {
			answer.Row(row[0], row[1], row[2])
		}
	}
	if answer.AllLocks >= manyLocks {
		remember(&l.manyLocksUntil, l.backend.Host(), l.now()+moment(manyLocksPause))
	} else if l.session.changes.Asked.Locks {
		delete(l.manyLocksUntil, l.backend.Host())
	}
	// What the server was not asked for is removed before the next client.
	changes := l.session.changes
	if changes.May(sqltext.Hidden) && !changes.Asked.Locks || changes.Asked.HiddenLocks {
		l.leftovers.Residue |= backend.UnseenLocks
	}
	if changes.Asked.Privileges == state.NoCatalogs && answer.TemporarySchema {
		l.leftovers.Residue |= backend.UnseenObjects
	}
	if changes.May(sqltext.Hidden) && answer.HasLoadedFDW {
		l.leftovers.Residue |= backend.RemoteSessions
	}
	if catalog.CallsStick(changes.Functions(), answer.Sources) {
		changes.Add(&sqltext.Report{Does: sqltext.Sticks}, nil)
	}
	l.learn(&answer)
}

// learn makes the answer the state of both the client's session and the server's.
func (l *lease) learn(answer *state.Answer) {
	b, session, statements := l.backend, l.session, l.backend.Statements()
	isReported := l.deps.Names.Reported(b.Params())
	kept := session.changes.After(session.kept(), session.changes.Asked, answer, isReported)

	// A new temporary table may hide one that a prepared statement refers to. PostgreSQL notices that only for the first temporary
	// object of a connection, which may have been another client's.
	mayHaveAdded := session.pins&state.Temporary == 0 || session.changes.May(sqltext.Leaves)
	hasNewTemporary := kept.Pins&state.Temporary != 0 && mayHaveAdded
	if hasNewTemporary || answer.Lacks(statements.Len()) {
		statements.Distrust()
	}
	if answer.TemporarySchema {
		statements.NoteTemporarySchema()
	}
	statements.NoteTransactionsEnded(!l.rolledBack)
	l.rolledBack = false
	l.mayHaveHiddenReset = false
	l.inspectsOnAGuess = false

	b.NoteSettings(kept.Settings, 0)
	session.changes = nil
	session.pins = kept.Pins
	session.settings = kept.Settings.Beside(session.startupSettings, isReported) // a function may have reset those
	l.followReadsOption(session.settings)
	// With a Fixed pin, the session may have values that are not in kept, and that must not be overwritten.
	l.lacksStartupSettings = session.settings != kept.Settings && kept.Pins&state.Fixed == 0
}
