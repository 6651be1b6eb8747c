package receipts

import (
	"bytes"
	"slices"

	"fencepost/actors/frontend/recovery"
	"fencepost/internal/conversation"
	"fencepost/internal/mono"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file gathers what a Recovery needs to find out what has become of a commit that has lost its connection.

// LostCommit is the part of a loss that is there if the outcome is being resolved.
type LostCommit struct {
	outcome.Case
	// Result is NotCommitted from the start if the case SeemsRolledBack. Otherwise it is Unknown until a server has told.
	Result outcome.Result
	// Answer is what the client gets if the transaction has committed. It stands for request, with which the stash begins.
	Answer  []byte
	Request []byte
	// Definitions are the client's Parse and Close messages that this answer confirms.
	Definitions []request.Message
	// MayRunAgain says that the stash has all of a request outside a transaction block, and the client nothing of its answer.
	MayRunAgain bool
	// endsSession says that the session cannot go on. CommitEndsSession says so for the case that the transaction has committed.
	endsSession, CommitEndsSession bool

	// lastCode is the SQLSTATE with which the server has ended the connection, if one has arrived.
	lastCode     string
	isAutocommit bool
	// mayBeTerminated says that an administrator may have ended the process in order to stop this transaction.
	mayBeTerminated bool
}

// CommitAtStake returns nil unless the server's unanswered work is one transaction that the client has asked to commit, or is about to.
func (t *Taker) CommitAtStake() *LostCommit {
	b := t.Backend
	t.noteExchange()
	commit := &LostCommit{Case: outcome.Case{Transaction: t.follower.Transaction()}}
	commit.Server, _ = b.Server()
	commit.lastCode = b.LastCode()
	commit.mayBeTerminated = commit.lastCode == pgerr.AdminShutdown
	switch x := b.Exchange(); {
	case x.HasStoppedWaiting():
		return nil
	case x.IsUnderWay() && x.Form().Commits():
		commit.CommitWasSent = x.MayCommit()
		commit.Answer = b.UndeliveredAnswer()
		commit.isAutocommit = x.Form().IsAutocommit()
	case t.follower.AwaitsSync() && !t.Server.Skipping():
		commit.isAutocommit = true
	default:
		return nil
	}
	commit.MayRunAgain = commit.isAutocommit
	return commit
}

// NotePrimary takes the server that has told the outcome. A write runs again only if its whole server has failed. The error of a
// terminated process cannot decide that, because a shutdown sends the same one, and it may never arrive.
func (c *LostCommit) NotePrimary(primary outcome.Server) {
	serverHasFailed := !primary.HasSamePostmaster(c.Server) || c.lastCode == pgerr.CrashShutdown
	switch {
	case serverHasFailed:
		c.mayBeTerminated = false
	case c.isAutocommit:
		c.mayBeTerminated = true
		c.MayRunAgain = false
	}
}

// PlanResolution returns nil if no server could tell the outcome.
func (t *Taker) PlanResolution(lost outcome.Case, facts replay.Loss, requested mono.Time) *recovery.Commit {
	plan := &recovery.Commit{
		Case:    lost,
		Judge:   t.Deps.Judge,
		Witness: &t.Route.Spec.Shard.Witness,
		Catalog: t.catalog,
		Process: t.Backend.Login().PID,
		AliveAt: max(requested, mono.Of(t.Backend.OpenedAt())).Time(),
	}
	plan.MayUseTemporaryTables = lost.Receipt.HasTemporarySchema && facts.Stateful
	if t.hadOtherCatalogs {
		plan.DistrustCatalog()
	}
	if !lost.CommitWasSent || lost.Receipt.ID != 0 || plan.WasEmpty() {
		return plan
	}
	// Without the session's state, another connection might take the names in the texts for other objects.
	plan.Reads, plan.HasOnlyReads = t.follower.Reads()
	if !plan.HasOnlyReads || facts.Stateful {
		return nil
	}
	return plan
}

// JudgeSession notes whether the session can go on without what it had on the lost connection.
func (t *Taker) JudgeSession(commit *LostCommit, facts replay.Loss) {
	commit.endsSession = facts.Stateful || facts.Disabled || t.Journal.ParameterReported()
	mayHaveLeftState := t.Session.Changes != nil || len(t.Unjudged.Functions) > 0
	commit.CommitEndsSession = commit.endsSession || mayHaveLeftState
	isUnwanted := facts.Cancelled || facts.Ending || t.isSecondRun
	if commit.endsSession || isUnwanted {
		commit.MayRunAgain = false
	}
}

// unnamedExecute and a Sync stand in the stash for a request that cannot be put back, so that an error skips as far as a server would.
var unnamedExecute = []byte{wire.MsgExecute, 0, 0, 0, 9, 0, 0, 0, 0, 0}

// KeepRequest notes what goes back into the stash.
func (t *Taker) KeepRequest(commit *LostCommit, facts replay.Loss) {
	server := t.Server
	sent := bytes.Clone(t.UnansweredRequest())
	var areAllKept bool
	commit.Definitions, areAllKept = unansweredDefinitions(sent, server)
	commit.CommitEndsSession = commit.CommitEndsSession || !areAllKept
	if facts.Forwarded || facts.TooLong {
		commit.MayRunAgain = false
		sent = slices.Clone(unnamedExecute)
		if server.OwesReady() {
			sent = wire.AppendSync(sent)
		}
	}
	commit.Request = sent
}

// unansweredDefinitions returns the messages whose changes to the client's prepared statements were undone with the loss.
func unansweredDefinitions(sent []byte, server *conversation.Conversation) (definitions []request.Message, areAllKept bool) {
	for whole := range wire.Messages(sent) {
		m, _ := request.First(whole.Whole)
		object, _ := m.Object()
		if m.Type == wire.MsgParse || m.Type == wire.MsgClose && object.IsStatement() {
			definitions = append(definitions, m)
		}
	}
	count := 0
	for _, open := range server.OpenMessages() {
		if open.Owner == conversation.Followed && open.Type != wire.MsgDescribe {
			count++
		}
	}
	if count > len(definitions) {
		return nil, false
	}
	return definitions[len(definitions)-count:], true
}

// Tell returns the error for a transaction that is not known to have committed. why says how the connection was lost, and obstacle
// why no more is known.
func (c *LostCommit) Tell(why, obstacle string) *pgerr.Error {
	var e *pgerr.Error
	switch {
	case c.Result != outcome.NotCommitted:
		e = pgerr.CommitNotResolved(why, obstacle, c.Receipt.ID, c.Receipt.PositionText(), c.Server.Timeline)
	case c.mayBeTerminated: // Applications repeat a transaction on 40001 without asking anybody.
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
