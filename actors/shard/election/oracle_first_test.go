package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// What the oracle knows of the rules in firstelection.go.

// firstFacts are about the time since a start or a standstill.
type firstFacts struct {
	hasElected bool
	answeredAt time.Time // when a server first answered out of recovery
}

// awaitsRival reports whether the writer of the evidence p has to wait for another host.
func (o *oracle) awaitsRival(p role.Observation) bool {
	isInTime := !o.first.answeredAt.IsZero() && o.now.Sub(o.first.answeredAt) < o.cfg.UnhealthyAfter
	if o.first.hasElected || !isInTime || p.NoTimelines {
		return false
	}
	return slices.ContainsFunc(o.list, func(c HostConfig) bool {
		f := o.facts[c.Host]
		hasToldRole := f.last.Verdict != role.Unknown && f.last.Lacks() == ""
		return c.Host != p.Host && (c.Role == RoleAuto || c.Role == RolePrimary) && !hasToldRole && !f.isClosed
	})
}

// mayBeVouchedFor reports whether the election may go ahead without that wait.
func (o *oracle) mayBeVouchedFor(p role.Observation) bool {
	wasStandby := slices.ContainsFunc(o.facts[p.Host].foreign, func(ob role.Observation) bool { return ob.Verdict == role.InRecovery })
	return wasStandby || o.seat.Host != "" && o.seat.Timeline == p.Timeline
}
