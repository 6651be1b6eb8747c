package standstill

import (
	"slices"
	"time"
)

const (
	// leastDelay is more than a busy scheduler usually causes, and less than the 100 ms for which a CPU quota can stop a process.
	leastDelay = 50 * time.Millisecond
	maxDelays  = 60
)

// Delay is a beat that came late, even if by too little for a Gap.
type Delay struct {
	At     time.Time
	Length time.Duration
}

// Delays returns the last ones, the oldest first. The result must not be changed.
func (w *Watch) Delays() []Delay {
	if all := w.delays.Load(); all != nil {
		return *all
	}
	return nil
}

func (w *Watch) noteDelay(d Delay) {
	if d.Length < leastDelay {
		return
	}
	all := slices.Concat(w.Delays(), []Delay{d})
	all = all[max(0, len(all)-maxDelays):]
	w.delays.Store(&all)
}
