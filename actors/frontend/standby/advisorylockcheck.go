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

// An advisory lock on a standby blocks nobody on the primary, so no request may succeed after taking one. Two kinds of transaction may run
// any code on a standby: those with reads = "lagging", and REPEATABLE READ transactions that have asked for a standby. If the catalog shows
// an advisory lock in that code, the transaction moves to the primary or the statement is refused. If the catalog cannot tell, Fencepost
// queries the standby's locks before the client gets its ReadyForQuery (docs/dev/decisions/0060-detours.md).
//
// The values of sequences are up to 32 ahead on a standby, so a transaction that uses a sequence moves too. But the catalog knows only the
// names of sequences, which a table or a column may share. So no statement is refused for a name alone. Reading a sequence locks it until
// the transaction ends, and the same query finds that lock. If the query cannot run, the client gets a warning.

// bestStandbyCatalog returns the catalog by which to judge what a request would do on a standby. It prefers a current catalog to an
// outdated one, and then the standbys' catalog to the primary's.
func bestStandbyCatalog(c *client.Client) *catalog.Catalog {
	primary, standby := c.Route.CatalogWatch, c.Route.CatalogWatch.ForStandbys()
	return cmp.Or(standby.CurrentCatalog(c.Now()), primary.CurrentCatalog(c.Now()), standby.LatestCatalog(), primary.LatestCatalog(), catalog.NotLoaded)
}

// whyCodeNeedsPrimary returns why a request of a READ ONLY transaction should not run on a standby, because of its advisory locks,
// sequences or custom settings. It also returns a reason for a request that both runs code of unknown effect and ends the transaction,
// because the transaction's locks would be gone before they could be checked. The result is 0 if no reason is found.
// RoutedRead.whyCustomDefaultsDiffer makes the final decision about the custom settings.
func (pl *Router) whyCodeNeedsPrimary(r *request.Request) reads.ServedByPrimaryReason {
	c := pl.Client
	pl.Plan.usedCustomDefaults = pl.Plan.usedCustomDefaults[:0]
	does := r.IndirectSideEffects(bestStandbyCatalog(c)).Flags
	if does.CallsAdvisoryLock() {
		return reads.FromCatalogReason(catalog.AcquiresLocks)
	}
	for i := range r.Statements {
		text := c.Reader.StatementText(&r.Statements[i])
		if pl.Cache.mayUseSequence(c, text) && !lagsWithoutPrimary(c) {
			return reads.FromCatalogReason(catalog.UsesSequence)
		}
		if why := pl.noteCustomSettingsInText(text); why != 0 {
			return why
		}
	}
	if does&catalog.RunsOpaqueCode == 0 {
		return 0
	}
	for i := range r.Statements {
		if readOnlyTxnFactsOf(c.Reader, &r.Statements[i]).EndsTxn { // The transaction's locks would be gone before the check.
			return reads.FromCatalogReason(catalog.UsesUnknownObject)
		}
	}
	return 0
}

// mayUseSequence reports whether the catalog shows that a text may use a sequence, by its name or through something such as lastval() or a
// view. It does not look into VOLATILE functions and DO blocks.
func (r *RoutingCache) mayUseSequence(c *client.Client, text []byte) bool {
	code := c.Route.CatalogWatch.CurrentWithStandbySafety(c.Now())
	if code == nil {
		code = bestStandbyCatalog(c)
	}
	return r.classifier.MayUseSequence(code, text)
}

// lockCheck is a lease's state for the query that looks for advisory locks and sequence locks on the standby.
type lockCheck struct {
	// transactionMayLock and requestMayLock say that the transaction and the current request may have taken a lock. transactionMayLock
	// stays set after the statement that has set it, because a cursor or portal can run that statement's code later.
	transactionMayLock, requestMayLock bool
	// requestMayUseSequence is set until the request was checked, or the client was warned.
	requestMayUseSequence bool
	// requestReadsDifferingDefault says that the request reads a custom setting whose default differs from the primary's. It is set until
	// the client was warned.
	requestReadsDifferingDefault bool
	// holdsReadyForQuery is set while the client's ReadyForQuery is withheld until the lock check has run.
	holdsReadyForQuery bool
	// lacksPrivilege is set once the role has lacked a privilege for the lock check. The transaction then continues unchecked.
	lacksPrivilege bool
}

// runsUncheckedCode reports whether the current request was admitted to the standby without its reads being classified as standby-safe.
func (s *RoutedRead) runsUncheckedCode() bool {
	sent := &s.transaction.sent
	return !s.checksEachRequest() || sent.isRepeatableRead() && sent.hasSnapshot
}

// notePossibleLocks records whether the statement that m runs, with this text, needs a lock check or a warning afterwards. It reports
// whether the statement's code is known to take an advisory lock.
func (s *RoutedRead) notePossibleLocks(m request.Message, text []byte, facts sqltext.Facts) (takesLock bool) {
	if !s.runsUncheckedCode() {
		return false
	}
	code := bestStandbyCatalog(s.Client)
	var does catalog.EffectFlags
	switch {
	case m.Type == wire.MsgFunctionCall:
		function, _ := m.FunctionOID()
		does = code.FastPathCallEffects(function).Flags
	case len(text) == 0, len(text) > sqltext.MaxAnalyzedBytes, facts.MayAffectSession(sqltext.TooLong):
		does = catalog.RunsOpaqueCode
	case !sqltext.MayEvaluateExpression(text): // The check would take the transaction's snapshot too early.
		return false
	default:
		does = request.IndirectEffectsOf(code, text).Flags
		if s.cache.mayUseSequence(s.Client, text) {
			s.lockCheck.transactionMayLock = true
			s.lockCheck.requestMayUseSequence = true
		}
		if s.readsDifferingDefault(text) {
			s.lockCheck.transactionMayLock = true // The warning goes out with the check.
			s.lockCheck.requestReadsDifferingDefault = true
		}
		if s.mayUseUnknownObject(text) {
			does |= catalog.RunsOpaqueCode
		}
	}
	if does.MayWrite() { // That includes VOLATILE functions, which may have been replaced since the catalog was read.
		s.lockCheck.transactionMayLock = true
		s.lockCheck.requestMayLock = true
	}
	return does.CallsAdvisoryLock()
}

func (s *RoutedRead) mayUseUnknownObject(text []byte) bool {
	current := s.CatalogWatch().CurrentWithStandbySafety(s.Now())
	return current == nil || s.cache.classifier.Classify(current, text) == catalog.UsesUnknownObject
}

// holdReadyForLockCheck removes the ReadyForQuery from the answers if the session may hold a lock, so that the lock check runs first. If no
// lock can be held, or the role lacks the privilege for the lock check, it inserts any pending warning before the ReadyForQuery instead.
func (s *RoutedRead) holdReadyForLockCheck(answers conversation.Answers) conversation.Answers {
	check := &s.lockCheck
	for i := range answers {
		if answers[i].Type != wire.MsgReadyForQuery {
			continue
		}
		status := s.Server.TxStatus()
		mayHoldLock := status == wire.TxOpen || status == wire.TxIdle && check.requestMayLock
		check.holdsReadyForQuery = mayHoldLock && !check.lacksPrivilege
		check.requestMayLock = false
		if check.holdsReadyForQuery {
			return append(answers[:i], answers[i+1:]...)
		}
		if warning := s.takeWarning(); warning != nil {
			return slices.Insert(answers, i, conversation.NewAnswer(warning))
		}
	}
	return answers
}

// takeWarning returns the warning that is due to the client at the end of a request on a standby, or nil. One is due if the request may
// have read a sequence, and no query for sequence locks can check that. One is also due if the request has read a custom setting whose
// default differs from the primary's.
func (s *RoutedRead) takeWarning() (warning []byte) {
	check := &s.lockCheck
	switch {
	case check.requestMayUseSequence && (check.lacksPrivilege || !s.InTransaction()):
		warning = wire.AppendWarning(nil, pgerr.StandbySequenceWarning())
	case check.requestReadsDifferingDefault:
		warning = wire.AppendWarning(nil, pgerr.StandbyCustomSettingWarning())
	}
	check.requestMayUseSequence = false
	check.requestReadsDifferingDefault = false
	return warning
}

// failIfLockedSQL checks whether the session holds an advisory lock or a lock on a sequence. If so, it releases the session's advisory
// locks and fails with pgerr.InvalidTextRepresentation. That error aborts the transaction, and its text explains the failure in the
// server's log.
const failIfLockedSQL = `SELECT pg_catalog.concat(pg_catalog.pg_advisory_unlock_all(), 'fencepost refuses advisory locks and sequences on a standby')::pg_catalog.int4` +
	` FROM pg_catalog.pg_lock_status() AS l` +
	` WHERE CASE WHEN l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()` +
	` THEN l.locktype OPERATOR(pg_catalog.=) 'advisory' OR ` + isSequenceLockSQL + ` END`

// isSequenceLockSQL tests whether the lock l is on a sequence. It reads no system table, because SELECT on a system table is revoked more
// often than EXECUTE on a function. 1259 is the OID of pg_class.
const isSequenceLockSQL = `(pg_catalog.pg_identify_object(1259, l.relation, 0)).type OPERATOR(pg_catalog.=) 'sequence'`

// lockCheckName names the statement and the portal of the check, because the client may still need its unnamed ones.
const lockCheckName = state.InternalStatementPrefix + "standby locks"

const lockSavepoint = `SAVEPOINT "` + lockCheckName + `"`

var (
	plainLockCheck       = lockCheckBatch(failIfLockedSQL)
	lockCheckInSavepoint = lockCheckBatch(lockSavepoint, failIfLockedSQL, "RELEASE "+lockSavepoint)
	undoLockCheck        = lockCheckBatch("ROLLBACK TO "+lockSavepoint, "RELEASE "+lockSavepoint)
)

func lockCheckBatch(statements ...string) []byte {
	out := wire.AppendClosePortalAndStatement(nil, lockCheckName) // An earlier error may have left the statement and the portal.
	for _, sql := range statements {
		out = wire.AppendExecuteAndClose(out, lockCheckName, sql)
	}
	return wire.AppendSync(out)
}

// QueryWhenAllAnswered implements relay.Feature. While the client's ReadyForQuery is withheld, it returns the lock check, which is the
// query that looks for advisory locks and sequence locks on the standby. Otherwise it returns nil.
func (s *RoutedRead) QueryWhenAllAnswered() *relay.InternalQuery {
	if !s.lockCheck.holdsReadyForQuery {
		return nil
	}
	messages := plainLockCheck
	switch {
	case s.lockCheck.lacksPrivilege:
		messages = undoLockCheck
	case s.InTransaction():
		messages = lockCheckInSavepoint
	}
	q := relay.NewInternalBatch(relay.AfterAnswerStateful, messages)
	q.KeepsUnnamedStatement = true
	q.OnResult = s.finishLockCheck
	return q
}

// finishLockCheck ends the client's request with the withheld ReadyForQuery, preceded by an error if the check has failed the request.
// Drivers expect an error at this point, because a failed commit sends one there too.
func (s *RoutedRead) finishLockCheck(answers []byte) *pgerr.Error {
	e := relay.FirstError(answers)
	isFirstDenial := e != nil && e.Code == pgerr.InsufficientPrivilege && !s.lockCheck.lacksPrivilege
	if isFirstDenial && s.InTransaction() {
		s.lockCheck.lacksPrivilege = true // QueryWhenAllAnswered is called again, and rolls back to the savepoint.
		return nil
	}
	s.lockCheck.holdsReadyForQuery = false
	if e != nil && s.lockCheckErrorFailsRequest(e) {
		if e.Code == pgerr.InvalidTextRepresentation {
			e = pgerr.UnsupportedOnStandby()
		}
		s.NoteError(e)
		s.Conn.Write(wire.AppendError(nil, e))
	}
	s.Conn.Write(wire.AppendReadyForQuery(s.takeWarning(), s.Server.TxStatus()))
	return nil
}

// lockCheckErrorFailsRequest reports whether an error of the query that looks for locks on the standby fails the client's request. It does
// inside a transaction, or if the query has found a lock. After the end of the transaction, the query can fail merely because of the
// session's settings, such as a default of SERIALIZABLE. The inspection of the session then looks for its locks instead.
func (s *RoutedRead) lockCheckErrorFailsRequest(e *pgerr.Error) bool {
	return s.InTransaction() || e.Code == pgerr.InvalidTextRepresentation
}
