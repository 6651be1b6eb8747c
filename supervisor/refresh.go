package supervisor

import (
	"runtime/debug"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"fencepost/internal/config"
)

// refreshEvery is how often the files that the settings refer to are looked at.
const refreshEvery = time.Second

// refresh takes over changes of passwords, users and rules in files of their own, without a reload, until the process ends. The settings
// file is not read again: it may be in the middle of an edit. It also returns memory after a crowd, and after
// large clients.
func (s *Fencepost) refresh() {
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	tried := "" // once: what is wrong is logged, and looked at again when it has changed
	seen := ""  // at the last look: a file is read when it has stopped changing, since half of a list is a valid list too
	var crowds crowds
	var departures memoryReleaseTrigger
	gc := gcTuner{gcPercent: baseGCPercent, isInFleet: s.Config().Fleet != nil}
	limit := memoryLimitTuner{readCgroupLimit: memlimit.FromCgroup}
	for {
		limit.updateSoftLimit()
		select {
		case <-s.stopped:
			return
		case <-tick.C:
		}
		arrived, clients := int64(s.ids.Load()), s.clients.Load()
		departed := arrived - clients
		gc.adjustGCPercent(departed)
		largeClientsLeft := departures.disconnectsJustPaused(departed) && departures.isReleaseWorthwhile(clients, heapBytesFromOS())
		if crowds.passed(arrived+departed) || largeClientsLeft {
			debug.FreeOSMemory()
			departures.recordRelease(clients, heapBytesFromOS())
		}
		if now := s.config.Load().Changed(); now != seen {
			seen = now
		} else if now == "" { // The files are those in force, perhaps because an old one was put back.
			tried = ""
			s.refused.recordWatchedFilesResult(nil)
		} else if now != tried {
			tried = now
			_ = s.apply("files of the settings were read again", s.readWatchedFiles) // logged
		}
	}
}

func (s *Fencepost) readWatchedFiles() (*config.Config, error) {
	loaded, err := s.config.Load().Again()
	s.refused.recordWatchedFilesResult(err)
	return loaded, err
}

// crowds notices that many clients have come or gone, and that it is over. Queries allocate nothing, so the collector would leave
// their garbage for minutes.
type crowds struct {
	last, cleared int64 // the count at the last look, and at the last crowd
	peak          int64 // the most arrivals and departures in one second since the last crowd
	rest          int   // looks before the next crowd counts
}

const (
	crowd     = 1000 // arrivals and departures
	crowdRest = 10
)

// passed takes the number of arrivals and departures so far, once a second.
func (c *crowds) passed(count int64) bool {
	rate := count - c.last
	c.last = count
	c.peak = max(c.peak, rate)
	c.rest = max(c.rest-1, 0)
	// Clients that keep coming at the same rate would need the memory again at once.
	isOver := rate < crowd/10 && rate <= c.peak/4
	if !isOver || c.rest > 0 || count-c.cleared < crowd {
		return false
	}
	c.cleared, c.rest = count, crowdRest
	c.peak = 0
	return true
}
