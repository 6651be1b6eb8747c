package routine

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestExcusesWhenAllProcessesStop(t *testing.T) {
	checkScenes(t, sparesAll, []scene{
		{"failure before the exit", "1 failed", func(s *timedSample) {
			s.noteAllStop(time.Now().Add(time.Second))
			s.addRequest(s.defaults, errBroken)
		}},
		{"lost cancel before the exit", "broken", func(s *timedSample) {
			s.noteAllStop(time.Now().Add(time.Second))
			s.addLostCancel(time.Now(), errBroken)
		}},
		{"both at the exit", "", func(s *timedSample) {
			s.noteAllStop(time.Now())
			s.addRequest(s.configured, errBroken)
			s.addLostCancel(time.Now(), errBroken)
		}},
		{"failure in the next stage", "1 failed", func(s *timedSample) {
			s.noteAllStop(time.Now())
			s.begin("next", sparesAll)
			s.countConnections(1)
			s.addRequest(s.configured, errBroken)
		}},
		{"second holder beside one from before the signal", "two jobs", func(s *timedSample) {
			s.noteAllStop(time.Now())
			s.takeLock()
		}},
		{"second holder beside one from after the signal", "", func(s *timedSample) {
			s.releaseLock()
			s.noteAllStop(time.Now())
			s.takeLock()
			s.noteAllStarted()
			s.takeLock()
		}},
	})
}

func TestNoPlannedStepExcusesAnUnknownOutcome(t *testing.T) {
	unknown := &pgconn.PgError{Code: "08007"}
	checkScenes(t, sparesConfigured, []scene{
		{"at the exit", "08007", func(s *timedSample) {
			s.noteAllStop(time.Now())
			s.addRequest(s.configured, unknown)
		}},
		{"a pool with its defaults", "08007", func(s *timedSample) { s.addRequest(s.defaults, unknown) }},
		{"a worker", "08007", func(s *timedSample) { s.addDisconnect(s.configured, unknown) }},
		{"a worker's ordinary end", "", func(s *timedSample) { s.addDisconnect(s.configured, &pgconn.PgError{Code: "57P01"}) }},
	})
	checkScenes(t, sparesNobody, []scene{
		{"in a failover", "", func(s *timedSample) { s.addRequest(s.configured, unknown) }},
	})
}

func TestKillExcusesOnlyWhatWasUnderWay(t *testing.T) {
	kill := func(s *timedSample) {
		time.Sleep(time.Second)
		s.beginKill()
		s.endKill()
		time.Sleep(time.Second)
	}
	checkScenes(t, sparesNobody, []scene{
		{"a cancel and a lock from before", "", func(s *timedSample) {
			sent := time.Now()
			kill(s)
			s.addLostCancel(sent, errBroken)
			s.takeLock()
		}},
		{"a later cancel", "broken", func(s *timedSample) {
			kill(s)
			s.addLostCancel(time.Now(), errBroken)
		}},
		{"a later lock", "two jobs", func(s *timedSample) {
			kill(s)
			s.takeLock()
			s.takeLock()
		}},
	})
}

func TestLockLastsUntilItsDeadline(t *testing.T) {
	hold := func(from, until time.Duration) func(*timedSample) {
		return func(s *timedSample) {
			signal := time.Now()
			s.noteAllStop(signal)
			s.noteLockDeadline(signal.Add(8 * time.Second))
			time.Sleep(until)
			s.addLostLock(s.configured, signal.Add(from), errBroken)
		}
	}
	checkScenes(t, sparesAll, []scene{
		{"lost before it", "lost its lock", hold(-time.Minute, 7*time.Second)},
		{"lost at it", "", hold(-time.Minute, 8*time.Second)},
		{"taken after it", "lost its lock", hold(9*time.Second, 10*time.Second)},
	})
}
