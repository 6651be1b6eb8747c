package relay

import (
	"fencepost/actors/backend/codeguard"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A statement is looked up in the catalog before it is sent, but DDL on a direct connection can give it new code until the moment it runs.
// So the connection's guard (package codeguard) follows the transaction. If it shows that the catalog may have lacked some code, the
// transaction is treated like one without a catalog.
//
// The guard must not run inside a transaction block, where it would take the client's snapshot, nor inside a COPY. It travels behind the
// client's messages if these certainly leave neither open. Otherwise it takes a round trip of its own after the transaction.

// guardedTransaction tracks the guard from the first statement that may run code until ApplyGuardVerdict.
type guardedTransaction struct {
	hasRunCode bool
	// followsAll is set while a run of the guard has been sent behind all of the client's messages.
	followsAll bool
	// trusted is the first catalog that a lookup has trusted, or nil.
	trusted catalog.InstanceID
}

// requestEnding tracks the state in which the client's unanswered messages will leave the server.
type requestEnding struct {
	// mayLeaveBlockOpen is false only if the transaction block, if there is one, will have ended or failed.
	mayLeaveBlockOpen bool
	// portalEndsBlock is set while the unnamed portal is a COMMIT or ROLLBACK that has not been executed.
	portalEndsBlock bool
	// mayTakeNextMessages is set if the server may read further messages as the data of a COPY, or may skip them after an error.
	mayTakeNextMessages bool
}

func (l *Lease) usesGuard() bool {
	return l.Route.SessionIsolation == shared.IsolateAuto && l.Backend.Guard.Works()
}

func (g *guardedTransaction) noteTrustedCatalog(c *catalog.Catalog) {
	if g.trusted == nil {
		g.trusted = c.InstanceID()
	}
}

// noteStatementForGuard is called for the statement of each Query, Bind and FunctionCall that is being sent.
func (r *ChunkForwarder) noteStatementForGuard(facts sqltext.Facts) {
	r.guard.hasRunCode = r.guard.hasRunCode || !runsNoCode(facts)
	if facts.Session != nil && !facts.Has(sqltext.MayChangeCatalog) { // DDL mostly names functions without calling them.
		for _, name := range facts.Session.UserFunctions {
			r.calledFunctions = sqltext.AppendUniqueNameUpToLimit(r.calledFunctions, name)
		}
	}
	e := &r.ending
	e.portalEndsBlock = false
	e.mayTakeNextMessages = e.mayTakeNextMessages || facts.Has(sqltext.HasCopy)
	endsBlock := facts.Kind == sqltext.KindCommit || facts.Kind == sqltext.KindRollback || facts.Has(sqltext.FinishesByEndingTxn)
	switch {
	case endsBlock && r.message.Type == wire.MsgQuery:
		e.mayLeaveBlockOpen = false
	case endsBlock:
		bind, hasNames := r.message.AsBind()
		e.portalEndsBlock = hasNames && len(bind.Portal) == 0
	case facts.Kind == sqltext.KindBegin, facts.Kind == sqltext.KindBeginAndMore, facts.Kind == sqltext.KindUnknown:
		e.mayLeaveBlockOpen = true
	}
}

// noteMessage is called for each message, before the conversation records it. needsSync says that a batch is open.
func (e *requestEnding) noteMessage(m *request.Message, needsSync bool) {
	switch m.Type {
	case wire.MsgQuery, wire.MsgFunctionCall:
		e.mayTakeNextMessages = e.mayTakeNextMessages || needsSync
	case wire.MsgExecute:
		if e.portalEndsBlock && m.IsComplete() && len(m.ExecutePortalName()) == 0 {
			e.mayLeaveBlockOpen = false
		}
		e.portalEndsBlock = false
	}
}

// mayGuardFollow reports whether the guard is to be sent behind the present chunk.
func (r *ChunkForwarder) mayGuardFollow() bool {
	if !r.guard.hasRunCode || r.ending.mayLeaveBlockOpen || r.ending.mayTakeNextMessages {
		return false
	}
	endsWithRequest := !r.IsStopped && r.scanner.AtBoundary() && r.Server.EndsWithRequest()
	// A receipt exchange has yet to send a part of the request.
	return endsWithRequest && r.usesGuard() && !r.Backend.Receipts.IsUnderWay()
}

func (l *Lease) appendGuard(out []byte) []byte {
	l.guard.followsAll = true
	_, hasOwnLevel := l.Session.Settings.Value("default_transaction_isolation")
	return l.Backend.AppendGuard(out, codeguard.Options{
		HasDomains:        l.CatalogWatch().LatestCatalog().HasDomains(),
		MayBeSerializable: hasOwnLevel || l.Backend.Login().Serializable,
	})
}

// reliesOnGuard reports whether the transaction has run statements whose side effects were taken from the catalog, although DDL may bypass
// Fencepost.
func (l *Lease) reliesOnGuard() bool {
	return l.guard.hasRunCode && l.guard.trusted != nil && l.Route.SessionIsolation == shared.IsolateAuto
}

// mayHaveRunNewCode reports whether the guard's answers so far show that the trusted catalog may lack code that the connection has run.
func (l *Lease) mayHaveRunNewCode() bool {
	need := l.Backend.CatalogNeed()
	return need.Since != 0 && l.CatalogWatch().CatalogFor(need).InstanceID() != l.guard.trusted
}

func (l *Lease) lacksGuardVerdict() bool {
	guard := &l.Backend.Guard
	isOpen := !l.guard.followsAll || !guard.IsDecided()
	return isOpen && l.reliesOnGuard() && guard.Works()
}

// SendGuardIfDue is called when a transaction is over. It sends the guard if its verdict is still missing, and reports whether the session
// must wait for a run of the guard.
func (l *Lease) SendGuardIfDue() (mustWait bool) {
	if !l.Server.AwaitsTrailer() && l.lacksGuardVerdict() {
		out := l.appendGuard(l.Scratch[:0])
		l.Backend.Write(out)
		l.RecycleScratch(out)
	}
	return l.Server.AwaitsTrailer()
}

// ApplyGuardVerdict is called after SendGuardIfDue has returned false. If the transaction may have run code that the catalog lacked, it
// makes an inspection due.
func (l *Lease) ApplyGuardVerdict() {
	if l.reliesOnGuard() {
		if l.mayHaveRunNewCode() {
			l.noteUnverifiedStatement(&sqltext.SessionReport{UserFunctions: l.calledFunctions})
		}
		if !l.Backend.Guard.Works() {
			l.Leftovers.Leftovers |= l.Backend.Session.LeftoversOfUnknownCode()
		}
	}
	l.guard = guardedTransaction{}
	l.calledFunctions = l.calledFunctions[:0]
}

// AbandonGuard is called before the connection is given back. If the guard's verdict has not been applied, it marks the connection for a
// reset, and returns true.
func (l *Lease) AbandonGuard() (needsCleanup bool) {
	if !l.guard.hasRunCode || l.Route.SessionIsolation != shared.IsolateAuto {
		return l.Server.AwaitsTrailer()
	}
	l.tempBuffers.isUsed = true
	l.Leftovers.NeedsReset = true
	l.Leftovers.Leftovers |= serversession.ConstantFoldedPlans | serversession.RandomSeed
	l.Backend.Statements().MayHaveSQLNames()
	l.leaveHiddenStateToCleanup()
	return true
}
