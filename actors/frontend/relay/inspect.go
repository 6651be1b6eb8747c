package relay

import (
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// The inspection is a query of Fencepost's own after a transaction that may have changed its session. It asks the server for the values
// of the settings in doubt, and whether the session has temporary objects, advisory locks and the like. The answer becomes the
// client's State. Package state writes the query and reads its rows.

const (
	// manyLocks is the number of locks on a server from which it takes more than a millisecond or two to list them.
	manyLocks = 2000
	// manyLocksPause is how long they are not listed on a guess after that.
	manyLocksPause = 30 * time.Second
	// prepareFromRate is the number of inspections in a second from which it pays to prepare one.
	prepareFromRate = 20
)

// NeedsInspection is called when a transaction is over. It reports whether the server must be asked what the transaction has left.
// If the texts alone tell that, it updates the session itself.
func (l *Lease) NeedsInspection() bool {
	session := l.Session
	if l.overtakenByDDL() {
		l.noteUnjudged(nil)
	}
	if l.Backend.Reports() != l.explainedReports {
		l.explainReports()
	}
	if l.Unjudged.HasRun {
		l.InspectsOnAGuess = session.Changes == nil && session.Pins == 0
		l.suspectUnjudged()
	}
	if session.Changes == nil || session.InspectionFailed {
		return false
	}
	query := session.Changes.Question(session.Kept(), state.Circumstances{
		Undone:    l.RolledBack,
		ManyLocks: l.serverHasManyLocks(),
		Access:    *l.Backend.InspectionAccess(),
	})
	if query.SQL == "" && !query.Things {
		l.learn(&state.Answer{})
		return false
	}
	return true
}

// serverHasManyLocks reports whether locks should not be listed on a guess. After each pause, one inspection counts them again.
func (l *Lease) serverHasManyLocks() bool {
	host := l.Backend.Host()
	until, hadMany := l.ManyLocksUntil[host]
	if !hadMany || !l.Session.Changes.May(sqltext.Hidden) {
		return false
	}
	if l.Now() < until {
		return true
	}
	l.ManyLocksUntil[host] = l.Now().Add(manyLocksPause)
	return false
}

// explainReports accounts for parameters, such as search_path, that the server has reported with other values than the transaction
// began with. If no statement was suspected of that, some code has run that the catalog does not know.
func (l *Lease) explainReports() {
	before, now := l.explainedReports, l.Backend.Reports()
	l.explainedReports = now
	userChanged := before.As(now, backend.SessionUser) != before
	onlyReadOnlyChanged := before.As(now, backend.ReadOnly) == now
	switch {
	case userChanged:
		l.Session.Pins |= state.Fixed
	case l.Session.Changes != nil: // the inspection is due anyway
	case onlyReadOnlyChanged:
		// As a rule the server is being demoted, and to lose it during an inspection would cost the client its session.
		l.Backend.SuspectResidue(backend.UnlistedSettings)
	default:
		l.Leftovers.Residue |= backend.UnlistedSettings
		l.Session.Changes = new(state.Changes)
		l.Session.Changes.Add(&hiddenCode, nil)
	}
}

func (l *Lease) inspectionMessages(sparesUnnamed bool) (out []byte) {
	query := l.Session.Changes.Asked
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

func appendUnnamed(out []byte, sql string) []byte { return wire.AppendRun(out, "", sql) }

// appendNamed is appendUnnamed without the unnamed statement. The first Close removes what an earlier error may have left.
func appendNamed(out []byte, sql string) []byte {
	const name = state.OwnPrefix + "step"
	closing := &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}
	return wire.AppendMessages(out, closing, &pgproto3.Parse{Name: name, Query: sql}, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{}, closing)
}

// thingsMessages returns the part that looks for objects, and the Close of its statement if one is needed. As a prepared statement it is
// quicker, but shows in pg_prepared_statements. So it is prepared only while it runs often, and not for a client such as psql that makes
// its objects and statements with SQL.
func (l *Lease) thingsMessages(sql string, appendRun func([]byte, string) []byte) (closing, things []byte) {
	const name = state.ThingsName
	session, statements := l.Session, l.Backend.Statements()
	runsOften := l.Backend.CountInspection() >= prepareFromRate
	looksLikeAScript := session.Pins&state.Statements != 0 || l.DDL.WasPublished || session.Changes.May(sqltext.Prepares)
	wasPrepared, isPrepared := statements.HasInspection(), runsOften && !looksLikeAScript
	statements.NoteInspection(isPrepared)
	if !wasPrepared || !isPrepared {
		closing = wire.AppendClose(nil, wire.ObjectStatement, name)
	}
	if !isPrepared {
		return closing, appendRun(nil, sql)
	}
	if !wasPrepared {
		things = wire.AppendMessages(things, &pgproto3.Parse{Name: name, Query: sql})
	}
	return closing, wire.AppendMessages(things, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{})
}

// MayInspectAgain notes that an inspection has failed, and reports whether the next attempt will avoid the cause.
func (l *Lease) MayInspectAgain(e *pgerr.Error) bool {
	statements := l.Backend.Statements()
	wasDroppedByAFunction := statements.HasInspection() && e.Code == pgerr.InvalidStatementName
	statements.NoteInspection(false)
	changes := l.Session.Changes
	lacksPrivilege := e.Code == pgerr.InsufficientPrivilege
	if changes.Asked.TriesResets && (lacksPrivilege || e.Code == pgerr.CantChangeRuntimeParam) {
		changes.NoteRefusedReset()
		return true
	}
	return wasDroppedByAFunction || lacksPrivilege && l.Backend.InspectionAccess().Lower(e.Message)
}

func readAnswer(answers []byte) state.Answer {
	var answer state.Answer
	for m := range wire.Messages(answers) {
		if m.Type != wire.MsgDataRow {
			continue
		}
		if row, ok := wire.Columns(m.Body, 3); ok {
			answer.Row(row[0], row[1], row[2])
		}
	}
	return answer
}

// ReadInspection takes the server's answers to the query about the state of the session.
func (l *Lease) ReadInspection(answers []byte) {
	answer := readAnswer(answers)
	if answer.AllLocks >= manyLocks {
		client.Remember(&l.ManyLocksUntil, l.Backend.Host(), l.Now().Add(manyLocksPause))
	} else if l.Session.Changes.Asked.Locks {
		delete(l.ManyLocksUntil, l.Backend.Host())
	}
	// What the server was not asked for is removed before the next client.
	changes := l.Session.Changes
	if changes.May(sqltext.Hidden) && !changes.Asked.Locks || changes.Asked.HiddenLocks {
		l.Leftovers.Residue |= backend.UnseenLocks
	}
	if changes.Asked.HiddenSettings {
		l.Leftovers.Residue |= backend.UnlistedSettings
	}
	if changes.Asked.Privileges == state.NoCatalogs && answer.TemporarySchema {
		l.Leftovers.Residue |= backend.UnseenObjects
	}
	if changes.May(sqltext.Hidden) && l.mayHaveLoadedFDW(&answer) {
		l.Leftovers.Residue |= backend.RemoteSessions
	}
	if catalog.CallsStick(changes.Functions(), answer.Sources) {
		changes.Add(&sqltext.Report{Does: sqltext.Sticks | sqltext.Lasts}, nil)
	}
	l.learn(&answer)
}

// learn makes the answer the state of both the client's session and the server's.
func (l *Lease) learn(answer *state.Answer) {
	b, session, statements := l.Backend, l.Session, l.Backend.Statements()
	isReported := l.Deps.Names.Reported(b.Params())
	kept := session.Changes.After(session.Kept(), session.Changes.Asked, answer, isReported)
	if session.Changes.May(sqltext.Sticks) {
		l.noteHiddenState(session.Changes.May(sqltext.Lasts))
	}
	if wasFixed := session.Pins&state.Fixed != 0 || session.Changes.May(sqltext.Sticks); wasFixed && kept.Pins&state.Fixed == 0 {
		// DISCARD ALL has ended the pin. What it has left, such as a dblink connection, must not linger in the pool. And the next client
		// would miss what a login trigger had created.
		if l.Leftovers.Residue.Has(backend.Irremovable) || b.Login().Triggered.Pins {
			b.SuspectResidue(backend.Irremovable)
		}
		if hasOtherUser := b.Reports().As(b.Began().Reports, backend.SessionUser) != b.Reports(); hasOtherUser {
			kept.Pins |= state.Fixed
		}
	}

	// A new temporary table may hide one that a prepared statement refers to. PostgreSQL notices that only for the first temporary
	// object of a connection, which may have been another client's.
	mayHaveAdded := session.Pins&state.Temporary == 0 || session.Changes.May(sqltext.Leaves)
	hasNewTemporary := kept.Pins&state.Temporary != 0 && mayHaveAdded
	if hasNewTemporary || answer.Lacks(statements.Len()) {
		statements.Distrust()
	}
	if answer.TemporarySchema {
		statements.NoteTemporarySchema()
	}
	// A rollback takes away the schema of a session's first temporary table, but not the memory.
	if answer.TemporarySchema || l.RolledBack && session.Changes.Asked.Things {
		l.tempBuffers.isUsed = true
	}
	statements.NoteTransactionsEnded(!l.RolledBack)
	l.RolledBack = false
	l.mayHaveHiddenReset = false
	l.InspectsOnAGuess = false

	b.NoteSettings(kept.Settings, 0)
	session.Changes = nil
	session.Pins = kept.Pins
	session.Settings = kept.Settings.Beside(session.StartupSettings, isReported) // a function may have reset those
	l.FollowReadsOption(session.Settings)
	// With a Fixed pin, the session may have values that are not in kept, and that must not be overwritten.
	l.LacksStartupSettings = session.Settings != kept.Settings && kept.Pins&state.Fixed == 0
}

// LearnFromDiscard takes the place of an inspection that has failed after DISCARD ALL.
func (l *Lease) LearnFromDiscard() {
	l.Backend.SuspectResidue(backend.Irremovable)
	l.learn(&state.Answer{})
}

// Inspection returns the query that NeedsInspection has found due.
func (l *Lease) Inspection() *OwnQuery {
	stake := AfterAnswer
	if l.InspectsOnAGuess {
		stake = NothingAtStake
	}
	sparesUnnamed := l.Session.Names.UnnamedIsOnlyHere()
	q := OwnMessages(stake, l.inspectionMessages(sparesUnnamed))
	q.SparesUnnamed = sparesUnnamed
	return q
}

// PinsQuery is the part of an inspection that finds pins. It is for session mode, where nothing else is inspected.
func PinsQuery() *OwnQuery {
	var messages []byte
	for _, sql := range []string{ownsql.ReadCommitted, ownsql.LimitsInBatch, state.LocksQuery, state.ThingsQuery(state.AllCatalogs)} {
		messages = appendNamed(messages, sql)
	}
	q := OwnMessages(AfterAnswer, wire.AppendSync(messages))
	q.SparesUnnamed = true
	return q
}

// ReadPins takes the answers to PinsQuery.
func ReadPins(answers []byte) state.Pins {
	if FirstError(answers) != nil {
		return state.Unknown
	}
	answer := readAnswer(answers)
	return answer.Pins()
}
