package recovery

import (
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// CommitPlan holds what is needed to find out whether a transaction has committed, after its server connection was lost.
type CommitPlan struct {
	commitoutcome.InDoubtTransaction
	DecideOutcome commitoutcome.DecideFunc
	Witness       SharedFailoverHistory
	// Catalog is the catalog from which the transaction's Risks were derived. It is nil if there was none, and after it has been compared
	// with the database.
	Catalog *catalog.Catalog
	// ServerPID is the server process of the lost connection, which has run since ProcessAliveAt or longer. It is 0 after the attempt to
	// terminate that process.
	ServerPID      uint32
	ProcessAliveAt time.Time
	// HasOnlyReads is true if the transaction has no receipt, and has run nothing but the statements in Reads. If these are proved to be
	// read-only, the transaction had nothing to commit.
	HasOnlyReads bool
	Reads        [][]byte
}

// SharedFailoverHistory is a commitoutcome.FailoverHistory that is safe to use from any goroutine.
type SharedFailoverHistory interface {
	EvidenceFor(present, lost commitoutcome.PrimaryRun, asked time.Time) commitoutcome.ContinuityEvidence
}

func (r *Recovery) onCommitStatus(m *ServerAnswered) any {
	commit := r.plan.Commit
	findings, problem := commitoutcome.ParseStatusReport(m.Answers, time.Now())
	if problem != "" {
		return r.fail(replay.NotProved, problem)
	}
	switch {
	case commit.ServerPID != 0 && commit.MayHaveOrphanProcess(findings):
		return r.run(terminatingOrphan, commit.TerminateOrphanQuery(commit.ServerPID, time.Since(commit.ProcessAliveAt)))
	case commit.Catalog != nil && commit.VerdictDependsOnCatalog(findings): // DDL may have bypassed Fencepost since the catalog was read.
		return r.run(checkingCatalog, wire.AppendQuery(nil, commit.Catalog.ChecksumQuery()))
	}
	evidence := commit.Witness.EvidenceFor(findings.Run, commit.LostRun, commit.ReceiptRequestedAt)
	verdict := commit.DecideOutcome(commit.InDoubtTransaction, findings, evidence)
	var next *RunInternalQuery
	switch verdict.Result {
	case commitoutcome.AskAgain:
		next = r.run(queryingCommitStatus, commit.StatusQuery(true))
	case commitoutcome.CommittedLocally:
		next = r.run(checkingReplication, wire.AppendQuery(nil, verdict.SyncLevel.StandbyWaitQuery()))
	default:
		finished := r.finishWithVerdict(verdict)
		finished.Primary = findings.Run
		return finished
	}
	next.WhyUnresolved = verdict.Reason
	return next
}

// onOrphanTerminated runs after the attempt to terminate the lost connection's server process. It queries the commit's status again,
// whether or not the database role was allowed to terminate that process.
func (r *Recovery) onOrphanTerminated() any {
	r.plan.Commit.ServerPID = 0
	return r.queryCommitStatus()
}

func (r *Recovery) onCatalogChecked(m *ServerAnswered) any {
	commit := r.plan.Commit
	if !commit.Catalog.MatchesChecksums(wire.Rows(m.Answers)) {
		commit.DistrustCatalog()
	}
	commit.Catalog = nil
	return r.queryCommitStatus()
}

func (r *Recovery) queryCommitStatus() *RunInternalQuery {
	return r.run(queryingCommitStatus, r.plan.Commit.StatusQuery(false))
}

func (r *Recovery) onReplicationChecked(m *ServerAnswered) any {
	if !commitoutcome.StandbyWaitSucceeded(m.Answers) {
		return r.fail(replay.NotProved, "it has committed on the primary, but the check whether a synchronous standby has it failed")
	}
	return r.finishWithVerdict(commitoutcome.Verdict{Result: commitoutcome.Committed})
}

func (r *Recovery) finishWithVerdict(verdict commitoutcome.Verdict) *Finished {
	return &Finished{Lease: r.lease, Result: CommitResolved, Verdict: verdict}
}
