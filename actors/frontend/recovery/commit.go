package recovery

import (
	"time"

	"fencepost/internal/outcome"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// Commit is the plan for a transaction whose outcome is to be found out.
type Commit struct {
	outcome.Case
	Judge   outcome.Judge
	Witness Witness
	// HasOnlyReads says that the transaction has no receipt, and has run nothing but Reads. If these are proved, it had nothing to commit.
	HasOnlyReads bool
	Reads        [][]byte
}

// Witness is an outcome.Witness that any goroutine may ask.
type Witness interface {
	Testify(present, lost outcome.Server, asked time.Time) outcome.Testimony
}

func (r *Recovery) continueInquiry(m *Answered) any {
	commit := r.plan.Commit
	findings, problem := outcome.ReadFindings(m.Answers)
	if problem != "" {
		return r.fail(replay.NotProved, problem)
	}
	testimony := commit.Witness.Testify(findings.Server, commit.Server, commit.Asked)
	verdict := commit.Judge(commit.Case, findings, testimony)
	var next *Run
	switch verdict.Result {
	case outcome.Unknown:
		return r.fail(replay.NotProved, verdict.Why)
	case outcome.AskAgain:
		next = r.run(inquiring, commit.Inquiry(true))
	case outcome.CommittedLocally:
		next = r.run(confirming, wire.AppendQuery(nil, outcome.ConfirmationQuery))
	default:
		return r.resolve(verdict)
	}
	next.Obstacle = verdict.Why
	return next
}

func (r *Recovery) endConfirmation(m *Answered) any {
	if !outcome.IsConfirmed(m.Answers) {
		return r.fail(replay.NotProved, "it has committed on the primary, but the check whether a synchronous standby has it failed")
	}
	return r.resolve(outcome.Verdict{Result: outcome.Committed})
}

func (r *Recovery) resolve(verdict outcome.Verdict) *Finished {
	return &Finished{Lease: r.lease, Result: Resolved, Verdict: verdict}
}
