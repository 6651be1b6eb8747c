package supervisor

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"fencepost/actors/frontend"
)

// maxReportedApplications limits the number of applications that a shutdown logs, because clients choose their application names.
const maxReportedApplications = 50

// logSessionsEndedByDrain logs the applications whose sessions the drain had to end, the most affected first. The operator should configure
// the client-side pools of these applications.
func (s *Fencepost) logSessionsEndedByDrain() {
	replies := make(chan map[frontend.Application]int, len(s.tree.sessions))
	s.tree.toSessions(&frontend.DescribeDrained{Reply: replies})
	counts := map[frontend.Application]int{}
	total := 0
	for range s.tree.sessions {
		select {
		case ofLoop := <-replies:
			for application, count := range ofLoop {
				counts[application] += count
				total += count
			}
		case <-time.After(stopLimit):
			return
		}
	}
	applications := slices.SortedFunc(maps.Keys(counts), func(a, b frontend.Application) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a.Name, b.Name))
	})
	for _, a := range applications[:min(len(applications), maxReportedApplications)] {
		s.log.Info().Str("application_name", a.Name).Str("user", a.User).Str("database", a.Database).Int("sessions", counts[a]).Int("total", total).
			Msg("sessions ended by the shutdown")
	}
}
