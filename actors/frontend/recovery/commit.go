package recovery

import (
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/outcome"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// Commit is the plan for a transaction whose outcome is to be found out.
type Commit struct {
	outcome.Case
	Judge   outcome.Judge
	Witness Witness
	// Catalog is the one by which the Risks were judged. It is nil if there was none, and once it has been checked.
	Catalog *catalog.Catalog
	// Process is that of the lost connection, which has run since AliveAt or longer. It is 0 once it was told to end.
	Process uint32
	AliveAt time.Time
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
	findings, problem := outcome.ReadFindings(m.Answers, time.Now())
	if problem != "" {
		return r.fail(replay.NotProved, problem)
	}
	switch {
	case commit.Process != 0 && commit.MayHaveOrphan(findings):
		return r.run(endingOrphan, commit.EndOrphan(commit.Process, time.Since(commit.AliveAt)))
	case commit.Catalog != nil && commit.RestsOnCatalog(findings): // DDL may have bypassed Fencepost since it was read
		return r.run(checkingCatalog, wire.AppendQuery(nil, commit.Catalog.CheckQuery()))
	}
	testimony := commit.Witness.Testify(findings.Server, commit.Server, commit.Asked)
	verdict := commit.Judge(commit.Case, findings, testimony)
	var next *Run
	switch verdict.Result {
	case outcome.AskAgain:
		next = r.run(inquiring, commit.Inquiry(true))
	case outcome.CommittedLocally:
		next = r.run(confirming, wire.AppendQuery(nil, verdict.Level.ConfirmationQuery()))
	default:
		finished := r.resolve(verdict)
		finished.Primary = findings.Server
		return finished
	}
	next.Obstacle = verdict.Why
	return next
}

// orphanEnded goes on whether or not the role was allowed to end the process.
func (r *Recovery) orphanEnded() any {
	r.plan.Commit.Process = 0
	return r.inquire()
}

func (r *Recovery) catalogChecked(m *Answered) any {
	commit := r.plan.Commit
	if !commit.Catalog.StillHolds(wire.Rows(m.Answers)) {
		commit.DistrustCatalog()
	}
	commit.Catalog = nil
	return r.inquire()
}

func (r *Recovery) inquire() *Run { return r.run(inquiring, r.plan.Commit.Inquiry(false)) }

func (r *Recovery) endConfirmation(m *Answered) any {
	if !outcome.IsConfirmed(m.Answers) {
		return r.fail(replay.NotProved, "it has committed on the primary, but the check whether a synchronous standby has it failed")
	}
	return r.resolve(outcome.Verdict{Result: outcome.Committed})
}

func (r *Recovery) resolve(verdict outcome.Verdict) *Finished {
	return &Finished{Lease: r.lease, Result: Resolved, Verdict: verdict}
}
