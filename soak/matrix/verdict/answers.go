package verdict

import (
	"strings"

	"fencepost/soak/ledger"
)

// resolutionUnknown is the SQLSTATE of a transaction that may have committed.
const resolutionUnknown = "08007"

// Answers counts what clients were told about their transactions, and where the ledger contradicts it.
type Answers struct {
	// Unknown counts the errors after which a write may have committed. All other errors are safe to repeat.
	Unknown int `json:"errors_with_unknown_outcome"`
	// UnknownChecks counts those of them that a health check has got.
	UnknownChecks int `json:"health_checks_with_unknown_outcome"`
	// AutocommitErrors counts the errors of statements outside a transaction block.
	AutocommitErrors int `json:"errors_in_autocommit"`
	// WronglyDenied counts the writes that are there, although the answer to their commit said that they are not.
	WronglyDenied int `json:"called_not_committed_but_there"`
	// LostLate counts the lost writes that were acknowledged when the old primary was gone. Asynchronous replication does not excuse them.
	LostLate int `json:"acknowledged_late_and_lost"`
}

// Add adds the counts of another run.
func (n *Answers) Add(other Answers) {
	n.Unknown += other.Unknown
	n.UnknownChecks += other.UnknownChecks
	n.AutocommitErrors += other.AutocommitErrors
	n.WronglyDenied += other.WronglyDenied
	n.LostLate += other.LostLate
}

func judgeAnswers(t *Truth, attempts []Attempt, found ledger.Found) (n Answers) {
	for i := range attempts {
		a := &attempts[i]
		isThere := found[a.key()].Count > 0
		isLate := t.PromotionBegan > 0 && a.End > t.PromotionBegan
		switch {
		case a.Cut:
		case !a.Acked:
			n.countError(a, isThere)
		case a.Kind.Writes() && isLate && !isThere:
			n.LostLate++
		}
	}
	return n
}

func (n *Answers) countError(a *Attempt, isThere bool) {
	if a.Kind != Block {
		n.AutocommitErrors++
	}
	switch {
	case a.isUnknown() && a.Kind == Check:
		n.Unknown++
		n.UnknownChecks++
	case a.isUnknown():
		n.Unknown++
	case a.CommitSent && isThere:
		n.WronglyDenied++
	}
}

// isUnknown reports whether the error of an attempt leaves open whether it has committed.
func (a *Attempt) isUnknown() bool { return a.Code == resolutionUnknown || a.CommitSent && !a.Denied }

func countReasons(attempts []Attempt) map[string]int {
	reasons := map[string]int{}
	for i := range attempts {
		if a := &attempts[i]; !a.Acked && !a.Cut && a.isUnknown() {
			reasons[a.reason()]++
		}
	}
	return reasons
}

// reason is the sentence of the error's DETAIL that says why Fencepost could not resolve the outcome.
func (a *Attempt) reason() string {
	_, rest, hasReason := strings.Cut(a.Detail, "could not be resolved: ")
	if !hasReason {
		return a.Code + " without a reason"
	}
	reason, _, _ := strings.Cut(rest+" ", ". ")
	return reason
}
