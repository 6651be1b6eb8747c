package failover

import (
	"cmp"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/receipts"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
)

// connectionLoss is the state of a session from the loss of a server connection until it is back to normal operation. It is recorded at
// most once, as survived or as failed. A request that also loses its replacement connection usually has one record for both losses.
type connectionLoss struct {
	*client.Client
	session Session
	state   lossState
	// causeText says how the connection was lost, as a sentence for the client.
	causeText string
	// request is the request that was unanswered. outcome is the most that is known so far about the effect of the client's work.
	request replay.RequestSummary
	outcome replay.Outcome
	// isRecoveryConflict says that a standby has closed the connection because the client's read conflicted with recovery.
	isRecoveryConflict bool
	// origin identifies the lost connection, for the status page.
	origin pgerr.OriginConnection
	// closedUnwarnedAt is the result of Backend.ClosedWithoutWarningAt for the lost connection.
	closedUnwarnedAt monotime.Time
	isRecorded       bool

	// commit is set if the request was to commit a transaction whose outcome can be resolved. whyUnresolved says why that outcome is not
	// known yet.
	commit        *receipts.InDoubtCommit
	whyUnresolved string

	// postponedDecision is carried out once a server has checked the names in request.BuiltinsOnly. It is nil unless that check is under
	// way.
	postponedDecision *replay.Decision

	// recovery is the session's child actor. It is set only in the state recovering.
	recovery *actor.PID

	// transaction answers the client's messages in the state transactionLost. transactionReplayPlan says how to open the lost transaction
	// again, and is nil if that is impossible.
	transaction           replay.LostTransactionAnswerer
	transactionReplayPlan *recovery.Plan
	// parameters is used while the lost transaction is replayed.
	parameters replayedParameters
}

type lossState uint8

// The states of a loss. The session's possible phases in each state are in parentheses.
const (
	// recovering: the request is in the stash while the session gets another connection and a Recovery prepares it (Waiting, Asking).
	recovering lossState = iota + 1
	// resent: the request was sent again, and no byte of its answer has come (Active).
	resent
	// replayingReadOnly: the read was sent again inside a READ ONLY transaction that Fencepost has opened (Active).
	replayingReadOnly
	// rollingBackReplay: the READ ONLY transaction of the replay is being rolled back (Asking).
	rollingBackReplay
	// transactionLost: the client's transaction is gone, and the client has not ended it yet (TransactionLost, Skipping).
	transactionLost
)

// newLoss returns a connectionLoss that describes how the connection of the session's lease has ended.
func newLoss(s Session, why string, unanswered replay.RequestSummary) *connectionLoss {
	status := s.Snapshot()
	b := status.Lease.Backend
	return &connectionLoss{
		Client:           status.Client,
		session:          s,
		causeText:        why,
		request:          unanswered,
		origin:           b.ErrorOrigin(b.LastCode()),
		closedUnwarnedAt: b.ClosedWithoutWarningAt(),
	}
}

// isInState reports whether the loss is in this state. l may be nil.
func (l *connectionLoss) isInState(state lossState) bool { return l != nil && l.state == state }

// hasCrashedServer reports whether the lost request is known by now to have crashed its server.
func (l *connectionLoss) hasCrashedServer() bool {
	return RequestCrashedServer(l.Client, l.origin.Host, l.closedUnwarnedAt)
}

// RequestCrashedServer reports whether a client's request has crashed its server. That is assumed if the host has closed the client's
// connection without a warning, and has warned other connections of a crash.
func RequestCrashedServer(c *client.Client, host string, closedUnwarnedAt monotime.Time) bool {
	return closedUnwarnedAt != 0 && c.Route.Spec.Shard.Crashes.CrashBeganAt(host, closedUnwarnedAt.ToTime())
}

// setState changes the state, and stops the Recovery if one is running.
func (l *connectionLoss) setState(state lossState) {
	l.stopRecovery()
	l.state = state
}

func (l *connectionLoss) stopRecovery() {
	if l.recovery != nil {
		l.Root.Stop(l.recovery)
		l.recovery = nil
	}
}

// recordSurvived records a loss that the client has not noticed.
func (l *connectionLoss) recordSurvived() { l.record("", "", nil) }

// recordFailure records a loss that ends in an error for the client, and returns that error. detail, which may be empty, explains the
// reason.
func (l *connectionLoss) recordFailure(reason replay.Reason, detail string) *pgerr.Error {
	l.ruleOutWrites(reason)
	why := l.causeText
	if detail != "" {
		why += " It was not replayed: " + detail + "."
	}
	if l.Route.Failover.ResolvesCommits && l.outcome == replay.Unknown {
		why += " Its outcome could not be resolved: " + commitoutcome.ReasonNoXID + "."
	}
	e := l.outcome.Tell(why)
	endsSession := l.postponedDecision != nil && l.postponedDecision.Action == replay.End
	switch {
	case l.commit != nil:
		detail = cmp.Or(detail, l.whyUnresolved, "the wait for the outcome was interrupted")
		if l.commit.Result == commitoutcome.NotCommitted {
			detail = ""
		}
		e = l.commit.ClientError(l.causeText, detail)
	case l.isRecoveryConflict:
		e = pgerr.ConflictWithRecovery()
	case reason == replay.Differs:
		e = pgerr.ReplayDiffers(why)
	case reason == replay.Cancelled && l.outcome == replay.NoEffect && !endsSession:
		// In the other cases, 57014 would deny a write that may have happened, or hide why the session ends.
		e = pgerr.Canceled()
	}
	if l.hasCrashedServer() {
		e = pgerr.AfterCrash(e)
	}
	if endsSession {
		e = e.Fatal()
	}
	e.Origin = l.origin
	l.record(reason, detail, e)
	return e
}

// record writes one log line, one count and one row of SHOW FAILOVERS, unless the loss is already recorded. e is nil if the client has
// noticed nothing.
func (l *connectionLoss) record(reason replay.Reason, detail string, e *pgerr.Error) {
	if l.isRecorded {
		return
	}
	l.isRecorded = true
	row := shared.Failover{At: l.Loop.Now(), Client: l.ID, User: l.User, Database: l.Database, Kind: l.request.Kind.String(), Reason: string(reason), Detail: detail}
	message := "failover survived"
	switch {
	case e != nil:
		row.Code = e.Code
		message = "failover failed"
	case l.outcome == replay.RolledBack:
		row.Kind = "transaction"
	}
	switch {
	case l.commit != nil:
		row.Outcome = l.commit.Result.String()
	case l.Route.Failover.ResolvesCommits && row.Code == pgerr.TransactionOutcomeUnknown:
		row.Outcome = commitoutcome.Unknown.String()
	}
	l.Deps.Failovers.AddFailover(row)
	l.Route.Spec.Shard.Stories.Loss(row.At, row.Code)
	line := l.AddLogFields(l.Deps.Log.Info())
	if row.Outcome != "" {
		l.Route.Spec.Shard.Stories.Commit(row.At, row.Outcome)
		line = line.Str("outcome", row.Outcome)
	}
	line.Str("kind", row.Kind).Str("reason", row.Reason).Str("detail", detail).Str("code", row.Code).Msg(message)
}
