package frontend

import (
	"cmp"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/receipts"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/mono"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
)

// loss is a session's way from the loss of a server connection back to ordinary work. Every loss is recorded exactly once, as survived
// or as failed.
type loss struct {
	*client.Client
	state lossState
	// why says how the connection was lost, as a sentence for the client.
	why string
	// request is the one that was unanswered, and outcome is the most that can be said about the client's work so far.
	request replay.Request
	outcome replay.Outcome
	// isRecoveryConflict says that a standby has ended the connection because the read was in the way of its recovery.
	isRecoveryConflict bool
	// origin is the lost connection, for the status page.
	origin pgerr.Origin
	// closedUnwarnedAt is the ClosedUnwarnedAt of that connection.
	closedUnwarnedAt mono.Time
	isRecorded       bool

	// commit is there if the request was to commit a transaction whose outcome can be resolved. obstacle is why that is not known yet.
	commit   *receipts.LostCommit
	obstacle string

	// postponed is carried out once a server has checked the names of the request's Builtins. It is nil unless that is under way.
	postponed *replay.Decision

	// recovery is the child actor, in the state recovering.
	recovery *actor.PID

	// transaction answers for the lost transaction in the state aborted. repetition is how that could be opened again, or nil.
	transaction replay.Block
	repetition  *recovery.Plan
	// parameters is for a repetition.
	parameters repeatedParameters
}

type lossState uint8

// The states, with the phases that the session can have in each.
const (
	// recovering: the request is in the stash while the session gets another connection and a Recovery prepares it (Waiting, Asking).
	recovering lossState = iota + 1
	// resent: the request was sent again, and no byte of its answer has come (Active).
	resent
	// guarded: the read was sent again inside a READ ONLY transaction of Fencepost's own (Active).
	guarded
	// closingGuard: that transaction is being rolled back (Asking).
	closingGuard
	// aborted: the client's transaction is gone, and the client has not ended it yet (Doomed, Skipping).
	aborted
)

// is reports whether there is a loss, and it is in this state.
func (l *loss) is(state lossState) bool { return l != nil && l.state == state }

// noteConnection notes how the lost connection has ended.
func (l *loss) noteConnection(b *backend.Backend) {
	l.origin = b.Origin(b.LastCode())
	l.closedUnwarnedAt = b.ClosedUnwarnedAt()
}

// crashedServer reports whether the lost request is known by now to have crashed its server.
func (l *loss) crashedServer() bool {
	return hasCrashedServer(l.Client, l.origin.Host, l.closedUnwarnedAt)
}

// hasCrashedServer reports whether a host has closed a client's connection without a warning, and has warned others of a crash.
func hasCrashedServer(c *client.Client, host string, closedUnwarnedAt mono.Time) bool {
	return closedUnwarnedAt != 0 && c.Route.Spec.Shard.Crashes.BeganAt(host, closedUnwarnedAt.Time())
}

// moveTo changes the state. It stops the Recovery, whose work is then over.
func (l *loss) moveTo(state lossState) {
	l.stopRecovery()
	l.state = state
}

func (l *loss) stopRecovery() {
	if l.recovery != nil {
		l.Root.Stop(l.recovery)
		l.recovery = nil
	}
}

// survived records a loss that the client has not noticed.
func (l *loss) survived() { l.record("", "", nil) }

// failed records a loss that the client is told of, and returns the error for it. detail, which may be empty, explains the reason.
func (l *loss) failed(reason replay.Reason, detail string) *pgerr.Error {
	l.ruleOutWrites(reason)
	why := l.why
	if detail != "" {
		why += " It was not replayed: " + detail + "."
	}
	if l.Route.Failover.ResolvesCommits && l.outcome == replay.Unknown {
		why += " Its outcome could not be resolved: " + outcome.NoID + "."
	}
	e := l.outcome.Tell(why)
	switch {
	case l.commit != nil:
		detail = cmp.Or(detail, l.obstacle, "the wait for the outcome was interrupted")
		if l.commit.Result == outcome.NotCommitted {
			detail = ""
		}
		e = l.commit.Tell(l.why, detail)
	case l.isRecoveryConflict:
		e = pgerr.ConflictWithRecovery()
	case reason == replay.Differs:
		e = pgerr.ReplayDiffers(why)
	case reason == replay.Cancelled && l.outcome == replay.NoEffect: // otherwise 57014 would deny a write that may have happened
		e = pgerr.Canceled()
	}
	if l.crashedServer() {
		e = pgerr.AfterCrash(e)
	}
	if l.postponed != nil && l.postponed.Action == replay.End {
		e = e.Fatal()
	}
	e.Origin = l.origin
	l.record(reason, detail, e)
	return e
}

// sessionEnds returns the last error of a session that ends with e in the middle of a loss. e may be nil.
func (l *loss) sessionEnds(e *pgerr.Error) *pgerr.Error {
	ofLoss := l.failed(replay.Ending, "")
	if e != nil && l.outcome == replay.Unknown { // the client must not take its request for one that has failed
		return ofLoss.Fatal()
	}
	return e
}

// record makes one log line, one count and one row of SHOW FAILOVERS. e is nil if the client has noticed nothing.
func (l *loss) record(reason replay.Reason, detail string, e *pgerr.Error) {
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
		row.Outcome = outcome.Unknown.String()
	}
	l.Deps.Failovers.AddFailover(row)
	l.Route.Spec.Shard.Stories.Loss(row.At, row.Code)
	line := l.About(l.Deps.Log.Info())
	if row.Outcome != "" {
		l.Route.Spec.Shard.Stories.Commit(row.At, row.Outcome)
		line = line.Str("outcome", row.Outcome)
	}
	line.Str("kind", row.Kind).Str("reason", row.Reason).Str("detail", detail).Str("code", row.Code).Msg(message)
}
