package standstill

import (
	"slices"
	"time"
)

const (
	// minRecordedDelay is more than a busy scheduler usually causes, and less than the 100 ms for which a CPU quota can stop a process.
	minRecordedDelay = 50 * time.Millisecond
	maxDelays        = 60
)

// SchedulingDelay records a heartbeat of the Watch that came late, even if the delay was too short to count as a Gap.
type SchedulingDelay struct {
	At     time.Time
	Length time.Duration
}

// RecentDelays returns the last maxDelays scheduling delays, the oldest first. The result must not be modified.
func (w *Watch) RecentDelays() []SchedulingDelay {
	if all := w.delays.Load(); all != nil {
		return *all
	}
	return nil
}

func (w *Watch) recordDelay(d SchedulingDelay) {
	if d.Length < minRecordedDelay {
		return
	}
	all := slices.Concat(w.RecentDelays(), []SchedulingDelay{d})
	all = all[max(0, len(all)-maxDelays):]
	w.delays.Store(&all)
}
