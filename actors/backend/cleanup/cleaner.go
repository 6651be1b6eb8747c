package cleanup

import (
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend/receipt"
	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/ownsql"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Deps are the other parts of the backend that a Cleaner works with.
type Deps struct {
	Connection   Connection
	Cancels      CancelTracker
	Clock        Clock
	Conversation *conversation.Conversation
	Session      *serversession.State
	Receipts     *receipt.Exchanger
}

// Cleaner runs the cleanups of one connection, one after the other. Bind must be called first.
type Cleaner struct {
	deps Deps
	// stepTimer expires when the current step has taken too long. cancelTimer expires when the abandoned request is due for a cancel.
	stepTimer, cancelTimer Timer

	// run is the current cleanup, and run.step is 0 if there is none. runCount counts the cleanups, so that a late CancelVerdict for an
	// earlier cleanup is ignored.
	run      run
	runCount uint64
	// isTerminating is set while Fencepost tries to terminate the server process. Meanwhile the Cleaner postpones its own cancels, because
	// a cancel would let the process begin its next request.
	isTerminating bool
}

// run is the state of one cleanup. The next step, or the second reset query, begins only when the server has answered everything.
type run struct {
	ConnState
	step step
	// resetQuery runs first, and secondResetQuery runs after it. Either may be empty.
	resetQuery, secondResetQuery string
	cancelTimeout                time.Duration
	// closesAfterDrain says that the connection is closed after the draining step, instead of being reused.
	closesAfterDrain bool
	// rowsSince is when the first rows of the current answer arrived.
	rowsSince time.Time
	request   abandonedRequest
}

type step uint8

const (
	draining step = iota + 1
	rollingBack
	resetting
	checking
)

var errNotIdleInTime = errors.New("the server connection did not become idle in time after its client disconnected")

// Bind connects the Cleaner to its backend. It is called again when an idle connection has moved to another event loop.
func (c *Cleaner) Bind(deps Deps) {
	c.deps = deps
	c.stepTimer = deps.Clock.NewTimer(c.onStepTimeout)
	c.cancelTimer = deps.Clock.NewTimer(c.onCancelTimer)
}

// Start begins a cleanup. It may end before Start returns.
func (c *Cleaner) Start(options Options, conn ConnState) {
	c.runCount++
	c.run = run{ConnState: conn, step: draining, cancelTimeout: options.CancelTimeout, closesAfterDrain: options.CloseAfterDrain}
	c.chooseResetQueries(options)

	mayFinish := options.LetStatementFinish && !conn.ClientHasCancelled
	mustFinish := conn.Unanswered.CommitsInSteps && !conn.ClientHasCancelled
	c.run.request.mustCancel = options.ForceCancel || conn.CancelsOnDisconnect && !mayFinish && !mustFinish
	switch {
	case c.deps.Conversation.PendingCount() == 0:
		c.stepTimer.Set(InternalQueryTimeout)
	case conn.NeedsNoCancel:
		c.stepTimer.Set(options.CancelTimeout)
	case c.run.request.mustCancel:
		c.beginCancels()
	case mustFinish:
		c.cancelTimer.Set(leavePoolAfter)
	}
	c.abortOpenCopyOrBatch()
	c.takeNextStep()
}

func (c *Cleaner) chooseResetQueries(options Options) {
	session := c.deps.Session
	// The pool's reset query may reset only some settings, which would leave UnreportedSettings wrong. A full reset is therefore required.
	if options.ResetAlways && session.UnreportedSettings() != (state.Settings{}) {
		session.RequireReset()
	}
	leftovers := session.CleanupSQL(c.run.HasSQLPreparedStatements)
	switch {
	case options.ResetQuery == "":
		c.run.resetQuery = leftovers
	case options.ResetAlways && leftovers != "":
		c.run.resetQuery = leftovers
		c.run.secondResetQuery = options.ResetQuery
	default:
		c.run.resetQuery = options.ResetQuery
	}
}

// Stop ends a cleanup, if there is one, because the connection is closed.
func (c *Cleaner) Stop() {
	c.stepTimer.Stop()
	c.cancelTimer.Stop()
	c.run.step = 0
}

// IsResetting reports whether a cleanup waits for its ROLLBACK, its reset query or its check. The last client's requests have all ended by then.
func (c *Cleaner) IsResetting() bool { return c.run.step > draining }

// abortOpenCopyOrBatch ends any exchange in which the server waits for the client: a COPY with CopyFail, and an extended-protocol batch
// with a Sync. A batch that has not failed is made to fail first. Otherwise the Sync would commit work that the client never confirmed,
// whereas PostgreSQL rolls such work back when a connection ends.
func (c *Cleaner) abortOpenCopyOrBatch() {
	// Nothing may overtake the message that the receipt exchange holds back. This function is called again when the exchange ends.
	if c.deps.Receipts.IsUnderWay() {
		return
	}
	server := c.deps.Conversation
	var out []byte
	hasFailed := server.SkipsUntilSync()
	if server.CopyingIn() {
		hasFailed = true
		out = wire.AppendCopyFail(out, "the client has disconnected")
		server.NoteSent(wire.MsgCopyFail)
	}
	if server.NeedsSync() {
		if !hasFailed {
			out = append(out, failingParse...)
			server.NoteSent(wire.MsgParse)
		}
		out = wire.AppendSync(out)
		server.NoteSent(wire.MsgSync)
	}
	if len(out) > 0 {
		c.deps.Connection.Write(out)
	}
}

// failingParse is a Parse that no server can parse.
var failingParse = wire.AppendMessages(nil, &pgproto3.Parse{Query: "-- the client has disconnected\nFENCEPOST ROLLBACK"})

// AnswerSummary summarizes a group of server answers that the Conversation has already recorded.
type AnswerSummary struct{ HasError, HasRows, HasReadyForQuery bool }

// OnAnswers continues the cleanup after the server has sent answers.
func (c *Cleaner) OnAnswers(answers AnswerSummary) {
	r := &c.run
	if answers.HasError && r.step != draining {
		c.deps.Connection.CloseUncleanable(errors.New("the reset query failed"))
		return
	}
	if answers.HasRows && r.step == checking {
		c.deps.Connection.Close(errors.New("its last client may have left a dblink connection or a replication slot"), true)
		return
	}
	switch now := c.deps.Clock.Now(); {
	case answers.HasReadyForQuery:
		r.rowsSince = time.Time{}
	case !answers.HasRows:
	case r.rowsSince.IsZero():
		r.rowsSince = now
	case r.request.isLeftRunning() && now.Sub(r.rowsSince) > r.cancelTimeout:
		// A statement is left running so that it can finish its work, but nobody reads these rows. PostgreSQL, too, fails a statement as
		// soon as it cannot send.
		c.deps.Connection.CloseUncleanable(errNotIdleInTime)
		return
	}
	if r.step == draining {
		c.abortOpenCopyOrBatch() // After the client left, a COPY may have begun, or an error may have made the server skip to the next Sync.
	}
	c.takeNextStep()
}

func (c *Cleaner) takeNextStep() {
	r, server, connection := &c.run, c.deps.Conversation, c.deps.Connection
	if server.CannotMatchAnswers() {
		connection.Close(errors.New("the server's outstanding answers are unknown"), false)
		return
	}
	if !server.IsBetweenRequests() {
		return
	}
	c.cancelTimer.Stop()
	if !c.stepTimer.Armed() {
		c.stepTimer.Set(r.cancelTimeout)
	}
	switch {
	case !server.AtMessageBoundary(), server.AwaitsTrailer():
		// The rest of a message, or the answer to the guard, is still to come.
	case r.closesAfterDrain:
		connection.Close(errors.New("the request of its disconnected client has ended"), true)
	case c.deps.Cancels.HasUnconfirmedCancel():
		connection.Close(errors.New("a cancel may still arrive for it"), false)
	case c.deps.Cancels.InFlight() > 0:
		// A cancel in flight must hit neither the next client nor the statements below. OnCancelEnded resumes the cleanup.
	case server.MaySendExtraReadyForQuery():
		c.sendStepQuery("") // The answer to this empty query shows that no further ReadyForQuery will come for the Syncs of a failed COPY.
	case server.TxStatus() != wire.TxIdle && r.step == draining:
		r.step = rollingBack
		c.sendStepQuery("ROLLBACK")
	case server.TxStatus() != wire.TxIdle:
		connection.Close(errors.New("the transaction could not be ended"), false)
	case !c.deps.Session.IsUsableAfterReset(r.resetQuery):
		connection.Close(errors.New("a reset would remove the session state from login triggers or connect_query"), true)
	case r.resetQuery != "" && r.step < resetting:
		r.step = resetting
		c.sendStepQuery(r.resetQuery)
		// DISCARD ALL returns no row that could be taken for one of the check's, so both can share a round trip.
		if r.needsCheck() && serversession.IsDiscardAll(r.resetQuery) {
			c.sendCheck()
		}
	case r.secondResetQuery != "":
		c.sendStepQuery(r.secondResetQuery)
		r.secondResetQuery = ""
	case r.needsCheck():
		c.sendCheck()
	default:
		c.stepTimer.Stop()
		c.deps.Session.NoteCleanedUp(r.resetQuery)
		c.run = run{}
		connection.OnCleaned()
	}
}

func (r *run) needsCheck() bool { return r.step < checking && len(r.HiddenStateCheck) > 0 }

// sendCheck asks the server for state that no reset removes. The same query replaces a seed that the last client may have set, which spares
// the next client a round trip.
func (c *Cleaner) sendCheck() {
	c.run.step = checking
	sql := ownsql.Prologue + strings.Join(c.run.HiddenStateCheck, ";")
	if c.deps.Session.TakeLastClientLeftovers(serversession.RandomSeed) {
		sql += ";" + state.ReseedRandomSQL
	}
	c.sendStepQuery(sql)
}

// sendStepQuery sends the query of a step, after any queries that must precede it, and restarts the step's timer.
func (c *Cleaner) sendStepQuery(sql string) {
	var queries []string
	if !c.run.IsBehindPooler {
		queries = c.deps.Session.QueriesBeforeReset(sql)
	}
	c.stepTimer.Set(InternalQueryTimeout)
	for _, query := range append(queries, sql) {
		c.deps.Conversation.NoteSent(wire.MsgQuery)
		c.deps.Connection.Write(wire.AppendQuery(nil, query))
	}
}

// onStepTimeout closes the connection. If a cancel is in flight, it extends the step instead, because the cancel has its own timeout.
func (c *Cleaner) onStepTimeout() {
	if c.deps.Cancels.InFlight() > 0 {
		c.stepTimer.Set(c.run.cancelTimeout)
		return
	}
	c.deps.Connection.CloseUncleanable(errNotIdleInTime)
}
