package routine

import (
	"testing"
	"time"

	"fencepost/soak/routine/pools"
)

// starve leaves a client unserved while the direct client writes.
func (s *timedSample) starve(c *client, d time.Duration) {
	s.beginGap(c)
	for range d / workerPause {
		time.Sleep(workerPause)
		s.addDirectWrite()
	}
}

func TestGapsBesideTheDirectClient(t *testing.T) {
	checkScenes(t, sparesNobody, []scene{
		{"at the limit", "", func(s *timedSample) { s.starve(s.defaults, 5*time.Second) }},
		{"beyond the limit", "not served for 5.1 s", func(s *timedSample) { s.starve(s.defaults, 5100*time.Millisecond) }},
		{"served in between", "", func(s *timedSample) {
			s.starve(s.defaults, 4*time.Second)
			s.endGap(s.defaults)
			s.starve(s.defaults, 4*time.Second)
		}},
		{"failed in between", "8.0 s", func(s *timedSample) {
			s.starve(s.defaults, 4*time.Second)
			s.addRequest(s.defaults, errBroken)
			s.starve(s.defaults, 4*time.Second)
		}},
		{"across two stages", "8.0 s", func(s *timedSample) {
			s.starve(s.defaults, 4*time.Second)
			s.begin("next", sparesNobody)
			s.countConnections(1)
			s.starve(s.defaults, 4*time.Second)
		}},
		{"a report's own time does not count", "6.0 s", func(s *timedSample) {
			s.defaults.ownTime = 30 * time.Second
			s.starve(s.defaults, 36*time.Second)
		}},
		{"the server is down", "", func(s *timedSample) {
			s.beginGap(s.defaults)
			time.Sleep(time.Minute)
			s.starve(s.defaults, 4*time.Second)
		}},
		{"only the pause does not count", "6.1 s", func(s *timedSample) {
			s.pauseUntil(time.Now().Add(10 * time.Second))
			s.starve(s.defaults, 16*time.Second)
		}},
		{"psycopg_pool sleeps despite a linger", "7.0 s", func(s *timedSample) { s.starve(s.clientOf(pools.PsycopgPool), 7*time.Second) }},
		{"only pools that sleep get longer after an exit", "pool by list", func(s *timedSample) {
			s.noteAllStop(time.Now())
			s.beginGap(s.configured)
			s.beginGap(s.clientOf(pools.HikariCP))
			s.starve(s.clientOf(pools.PsycopgPool), 10*time.Second)
		}},
		{"only psycopg_pool gets longer after a kill", "HikariCP", func(s *timedSample) {
			s.current().name = "kill"
			s.beginGap(s.clientOf(pools.HikariCP))
			s.starve(s.clientOf(pools.PsycopgPool), 10*time.Second)
		}},
		{"a report may be held before the exits", "10.1 s", func(s *timedSample) {
			s.noteAllStop(time.Now())
			for _, c := range []*client{s.configured, s.defaults} {
				c.name = reportsName
				c.ownTime = 3 * time.Second
			}
			s.starve(s.defaults, 100*time.Millisecond)
			s.starve(s.configured, 13*time.Second)
		}},
		{"psycopg_pool sleeps for too long", "11.0 s", func(s *timedSample) {
			s.noteAllStop(time.Now())
			s.starve(s.clientOf(pools.PsycopgPool), 11*time.Second)
		}},
	})
}
