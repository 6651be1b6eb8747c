package selfcheck

const (
	// maxLockCheckTicks is the longest interval, in ticks, between two lock checks of statements that were merely slow.
	maxLockCheckTicks = 10
	// backoffResetTicks is how many ticks a lock check must be overdue for the back-off to be reset. It is long, because otherwise the gaps
	// between short reporting queries would reset the back-off, and each such query would cause a check.
	backoffResetTicks = 60
)

// lockCheckBackoff decides when slow statements are checked for lock waits. Only the server knows whether a statement waits for a lock. A
// member that always has some slow statements therefore queries the server less and less often, until their number exceeds its earlier
// peak.
type lockCheckBackoff struct {
	peakSlowStatements int // the most slow statements seen at one time
	intervalTicks      int // the current interval between two checks
	nextCheckTick      int // the first tick at which a check is due
}

func (p *lockCheckBackoff) isCheckDue(tick, slow int) bool {
	if slow == 0 {
		return false
	}
	if slow > p.peakSlowStatements || tick >= p.nextCheckTick+backoffResetTicks {
		*p = lockCheckBackoff{peakSlowStatements: slow}
	}
	return tick >= p.nextCheckTick
}

func (p *lockCheckBackoff) recordCheck(tick int) {
	p.intervalTicks = min(max(2*p.intervalTicks, troubledIntervalTicks), maxLockCheckTicks)
	p.nextCheckTick = tick + p.intervalTicks
}
