package kubernetes

import (
	"slices"
	"time"
)

// This file says what applications and operators may notice of a stage. No promise excuses a wrong write or a failed container.

// promise is that of a stage. The zero value allows nothing.
type promise struct {
	failures   allowance
	mayFire    []string // alerts that are right to fire during the stage
	mayNotPend []string // alerts that count even if they are only pending
}

// allowance says which requests may fail.
type allowance int

const (
	noRequest allowance = iota
	requestsDuringShutdown
	anyRequest
)

var (
	// unnoticed is the promise of docs/fleet.md for restarts, switchovers and pools that have their one setting.
	unnoticed = promise{}

	// unnoticedChange is that of a rollout during which the pods' settings differ. The run's short drain times end it before these
	// alerts could fire. With the chart's own times, one that is pending could go on to fire.
	unnoticedChange = promise{mayNotPend: []string{"FencepostWriteSettingsDiffer", "FencepostSettingsDiffer"}}

	// endsSessions is that of pods that have no other pod to send their clients to.
	endsSessions = promise{failures: anyRequest}

	// losesOnePod is that of a pod that gets no time to drain. The others must serve all requests once it is gone.
	losesOnePod = promise{failures: requestsDuringShutdown}

	// waitsForPromotion lets the requests fail that were under way when the primary stopped. Later ones must wait for the next primary.
	waitsForPromotion = promise{failures: requestsDuringShutdown}

	// waitsForAddress is the same, but CoreDNS can hide the primary for long enough to raise an alert.
	waitsForAddress = promise{failures: requestsDuringShutdown, mayFire: []string{"FencepostNoPrimary"}}
)

type period struct{ from, to time.Time }

func (p period) overlaps(other period) bool {
	return p.from.Before(other.to) && other.from.Before(p.to)
}

func (p period) length() time.Duration { return p.to.Sub(p.from) }

// excuses reports whether a request was allowed to fail. The shutdown is that of the primary or a pod, or the zero value.
func (p promise) excuses(failed request, shutdown period) bool {
	switch p.failures {
	case anyRequest:
		return true
	case requestsDuringShutdown:
		return failed.overlaps(shutdown)
	default:
		return false
	}
}

func (p promise) allows(a alert) bool {
	switch a.state {
	case pending:
		return !slices.Contains(p.mayNotPend, a.name)
	case firing:
		return slices.Contains(p.mayFire, a.name)
	default:
		return false
	}
}
