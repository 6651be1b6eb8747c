package standby

import (
	"cmp"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With reads = "fresh", each request of a READ ONLY transaction is checked before a standby gets it. The standby may run only statements
// that it answers as the primary would, and that leave no state that could not be rebuilt on the primary. So the transaction can move to
// the primary between any two requests (docs/dev/decisions/0060-detours.md). The exception is a REPEATABLE READ transaction that has asked
// for a standby, which stays there once it has its snapshot. admitnexttxnrequest.go proves each request fresh, and the session moves the
// transaction.

// maxSetupBytes bounds the BEGIN and the changes of settings that are kept for opening a transaction again on the primary
// (readOnlyTransaction.setupRequests). It is large enough for a setting that holds the claims of a large JSON Web Token.
const maxSetupBytes = 32 << 10

// readOnlyTransaction tracks a READ ONLY transaction that a standby serves, or is about to serve.
type readOnlyTransaction struct {
	// checksEachRequest is false for reads = "lagging". It also becomes false once a REPEATABLE READ transaction with asksForStandby has
	// taken its snapshot.
	checksEachRequest bool
	asksForStandby    bool
	// setupRequests has the requests that open the transaction again: its BEGIN, and the statements that have changed its settings.
	setupRequests []byte
	// assignedSettings has the names of the settings that the transaction has changed, separated by zero bytes.
	assignedSettings []byte
	// answered is the state that the client knows of, and sent is the state after the last request that the standby was sent.
	answered, sent transactionState
}

// transactionState is the state of a readOnlyTransaction after one of its requests.
type transactionState struct {
	// setupLen and assignedLen are the lengths of readOnlyTransaction.setupRequests and readOnlyTransaction.assignedSettings in this state.
	setupLen, assignedLen int
	isolation             sqltext.Isolation
	hasSettings           bool
	hasSnapshot           bool
	// needsBarrier says that the request's result depends on what has been committed. isUncountedRead says that the request runs a read
	// which SHOW READS has yet to count.
	needsBarrier, isUncountedRead bool
}

func (s *transactionState) isRepeatableRead() bool { return s.isolation >= sqltext.RepeatableRead }

var readOnlyBegins = [...]string{
	sqltext.DefaultIsolation: "BEGIN READ ONLY",
	sqltext.ReadCommitted:    "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY",
	sqltext.RepeatableRead:   "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
}

// checkFirstRequest starts tracking a transaction. It returns why the transaction's first request r must stay on the primary, or 0. r was
// read from p.
func (pl *Router) checkFirstRequest(p []byte, r *request.Request, read readClassification) (why reads.ServedByPrimaryReason) {
	t := &pl.Plan.transaction
	*t = readOnlyTransaction{
		checksEachRequest: pl.ReadMode == reads.ModeFresh,
		asksForStandby:    read.asksForStandby,
		setupRequests:     t.setupRequests[:0],
		assignedSettings:  t.assignedSettings[:0],
	}
	if !t.checksEachRequest {
		t.setupRequests = wire.AppendQuery(t.setupRequests, readOnlyBegins[read.isolation])
		t.sent.setupLen = len(t.setupRequests)
		t.sent.isUncountedRead = true
		return pl.whyCodeNeedsPrimary(r)
	}
	if pl.Route.SessionIsolation == shared.IsolateBySQLText && !t.asksForStandby { // The first read would move the transaction anyway.
		return reads.FromCatalogReason(catalog.NoCatalog)
	}
	t.answered.isolation = cmp.Or(read.isolation, pl.Session.DefaultIsolation())
	t.sent, why = pl.checkRequest(t, p, r)
	return why
}

// acceptRepeatableReadDefault notes that a server's transactions are REPEATABLE READ by default. It reports false if the transaction must
// therefore run on the primary. That is so if its requests are checked one by one, it has no isolation level of its own, and its client has
// not asked for a standby.
func (t *readOnlyTransaction) acceptRepeatableReadDefault() bool {
	if !t.checksEachRequest || t.sent.isolation != sqltext.DefaultIsolation {
		return true
	}
	t.sent.isolation = sqltext.RepeatableRead
	return t.asksForStandby
}

// noteAnswer records that bytes of an answer are being sent to the client. It reports whether they are the first bytes of a read's answer.
func (t *readOnlyTransaction) noteAnswer() (isNewRead bool) {
	isNewRead = t.sent.isUncountedRead
	t.sent.isUncountedRead = false
	t.answered = t.sent
	if t.answered.isRepeatableRead() && t.answered.hasSnapshot {
		t.checksEachRequest = false
	}
	return isNewRead
}

// requestChecker checks the statements of one request of a READ ONLY transaction, and computes the transaction's state after them.
type requestChecker struct {
	Router
	transaction *readOnlyTransaction
	state       transactionState
}

// checkRequest returns the state of t after the request r, which was read from p, or why the primary must run that request. The state takes
// effect only when the caller assigns it to t.sent, so a request may be checked several times.
func (pl *Router) checkRequest(t *readOnlyTransaction, p []byte, r *request.Request) (transactionState, reads.ServedByPrimaryReason) {
	checker := requestChecker{Router: *pl, transaction: t, state: t.answered}
	checker.state.needsBarrier = false
	t.setupRequests = t.setupRequests[:t.answered.setupLen]
	t.assignedSettings = t.assignedSettings[:t.answered.assignedLen]
	pl.Plan.usedCustomDefaults = pl.Plan.usedCustomDefaults[:0]
	why := checker.checkStatements(p, r)
	if why == 0 && checker.isFixedOnStandby() {
		why = pl.whyCodeNeedsPrimary(r)
	}
	checker.state.setupLen = len(t.setupRequests)
	checker.state.assignedLen = len(t.assignedSettings)
	return checker.state, why
}

func (j *requestChecker) checkStatements(p []byte, r *request.Request) reads.ServedByPrimaryReason {
	if !r.IsCompleteAndWellFormed() || r.Len > maxStandbyRequestBytes {
		return j.unlessFixedOnStandby(reads.PipelinedRequest)
	}
	for use := range j.Reader.StatementMessages(p) {
		why := j.checkUse(&use)
		if why != 0 {
			return why
		}
	}
	return 0
}

// unlessFixedOnStandby returns why, a reason to run on the primary, unless the transaction is REPEATABLE READ and its client has asked for
// a standby. In that case it returns 0, and the transaction stays on the standby from this request on, under the rules of
// checklaterrequests.go.
func (j *requestChecker) unlessFixedOnStandby(why reads.ServedByPrimaryReason) reads.ServedByPrimaryReason {
	if !j.isFixedOnStandby() {
		return why
	}
	j.state.hasSnapshot = true
	j.state.needsBarrier = true
	j.state.isUncountedRead = true
	return 0
}

// isFixedOnStandby reports whether the transaction has a single snapshot (REPEATABLE READ) and its client has asked for a standby.
func (j *requestChecker) isFixedOnStandby() bool {
	return j.transaction.asksForStandby && j.state.isRepeatableRead()
}

func (j *requestChecker) checkUse(use *request.StatementMessage) reads.ServedByPrimaryReason {
	switch {
	case len(use.SQL) == 0 || len(use.SQL) > sqltext.MaxAnalyzedBytes:
		return j.unlessFixedOnStandby(reads.FromCatalogReason(catalog.Unparsable))
	case use.KeepsPortal && use.Facts.Kind == sqltext.KindBegin: // Even a transaction that is fixed on the standby needs its BEGIN in setupRequests.
		return reads.UnmovableTransactionState
	case use.KeepsPortal, use.LimitsRows && use.Facts.Kind == sqltext.KindSelect:
		return j.unlessFixedOnStandby(reads.UnmovableTransactionState)
	case use.Facts.DeallocatedName() != "": // Fencepost itself keeps the client's prepared statements
		return 0
	case sqltext.IsSingleReadStep(use.SQL, use.Facts):
		return j.checkRead(use, use.SQL)
	}
	var parameter func(int) []byte
	if use.Type == wire.MsgBind {
		bind, _ := use.AsBind()
		parameter = bind.Parameter
	}
	lexer := sqltext.NewLexer(use.SQL)
	for {
		step, found := lexer.NextReadOnlyTxnStep(parameter)
		if !found {
			return 0
		}
		why := j.checkStep(use, step)
		if why != 0 {
			return why
		}
		assigns := step.Kind == sqltext.SetStep || step.Kind == sqltext.SetConfigStep
		if assigns && use.IsQueryOrBind() {
			j.transaction.assignedSettings = step.AppendSettingNames(j.transaction.assignedSettings, parameter)
		}
	}
}

func (j *requestChecker) checkStep(use *request.StatementMessage, step sqltext.ReadOnlyTxnStep) reads.ServedByPrimaryReason {
	switch {
	case step.Kind == sqltext.OtherStep:
		return j.unlessFixedOnStandby(reads.UnmovableTransactionState)
	case step.Kind == sqltext.EndStep:
		return 0
	case step.Kind == sqltext.ReadStep && use.Type == wire.MsgQuery:
		return j.checkRead(use, step.Text)
	case step.Kind == sqltext.ReadStep: // The types of the statement's parameters matter too.
		return j.checkRead(use, use.SQL)
	}
	j.state.hasSnapshot = j.state.hasSnapshot || step.Kind == sqltext.SetConfigStep
	j.state.needsBarrier = true // a role, for example, may have been granted or revoked a moment ago
	if !use.IsQueryOrBind() {
		return 0
	}
	return j.addToSetup(use, step)
}

func (j *requestChecker) addToSetup(use *request.StatementMessage, step sqltext.ReadOnlyTxnStep) reads.ServedByPrimaryReason {
	t := j.transaction
	isSecondBegin := step.Kind == sqltext.BeginStep && len(t.setupRequests) > 0
	size := len(step.Text)
	if use.Type == wire.MsgBind {
		size = len(use.SQL) + use.Len()
	}
	if isSecondBegin || len(t.setupRequests)+size > maxSetupBytes {
		return reads.UnmovableTransactionState
	}
	j.state.isolation = cmp.Or(step.Isolation, j.state.isolation)
	if j.state.isRepeatableRead() && !t.asksForStandby {
		return reads.RepeatableRead
	}
	j.state.hasSettings = j.state.hasSettings || step.Kind != sqltext.BeginStep
	if use.Type == wire.MsgBind {
		t.setupRequests = use.AppendAsRequest(t.setupRequests)
	} else {
		t.setupRequests = wire.AppendQuery(t.setupRequests, string(step.Text))
	}
	return 0
}

func (j *requestChecker) checkRead(use *request.StatementMessage, text []byte) reads.ServedByPrimaryReason {
	j.state.hasSnapshot = true
	j.state.needsBarrier = true
	j.state.isUncountedRead = j.state.isUncountedRead || use.IsQueryOrBind() || j.isFixedOnStandby()
	if j.isFixedOnStandby() {
		return 0
	}
	watch, now := j.Route.CatalogWatch, j.Now()
	if j.Route.SessionIsolation == shared.IsolateBySQLText {
		return reads.FromCatalogReason(catalog.NoCatalog)
	}
	j.Cache.classifier.ExpireRefusals(now.ToTime())
	known := watch.CurrentWithStandbySafety(now)
	verdict := j.Cache.classifier.ClassifyInTransaction(known, text)
	if verdict == catalog.ReadsCustomSetting && use.IsQueryOrBind() {
		if why := j.noteCustomSettings(j.Cache.classifier.CustomSettingsReadBy(known, text), j.transaction.assignedSettings); why != 0 {
			return why
		}
	}
	switch {
	case verdict > catalog.ReadsCustomSetting:
		return reads.FromCatalogReason(verdict)
	case sqltext.MentionsRelativeTime(text), use.Type == wire.MsgBind && sqltext.MentionsRelativeTime(use.Body):
		return reads.FromCatalogReason(catalog.ReadsTransactionTime)
	case watch.IsFetchDue(now): // The primary's catalog is refreshed only during a lease on the primary.
		return reads.CatalogRefreshDue
	}
	return 0
}
