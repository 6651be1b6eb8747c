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

// With reads = "fresh", each request of a READ ONLY transaction is judged before a standby gets it. The standby may run only what it
// answers as the primary would, and what leaves nothing that could not be rebuilt there. So the transaction can move at any time
// (docs/dev/decisions/0060-detours.md). admit.go proves each request fresh, and the session moves the transaction.

// maxSetup bounds readOnlyTransaction.setup. It has room for the claims of a large JSON Web Token.
const maxSetup = 32 << 10

// readOnlyTransaction is what is known of a READ ONLY transaction that a standby serves, or is about to.
type readOnlyTransaction struct {
	// isJudged is false for reads = "lagging", and once a transaction that asksForStandby has taken its one snapshot.
	isJudged       bool
	asksForStandby bool
	// setup has the requests that open the transaction again: its BEGIN, and the statements that have changed its settings.
	setup []byte
	// assigned has the names of those settings.
	assigned []byte
	// answered is the state that the client knows of, and sent is the state after the last request that the standby was sent.
	answered, sent transactionState
}

// transactionState is such a transaction after one of its requests.
type transactionState struct {
	// setupLen is how much of readOnlyTransaction.setup counts, and assignedLen is the same for assigned.
	setupLen, assignedLen int
	isolation             sqltext.Isolation
	hasSettings           bool
	hasSnapshot           bool
	// needsProof says that the request depends on what has been committed. isUncountedRead says that it runs a read which SHOW READS
	// has yet to count.
	needsProof, isUncountedRead bool
}

func (s *transactionState) hasOneSnapshot() bool { return s.isolation >= sqltext.RepeatableRead }

var readOnlyBegins = [...]string{
	sqltext.DefaultIsolation: "BEGIN READ ONLY",
	sqltext.ReadCommitted:    "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY",
	sqltext.RepeatableRead:   "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
}

// judgeFirstRequest begins the record of a transaction, and says why its first request stays on the primary. r was read from p.
func (pl *Planner) judgeFirstRequest(p []byte, r *request.Request, read surveyedRead) (why reads.Reason) {
	t := &pl.Plan.transaction
	*t = readOnlyTransaction{isJudged: pl.Reading == reads.Fresh, asksForStandby: read.asksForStandby, setup: t.setup[:0], assigned: t.assigned[:0]}
	if !t.isJudged {
		t.setup = wire.AppendQuery(t.setup, readOnlyBegins[read.isolation])
		t.sent.setupLen = len(t.setup)
		t.sent.isUncountedRead = true
		return pl.whyCodeNeedsPrimary(r)
	}
	if pl.Route.Isolation == shared.IsolateText && !t.asksForStandby { // its first read would move it
		return reads.ByText(catalog.NoCatalog)
	}
	t.answered.isolation = cmp.Or(read.isolation, pl.Session.DefaultIsolation())
	t.sent, why = pl.judgeRequest(t, p, r)
	return why
}

// acceptsRepeatableDefault notes that a server's transactions are REPEATABLE READ by default. It reports false if the transaction
// must therefore run on the primary.
func (t *readOnlyTransaction) acceptsRepeatableDefault() bool {
	if !t.isJudged || t.sent.isolation != sqltext.DefaultIsolation {
		return true
	}
	t.sent.isolation = sqltext.RepeatableRead
	return t.asksForStandby
}

// noteAnswer notes that bytes of an answer leave for the client. It reports whether they are the first of a read.
func (t *readOnlyTransaction) noteAnswer() (isNewRead bool) {
	isNewRead = t.sent.isUncountedRead
	t.sent.isUncountedRead = false
	t.answered = t.sent
	if t.answered.hasOneSnapshot() && t.answered.hasSnapshot {
		t.isJudged = false
	}
	return isNewRead
}

// requestJudge goes through the statements of one request.
type requestJudge struct {
	Planner
	transaction *readOnlyTransaction
	state       transactionState
}

// judgeRequest returns the state of t after the request r, which was read from p, or says why the primary must run that request.
// Nothing counts until the caller makes the result t.sent, so a request may be judged several times.
func (pl *Planner) judgeRequest(t *readOnlyTransaction, p []byte, r *request.Request) (transactionState, reads.Reason) {
	judge := requestJudge{Planner: *pl, transaction: t, state: t.answered}
	judge.state.needsProof = false
	t.setup = t.setup[:t.answered.setupLen]
	t.assigned = t.assigned[:t.answered.assignedLen]
	pl.Plan.usedDefaults = pl.Plan.usedDefaults[:0]
	why := judge.request(p, r)
	if why == 0 && judge.isReport() {
		why = pl.whyCodeNeedsPrimary(r)
	}
	judge.state.setupLen = len(t.setup)
	judge.state.assignedLen = len(t.assigned)
	return judge.state, why
}

func (j *requestJudge) request(p []byte, r *request.Request) reads.Reason {
	if !r.IsRegular() || r.Len > maxStandbyRequest {
		return j.unlessReport(reads.Pipeline)
	}
	for use := range j.Reader.Uses(p) {
		why := j.use(&use)
		if why != 0 {
			return why
		}
	}
	return 0
}

// unlessReport returns why, except in a transaction with one snapshot whose client has asked for a standby. Such a transaction stays
// there from this request on, under the rules of readonly.go.
func (j *requestJudge) unlessReport(why reads.Reason) reads.Reason {
	if !j.isReport() {
		return why
	}
	j.state.hasSnapshot = true
	j.state.needsProof = true
	j.state.isUncountedRead = true
	return 0
}

func (j *requestJudge) isReport() bool {
	return j.transaction.asksForStandby && j.state.hasOneSnapshot()
}

func (j *requestJudge) use(use *request.Use) reads.Reason {
	switch {
	case len(use.SQL) == 0 || len(use.SQL) > sqltext.MaxRead:
		return j.unlessReport(reads.ByText(catalog.Unreadable))
	case use.KeepsPortal && use.Facts.Kind == sqltext.Begin: // even a report needs its BEGIN in the setup
		return reads.TransactionState
	case use.KeepsPortal, use.LimitsRows && use.Facts.Kind == sqltext.Select:
		return j.unlessReport(reads.TransactionState)
	case use.Facts.Deallocates() != "": // Fencepost itself keeps the client's prepared statements
		return 0
	case sqltext.IsOneReadStep(use.SQL, use.Facts):
		return j.read(use, use.SQL)
	}
	var parameter func(int) []byte
	if use.Type == wire.MsgBind {
		bind, _ := use.Bind()
		parameter = bind.Parameter
	}
	lexer := sqltext.Lex(use.SQL)
	for {
		step, found := lexer.NextStep(parameter)
		if !found {
			return 0
		}
		why := j.step(use, step)
		if why != 0 {
			return why
		}
		assigns := step.Kind == sqltext.SetStep || step.Kind == sqltext.SetConfigStep
		if assigns && use.Runs() {
			j.transaction.assigned = step.AppendAssigned(j.transaction.assigned, parameter)
		}
	}
}

func (j *requestJudge) step(use *request.Use, step sqltext.Step) reads.Reason {
	switch {
	case step.Kind == sqltext.OtherStep:
		return j.unlessReport(reads.TransactionState)
	case step.Kind == sqltext.EndStep:
		return 0
	case step.Kind == sqltext.ReadStep && use.Type == wire.MsgQuery:
		return j.read(use, step.Text)
	case step.Kind == sqltext.ReadStep: // the types of its parameters count too
		return j.read(use, use.SQL)
	}
	j.state.hasSnapshot = j.state.hasSnapshot || step.Kind == sqltext.SetConfigStep
	j.state.needsProof = true // a role, for example, may have been granted or revoked a moment ago
	if !use.Runs() {
		return 0
	}
	return j.addToSetup(use, step)
}

func (j *requestJudge) addToSetup(use *request.Use, step sqltext.Step) reads.Reason {
	t := j.transaction
	isSecondBegin := step.Kind == sqltext.BeginStep && len(t.setup) > 0
	size := len(step.Text)
	if use.Type == wire.MsgBind {
		size = len(use.SQL) + use.Len()
	}
	if isSecondBegin || len(t.setup)+size > maxSetup {
		return reads.TransactionState
	}
	j.state.isolation = cmp.Or(step.Isolation, j.state.isolation)
	if j.state.hasOneSnapshot() && !t.asksForStandby {
		return reads.RepeatableRead
	}
	j.state.hasSettings = j.state.hasSettings || step.Kind != sqltext.BeginStep
	if use.Type == wire.MsgBind {
		t.setup = use.AppendAsRequest(t.setup)
	} else {
		t.setup = wire.AppendQuery(t.setup, string(step.Text))
	}
	return 0
}

func (j *requestJudge) read(use *request.Use, text []byte) reads.Reason {
	j.state.hasSnapshot = true
	j.state.needsProof = true
	j.state.isUncountedRead = j.state.isUncountedRead || use.Runs() || j.isReport()
	if j.isReport() {
		return 0
	}
	watch, now := j.Route.Catalog, j.Now()
	if j.Route.Isolation == shared.IsolateText {
		return reads.ByText(catalog.NoCatalog)
	}
	j.Recent.chooser.Advance(now.Time())
	known := watch.ForReads(now)
	verdict := j.Recent.chooser.ChooseInTransaction(known, text)
	if verdict == catalog.CustomSetting && use.Runs() {
		if why := j.noteCustomSettings(j.Recent.chooser.CustomSettings(known, text), j.transaction.assigned); why != 0 {
			return why
		}
	}
	switch {
	case verdict > catalog.CustomSetting:
		return reads.ByText(verdict)
	case sqltext.MayNameTransactionTime(text), use.Type == wire.MsgBind && sqltext.MayNameTransactionTime(use.Body):
		return reads.ByText(catalog.TransactionTime)
	case watch.Due(now): // only a lease of the primary has its catalog read
		return reads.Looking
	}
	return 0
}
