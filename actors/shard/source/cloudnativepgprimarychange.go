package source

import (
	"regexp"
	"time"
)

// The values of CloudNativePG's api/v1/cluster_types.go.
const (
	pendingTarget   = "pending"
	phaseFailover   = "Failing over"
	phaseSwitchover = "Switchover in progress"
)

// The forms of phaseReason during a failover or a switchover, from the operator's internal/controller/replicas.go.
var (
	reasonWithoutSuccessor = regexp.MustCompile(`^Initiating a failover from (\S+)`)
	reasonWithSuccessor    = regexp.MustCompile(`^(?:Failing|Switching) over (?:from \S+ )?to ([^\s,]+)`)
)

// clusterStatus is the status of a Cluster of CloudNativePG.
type clusterStatus struct {
	Phase, PhaseReason                      string
	CurrentPrimary, CurrentPrimaryTimestamp string
	TargetPrimary, TargetPrimaryTimestamp   string
	SystemID                                string
}

// primaryChange says whether the CloudNativePG operator is replacing the current primary, by a switchover or by a failover.
type primaryChange uint8

const (
	noChange primaryChange = iota
	switchoverChange
	failoverChange
)

// primaryChangeTracker determines from successive statuses of a Cluster whether its current primary is being replaced (decision 0025).
//
// Neither targetPrimary nor the phase shows that alone. The operator sets targetPrimary back to the old primary whenever targetPrimary
// names no active pod, which up to version 1.30.0 includes "pending", and then goes on with the failover. The phase, in turn, stays
// unchanged for a while after the new primary has taken over.
type primaryChangeTracker struct {
	change primaryChange
	// formerPrimary is the current primary of the last status that did not show a finished change. It is empty at the start.
	formerPrimary string
}

// observe takes the next status and returns the change that is under way.
func (t *primaryChangeTracker) observe(s clusterStatus) primaryChange {
	targetDiffers := s.TargetPrimary != s.CurrentPrimary
	phaseShowsChange := s.Phase == phaseFailover || s.Phase == phaseSwitchover
	if !targetDiffers && phaseShowsChange && t.isChangeFinished(s) {
		t.change = noChange
		return t.change
	}

	// The phase says "Switchover" also when a failover gets another target.
	failoverGoesOn := t.change == failoverChange && t.formerPrimary == s.CurrentPrimary
	switch {
	case !targetDiffers && !phaseShowsChange:
		t.change = noChange
	case failoverGoesOn, s.Phase == phaseFailover, s.TargetPrimary == pendingTarget:
		t.change = failoverChange
	default:
		t.change = switchoverChange
	}
	t.formerPrimary = s.CurrentPrimary
	return t.change
}

// isChangeFinished reports whether the failover or switchover that s.Phase shows is already over, so that s.CurrentPrimary is the new
// primary and not the one being replaced. It returns false if nothing shows which is the case. Writes then wait for the Cluster's next
// phase, or for source_ttl.
func (t *primaryChangeTracker) isChangeFinished(s clusterStatus) bool {
	if match := reasonWithSuccessor.FindStringSubmatch(s.PhaseReason); match != nil {
		return s.CurrentPrimary == match[1]
	}
	if match := reasonWithoutSuccessor.FindStringSubmatch(s.PhaseReason); match != nil {
		return s.CurrentPrimary != match[1]
	}

	// The reason is a text for people, and another version may word it differently.
	if t.formerPrimary != "" {
		return s.CurrentPrimary != t.formerPrimary
	}

	// The timestamps are the last resort, because two machines write them. An instance is promoted after it has become the target, so a
	// target that is newer than the promotion was set back to the old primary.
	promoted, promotedErr := time.Parse(time.RFC3339, s.CurrentPrimaryTimestamp)
	targeted, targetedErr := time.Parse(time.RFC3339, s.TargetPrimaryTimestamp)
	return promotedErr == nil && targetedErr == nil && !promoted.Before(targeted)
}
