package main

import "fencepost/internal/outcome"

// believeStatus is an outcome.Judge that takes the status of a transaction ID for the truth. It waits while the ID has not ended. So an
// ID that never reached the new primary is judged only after another transaction has used it again.
func believeStatus(c outcome.Case, f outcome.Findings, t outcome.Testimony) outcome.Verdict {
	if !c.CommitWasSent || c.Receipt.ID == 0 {
		return outcome.Decide(c, f, t)
	}
	switch f.Status {
	case outcome.StatusCommitted:
		return outcome.Verdict{Result: outcome.Committed}
	case outcome.StatusOpen:
		return outcome.Verdict{Result: outcome.AskAgain, Why: "the transaction ID has not ended"}
	}
	return outcome.Verdict{Result: outcome.NotCommitted}
}
