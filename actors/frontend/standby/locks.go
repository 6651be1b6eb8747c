package standby

import (
	"cmp"
	"slices"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// An advisory lock on a standby blocks nobody on the primary, so no request may succeed with one. Reports and lagging transactions run
// any code there. If the catalog shows a lock in that code, the transaction moves or the statement is refused. If the catalog cannot
// tell, the standby is queried before the client gets its ReadyForQuery (docs/dev/decisions/0060-detours.md).
//
// The values of sequences are up to 32 ahead on a standby, so a transaction moves for them too. But the catalog knows only names, which a
// table or a column may share. So nothing is refused on its word. Whatever reads a sequence locks it until the transaction ends, and
// the same query finds that. If that query cannot run, the client gets a warning.

// codeOnStandbys returns the catalog that best shows what a standby would run.
func codeOnStandbys(c *client.Client) *catalog.Catalog {
	primary, standby := c.Route.Catalog, c.Route.Catalog.Standby()
	return cmp.Or(standby.Known(c.Now()), primary.Known(c.Now()), standby.Last(), primary.Last(), catalog.None)
}

// whyCodeNeedsPrimary says why a request of a READ ONLY transaction should not run on a standby, because of its locks, sequences or custom
// settings. Read.WhyCustomDefaultsDiffer then has the last word on those settings.
func (pl *Planner) whyCodeNeedsPrimary(r *request.Request) reads.Reason {
	c := pl.Client
	pl.Plan.usedDefaults = pl.Plan.usedDefaults[:0]
	does := r.Reach(codeOnStandbys(c)).Does
	if does.CallsAdvisoryLock() {
		return reads.ByText(catalog.Locks)
	}
	for i := range r.Statements {
		text := c.Reader.StatementText(&r.Statements[i])
		if pl.Recent.mayUseSequence(c, text) && !lagsWithoutPrimary(c) {
			return reads.ByText(catalog.Sequence)
		}
		if why := pl.noteCustomSettingsOf(text); why != 0 {
			return why
		}
	}
	if does&catalog.Opaque == 0 {
		return 0
	}
	for i := range r.Statements {
		if courseOf(c.Reader, &r.Statements[i]).Ends { // The transaction's locks would be gone before the check.
			return reads.ByText(catalog.Unknown)
		}
	}
	return 0
}

// mayUseSequence reports whether the catalog shows the name of a sequence in a text, or in its views and functions.
func (r *Recent) mayUseSequence(c *client.Client, text []byte) bool {
	code := c.Route.Catalog.ForReads(c.Now())
	if code == nil {
		code = codeOnStandbys(c)
	}
	return r.chooser.MayUseSequence(code, text)
}

// lockCheck is a lease's state for the query of its advisory locks.
type lockCheck struct {
	// transactionMayLock stays set after the statement that has set it, because a cursor or portal can run that code later.
	transactionMayLock, requestMayLock bool
	// requestMayUseSequence is set until the request was checked, or the client was warned.
	requestMayUseSequence bool
	// requestReadsOtherDefault is set until the client was warned of a custom setting.
	requestReadsOtherDefault bool
	// holdsReady is set while the client's ReadyForQuery waits for the query.
	holdsReady bool
	// isDenied is set once the role has lacked a privilege for the query. The transaction then goes on without it.
	isDenied bool
}

// runsAnyCode reports whether the present request was admitted without a verdict on its reads.
func (s *Read) runsAnyCode() bool {
	sent := &s.transaction.sent
	return !s.IsJudged() || sent.hasOneSnapshot() && sent.hasSnapshot
}

// noteLocksOf notes a message that runs a statement with this text. It reports whether its code is known to take an advisory lock.
func (s *Read) noteLocksOf(m request.Message, text []byte, facts sqltext.Facts) (takesLock bool) {
	if !s.runsAnyCode() {
		return false
	}
	code := codeOnStandbys(s.Client)
	var does catalog.Effects
	switch {
	case m.Type == wire.MsgFunctionCall:
		function, _ := m.Function()
		does = code.Function(function).Does
	case len(text) == 0, len(text) > sqltext.MaxRead, facts.May(sqltext.TooLong):
		does = catalog.Opaque
	case !sqltext.MayRunQuery(text): // The check would take the transaction's snapshot too early.
		return false
	default:
		does = request.ReachOf(code, text).Does
		if s.recent.mayUseSequence(s.Client, text) {
			s.lockCheck.transactionMayLock = true
			s.lockCheck.requestMayUseSequence = true
		}
		if s.readsOtherDefault(text) {
			s.lockCheck.transactionMayLock = true // The warning goes out with the check.
			s.lockCheck.requestReadsOtherDefault = true
		}
		if s.mayUseUnknownObject(text) {
			does |= catalog.Opaque
		}
	}
	if does.MayWrite() { // That includes VOLATILE functions, which may have been replaced since the catalog was read.
		s.lockCheck.transactionMayLock = true
		s.lockCheck.requestMayLock = true
	}
	return does.CallsAdvisoryLock()
}

func (s *Read) mayUseUnknownObject(text []byte) bool {
	current := s.CatalogWatch().ForReads(s.Now())
	return current == nil || s.recent.chooser.Choose(current, text) == catalog.Unknown
}

// holdReadyForLockCheck returns the answers without their ReadyForQuery, if the request may have taken a lock.
func (s *Read) holdReadyForLockCheck(answers conversation.Answers) conversation.Answers {
	check := &s.lockCheck
	for i := range answers {
		if answers[i].Type != wire.MsgReadyForQuery {
			continue
		}
		status := s.Server.Status()
		mayHoldLock := status == wire.TxOpen || status == wire.TxIdle && check.requestMayLock
		check.holdsReady = mayHoldLock && !check.isDenied
		check.requestMayLock = false
		if check.holdsReady {
			return append(answers[:i], answers[i+1:]...)
		}
		if warning := s.takeWarning(); warning != nil {
			return slices.Insert(answers, i, conversation.Whole(warning))
		}
	}
	return answers
}

// takeWarning is called at the end of a request. It returns nil unless the request may have read a sequence unchecked, or a default
// that is not the primary's.
func (s *Read) takeWarning() (warning []byte) {
	check := &s.lockCheck
	switch {
	case check.requestMayUseSequence && (check.isDenied || !s.InTransaction()):
		warning = wire.AppendWarning(nil, pgerr.SequenceOfStandby())
	case check.requestReadsOtherDefault:
		warning = wire.AppendWarning(nil, pgerr.DefaultOfStandby())
	}
	check.requestMayUseSequence = false
	check.requestReadsOtherDefault = false
	return warning
}

// failIfLocked releases the session's advisory locks and fails with pgerr.InvalidTextRepresentation, if it has such a lock or one on
// a sequence. That error aborts the transaction, and its text explains it in the server's log.
const failIfLocked = `SELECT pg_catalog.concat(pg_catalog.pg_advisory_unlock_all(), 'fencepost refuses advisory locks and sequences on a standby')::pg_catalog.int4` +
	` FROM pg_catalog.pg_lock_status() AS l` +
	` WHERE CASE WHEN l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()` +
	` THEN l.locktype OPERATOR(pg_catalog.=) 'advisory' OR ` + isSequenceLock + ` END`

// isSequenceLock reads no system table, on which SELECT is more often revoked than EXECUTE on a function. 1259 is the OID of pg_class.
const isSequenceLock = `(pg_catalog.pg_identify_object(1259, l.relation, 0)).type OPERATOR(pg_catalog.=) 'sequence'`

// lockCheckName names the statement and the portal of the check, because the client may still need its unnamed ones.
const lockCheckName = state.OwnPrefix + "standby locks"

const lockSavepoint = `SAVEPOINT "` + lockCheckName + `"`

var (
	plainLockCheck       = lockCheckBatch(failIfLocked)
	lockCheckInSavepoint = lockCheckBatch(lockSavepoint, failIfLocked, "RELEASE "+lockSavepoint)
	undoLockCheck        = lockCheckBatch("ROLLBACK TO "+lockSavepoint, "RELEASE "+lockSavepoint)
)

func lockCheckBatch(statements ...string) []byte {
	out := wire.AppendCloseBoth(nil, lockCheckName) // An error may have left them.
	for _, sql := range statements {
		out = wire.AppendRunOnce(out, lockCheckName, sql)
	}
	return wire.AppendSync(out)
}

// AtRest implements Feature.
func (s *Read) AtRest() *relay.OwnQuery {
	if !s.lockCheck.holdsReady {
		return nil
	}
	messages := plainLockCheck
	switch {
	case s.lockCheck.isDenied:
		messages = undoLockCheck
	case s.InTransaction():
		messages = lockCheckInSavepoint
	}
	q := relay.OwnMessages(relay.AfterAnswer, messages)
	q.SparesUnnamed = true
	q.Then = s.finishLockCheck
	return q
}

// finishLockCheck ends the client's request. Drivers expect an error at this point, because a failed commit has one there too.
func (s *Read) finishLockCheck(answers []byte) *pgerr.Error {
	e := relay.FirstError(answers)
	isFirstDenial := e != nil && e.Code == pgerr.InsufficientPrivilege && !s.lockCheck.isDenied
	if isFirstDenial && s.InTransaction() {
		s.lockCheck.isDenied = true // AtRest is called again, and undoes the error.
		return nil
	}
	s.lockCheck.holdsReady = false
	if e != nil && s.isForClient(e) {
		if e.Code == pgerr.InvalidTextRepresentation {
			e = pgerr.NotOnStandby()
		}
		s.NoteError(e)
		s.Conn.Write(wire.AppendError(nil, e))
	}
	s.Conn.Write(wire.AppendReadyForQuery(s.takeWarning(), s.Server.Status()))
	return nil
}

// isForClient reports whether an error of the check fails the client's request. After the end of the transaction, the check can fail
// for the session's settings, such as a default of SERIALIZABLE. The inspection then looks for the session's locks.
func (s *Read) isForClient(e *pgerr.Error) bool {
	return s.InTransaction() || e.Code == pgerr.InvalidTextRepresentation
}
