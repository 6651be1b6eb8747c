package main

import "fencepost/internal/commitoutcome"

// believeStatus is an commitoutcome.DecideFunc that takes the status of a transaction ID for the truth. It waits while the ID has not ended. So an
// ID that never reached the new primary is judged only after another transaction has used it again.
func believeStatus(c commitoutcome.InDoubtTransaction, f commitoutcome.StatusReport, t commitoutcome.ContinuityEvidence) commitoutcome.Verdict {
	if !c.CommitWasSent || c.Receipt.XID == 0 {
		return commitoutcome.Decide(c, f, t)
	}
	switch f.Status {
	case commitoutcome.StatusCommitted:
		return commitoutcome.Verdict{Result: commitoutcome.Committed}
	case commitoutcome.StatusInProgress:
		return commitoutcome.Verdict{Result: commitoutcome.AskAgain, Reason: "the transaction ID has not ended"}
	}
	return commitoutcome.Verdict{Result: commitoutcome.NotCommitted}
}
