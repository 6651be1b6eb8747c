package receipts

import (
	"bytes"
	"slices"

	"fencepost/actors/frontend/recovery"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file gathers what a recovery.Recovery needs to find out the outcome of a commit whose connection was lost.

// InDoubtCommit describes a commit whose connection was lost, while its outcome is being resolved.
type InDoubtCommit struct {
	commitoutcome.InDoubtTransaction
	// Result is NotCommitted from the start if IsPresumedRolledBack is true. Otherwise it is Unknown until a server has shown the outcome.
	Result commitoutcome.Result
	// Answer is what the client gets if the transaction has committed. It answers Request, which is at the start of the client's stash.
	Answer  []byte
	Request []byte
	// ParsesAndCloses are the client's Parse and Close messages that Answer confirms.
	ParsesAndCloses []request.Message
	// MayRunAgain is true if the request may be sent again once it is known not to have committed. The request must be outside a
	// transaction block and whole in the stash, and the client must have received none of its answer.
	MayRunAgain bool
	// endsSession is true if the session cannot go on, whatever the outcome. CommitEndsSession is true if it cannot go on in case the
	// transaction has committed.
	endsSession, CommitEndsSession bool

	// lastSQLState is the SQLSTATE with which the server has ended the connection, if one has arrived.
	lastSQLState string
	isAutocommit bool
	// mayBeTerminated is true if an administrator may have terminated the server process in order to stop this transaction.
	mayBeTerminated bool
}

// CommitInFlight describes the commit that was in progress when the connection was lost. It returns nil unless the server's unanswered work
// is a single transaction that the client has asked to commit, or is about to commit.
func (t *Collector) CommitInFlight() *InDoubtCommit {
	b := t.Backend
	t.noteExchange()
	commit := &InDoubtCommit{InDoubtTransaction: commitoutcome.InDoubtTransaction{OpenTxnFacts: t.tracker.Transaction()}}
	commit.LostRun, _ = b.Receipts.PrimaryRun()
	commit.lastSQLState = b.LastCode()
	commit.mayBeTerminated = commit.lastSQLState == pgerr.AdminShutdown
	switch x := b.Receipts.Exchange(); {
	case x.WasCommitReleasedEarly():
		return nil
	case x.InProgress() && x.Placement().Commits():
		commit.CommitWasSent = x.CommitWasSent()
		commit.Answer = b.Receipts.BuildMissingCommitAnswer(t.Server.PendingMessages())
		commit.isAutocommit = x.Placement().IsAutocommit()
	case t.tracker.HasWriteAwaitingSync() && !t.Server.SkipsUntilSync():
		commit.isAutocommit = true
	default:
		return nil
	}
	commit.MayRunAgain = commit.isAutocommit
	return commit
}

// DecideIfProcessWasTerminated takes the primary that has shown the commit's outcome, and decides whether the original server has failed or only
// the client's server process was terminated. A write runs again only in the first case. The error from the lost connection cannot tell the
// two apart, because a shutdown sends the same error as a termination, and the error may never arrive.
func (c *InDoubtCommit) DecideIfProcessWasTerminated(primary commitoutcome.PrimaryRun) {
	serverHasFailed := !primary.HasSamePostmaster(c.LostRun) || c.lastSQLState == pgerr.CrashShutdown
	switch {
	case serverHasFailed:
		c.mayBeTerminated = false
	case c.isAutocommit:
		c.mayBeTerminated = true
		c.MayRunAgain = false
	}
}

// PlanResolution returns the plan for finding out the outcome of a lost transaction. It returns nil if no server could show the outcome.
func (t *Collector) PlanResolution(lost commitoutcome.InDoubtTransaction, facts replay.Loss, requested monotime.Time) *recovery.CommitPlan {
	plan := &recovery.CommitPlan{
		InDoubtTransaction: lost,
		DecideOutcome:      t.Deps.DecideCommitOutcome,
		Witness:            &t.Route.Spec.Shard.Witness,
		Catalog:            t.catalog,
		ServerPID:          t.Backend.Login().PID,
		ProcessAliveAt:     max(requested, monotime.FromTime(t.Backend.OpenedAt())).ToTime(),
	}
	plan.MayUseTemporaryTables = lost.Receipt.HasTemporarySchema && facts.Stateful
	if t.hadOtherCatalogs {
		plan.DistrustCatalog()
	}
	if !lost.CommitWasSent || lost.Receipt.XID != 0 || plan.HadNothingToCommit() {
		return plan
	}
	// Another connection lacks the session's state, so it might resolve the names in these statements to different objects.
	plan.Reads, plan.HasOnlyReads = t.tracker.TextsOfReads()
	if !plan.HasOnlyReads || facts.Stateful {
		return nil
	}
	return plan
}

// DecideIfSessionSurvives records in commit whether the session can go on without the state that it had on the lost connection. It clears
// MayRunAgain if the session cannot go on or is ending, if the request was cancelled, or if the request has already been sent twice.
func (t *Collector) DecideIfSessionSurvives(commit *InDoubtCommit, facts replay.Loss) {
	commit.endsSession = facts.Stateful || facts.Disabled || t.Journal.ParameterReported()
	mayHaveLeftState := t.Session.UninspectedChanges != nil || len(t.Unverified.CalledFunctions) > 0
	commit.CommitEndsSession = commit.endsSession || mayHaveLeftState
	isUnwanted := facts.Cancelled || facts.Ending || t.isSecondRun
	if commit.endsSession || isUnwanted {
		commit.MayRunAgain = false
	}
}

// unnamedExecute is an Execute of the unnamed portal. Together with a Sync, it takes the place of a request that cannot be put back into
// the stash, so that an error skips as many of the client's messages as a server would.
var unnamedExecute = []byte{wire.MsgExecute, 0, 0, 0, 9, 0, 0, 0, 0, 0}

// SaveUnansweredRequest stores in commit the request that the lost connection has not answered, so that it can go back into the client's
// stash (its unconsumed input). It also stores the request's unanswered Parse and Close messages. If the request was too long to keep, or
// the client has a part of its answer, it stores the placeholder unnamedExecute instead and clears MayRunAgain.
func (t *Collector) SaveUnansweredRequest(commit *InDoubtCommit, facts replay.Loss) {
	server := t.Server
	sent := bytes.Clone(t.UnansweredRequest())
	var areAllKept bool
	commit.ParsesAndCloses, areAllKept = unansweredParsesAndCloses(sent, server)
	commit.CommitEndsSession = commit.CommitEndsSession || !areAllKept
	if facts.Forwarded || facts.TooLong {
		commit.MayRunAgain = false
		sent = slices.Clone(unnamedExecute)
		if server.OwesReadyForQuery() {
			sent = wire.AppendSync(sent)
		}
	}
	commit.Request = sent
}

// unansweredParsesAndCloses returns the unanswered Parse and Close messages in sent. The loss of the connection has undone their changes to
// the client's prepared statements. areAllKept is false if sent lacks some of them.
func unansweredParsesAndCloses(sent []byte, server *conversation.Conversation) (definitions []request.Message, areAllKept bool) {
	for whole := range wire.Messages(sent) {
		m, _ := request.FirstMessage(whole.Whole)
		object, _ := m.AsDescribeOrClose()
		if m.Type == wire.MsgParse || m.Type == wire.MsgClose && object.IsStatement() {
			definitions = append(definitions, m)
		}
	}
	count := 0
	for _, open := range server.PendingMessages() {
		if open.Owner == conversation.OwnerClientStatement && open.Type != wire.MsgDescribe {
			count++
		}
	}
	if count > len(definitions) {
		return nil, false
	}
	return definitions[len(definitions)-count:], true
}

// ClientError returns the error to send to the client for a transaction that is not known to have committed. The first argument says how
// the connection was lost, and the second says why the outcome is unknown.
func (c *InDoubtCommit) ClientError(why, obstacle string) *pgerr.Error {
	var e *pgerr.Error
	switch {
	case c.Result != commitoutcome.NotCommitted:
		e = pgerr.CommitNotResolved(why, obstacle, c.Receipt.XID, c.Receipt.InsertLSNText(), c.LostRun.Timeline)
	case c.mayBeTerminated: // This must not be 40001, on which applications retry a transaction automatically.
		e = pgerr.WriteStopped(why)
	case c.endsSession:
		e = pgerr.LostTransaction(why)
	default:
		e = pgerr.CommitNotFound(why)
	}
	if c.endsSession {
		return e.Fatal()
	}
	return e
}
