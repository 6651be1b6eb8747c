package frontend

import (
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// The inspection is a query of Fencepost's own after a transaction that may have changed its session. It asks the server for the values
// of the settings in doubt, and whether the session has temporary objects, advisory locks and the like. The answer becomes the
// client's sessionState. Package state writes the query and reads its rows.

// needsInspection is called when a transaction is over. It reports whether the server must be asked what the transaction has left.
// If the texts alone tell that, it updates the session itself.
func (l *lease) needsInspection() bool {
	session := l.session
	if l.overtakenByDDL() {
		lastKnown := knowledge{Catalog: l.catalogWatch().Last()}
		l.noteEffects(nil, lastKnown.reachOfUnknownCode())
	}
	if l.backend.Reports() != l.explainedReports {
		l.explainReports()
	}
	if session.changes == nil || session.inspectionFailed {
		return false
	}
	query := session.changes.Question(session.kept(), l.rolledBack)
	if query.SQL == "" && !query.Things {
		l.learn(&state.Answer{})
		return false
	}
	return true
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

// inspectionMessages returns the inspection that needsInspection has found due. Its costly part, which looks for objects, is prepared
// once for each connection.
func (l *lease) inspectionMessages() (out []byte) {
	query := l.session.changes.Asked
	if !query.Things {
		return wire.AppendQuery(nil, ownsql.ReadCommitted+";"+query.SQL)
	}
	// The time limits are lifted only after query.SQL, which would otherwise take our values for the client's.
	for _, sql := range [...]string{ownsql.ReadCommitted, query.SQL, ownsql.LimitsInBatch} {
		if sql != "" {
			out = appendMessages(out, &pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Execute{})
		}
	}
	const name = state.ThingsName
	if !l.backend.Statements().HasInspection() {
		out = appendMessages(out, &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}, &pgproto3.Parse{Name: name, Query: state.ThingsQuery})
	}
	return appendMessages(out, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{}, &pgproto3.Sync{})
}

// readInspection takes the server's answers.
func (l *lease) readInspection(answers []byte) {
	session, statements := l.session, l.backend.Statements()
	if e := firstError(answers); e != nil {
		// If a function has dropped our prepared statement, the inspection is simply tried again. After any other error, such as a
		// time limit of the client's own, the client stays on the connection until an inspection succeeds.
		wasDropped := statements.HasInspection() && e.Code == pgerr.InvalidStatementName
		statements.NoteInspection(false)
		session.inspectionFailed = !wasDropped
		if session.inspectionFailed {
			session.pins |= state.Unknown
		}
		return
	}
	if session.changes.Asked.Things {
		statements.NoteInspection(true)
	}
	var answer state.Answer
	for m := range wire.Messages(answers) {
		if m.Type != wire.MsgDataRow {
			continue
		}
		if row, ok := wire.Columns(m.Body, 3); ok {
			answer.Row(row[0], row[1], row[2])
		}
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

	b.NoteSettings(kept.Settings, 0)
	session.changes = nil
	session.pins = kept.Pins
	session.settings = kept.Settings.Beside(session.startupSettings, isReported) // a function may have reset those
}
