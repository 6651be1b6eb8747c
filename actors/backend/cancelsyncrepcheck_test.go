package backend

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/catalog"
)

// scriptedActivity gives its answers in order, and then repeats the last one. Without any, the server has no room for the check.
type scriptedActivity struct {
	ServerCancelCoordinator
	answers []ServerActivity
}

func (s *scriptedActivity) QueryActivity(context.Context, Target) (ServerActivity, error) {
	if len(s.answers) == 0 {
		return ServerActivity{}, errors.New("too many connections")
	}
	next := s.answers[0]
	if len(s.answers) > 1 {
		s.answers = s.answers[1:]
	}
	next.QueriedAt = time.Now()
	return next, nil
}

func TestCancelVerdicts(t *testing.T) {
	var (
		runs      = ServerProcess{PID: 1}
		wrote     = ServerProcess{PID: 1, HasXID: true}
		flushes   = ServerProcess{PID: 1, HasXID: true, WaitEvent: "WalSync"}
		delays    = ServerProcess{PID: 1, HasXID: true, WaitEvent: "CommitDelay"}
		waits     = ServerProcess{PID: 1, HasXID: true, WaitEvent: "SyncRep"}
		other     = ServerProcess{PID: 2, HasXID: true, WaitEvent: "SyncRep", QueryStart: "first"}
		otherNext = ServerProcess{PID: 2, HasXID: true, WaitEvent: "SyncRep", QueryStart: "second"}
		blocked   = ServerProcess{PID: 2, BlockingPIDs: []uint32{1}}
	)
	alone := func(p ...ServerProcess) ServerActivity { return ServerActivity{Processes: p} }
	away := func(p ...ServerProcess) ServerActivity {
		return ServerActivity{HasSyncStandbyNames: true, Processes: p}
	}
	healthy := func(p ...ServerProcess) ServerActivity {
		return ServerActivity{HasSyncStandbyNames: true, SyncStandbysConnected: true, Processes: p}
	}
	for name, c := range map[string]struct {
		access            catalog.WriteVerdict
		namedBefore       bool
		answers           []ServerActivity
		forLeft, forLimit bool // the cancel is allowed for a client that has left, and for query_timeout
	}{
		"no standbys":                      {answers: []ServerActivity{alone(wrote)}, forLeft: true, forLimit: true},
		"standbys just cleared":            {answers: []ServerActivity{alone(waits)}},
		"write, healthy standby":           {answers: []ServerActivity{healthy(runs)}, forLimit: true},
		"write, standby away":              {answers: []ServerActivity{away(runs)}},
		"write, standby stalled":           {answers: []ServerActivity{healthy(runs, other)}},
		"write, others commit":             {answers: []ServerActivity{healthy(runs, other), healthy(runs, otherNext)}, forLimit: true},
		"write that waits":                 {answers: []ServerActivity{healthy(waits)}},
		"write that is committing":         {answers: []ServerActivity{healthy(flushes), healthy(waits)}},
		"write that sleeps in its commit":  {answers: []ServerActivity{healthy(wrote), healthy(delays), healthy(waits)}},
		"write that only fills the WAL":    {answers: []ServerActivity{healthy(flushes), healthy(wrote)}, forLimit: true},
		"lock holder is checked again":     {answers: []ServerActivity{healthy(wrote, blocked), healthy(waits)}},
		"read, standby away":               {access: catalog.ProbablyReadOnly, answers: []ServerActivity{away(runs, other)}, forLeft: true, forLimit: true},
		"read that has written after all":  {access: catalog.ReadOnly, answers: []ServerActivity{away(wrote)}},
		"read behind another pooler":       {access: catalog.ReadOnly, answers: []ServerActivity{away(other)}},
		"no room, no standbys":             {forLeft: true, forLimit: true},
		"no room, write":                   {namedBefore: true},
		"no room, read of an unknown view": {namedBefore: true, access: catalog.ProbablyReadOnly},
		"no room, read":                    {namedBefore: true, access: catalog.ReadOnly, forLeft: true, forLimit: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for timedOut, want := range map[bool]bool{false: c.forLeft, true: c.forLimit} {
					check := cancelSafetyCheck{coordinator: &scriptedActivity{answers: c.answers}, pid: 1, access: c.access, isQueryTimeout: timedOut, hasSyncStandbyNames: c.namedBefore}
					if verdict, _ := check.decide(t.Context()); verdict.allowed != want {
						t.Errorf("timed out: %t; allowed: %t, want %t", timedOut, verdict.allowed, want)
					}
				}
			})
		})
	}
}

// In lockQueue a report holds a lock, a migration waits for it, and three writes wait for the migration.
const (
	reportPID = iota + 1
	migrationPID
	writePID
	secondWritePID
	thirdWritePID
)

func lockQueue() ServerActivity {
	return ServerActivity{QueriedAt: time.Now(), Processes: []ServerProcess{
		{PID: reportPID},
		{PID: migrationPID, BlockingPIDs: []uint32{reportPID}},
		{PID: writePID, BlockingPIDs: []uint32{migrationPID}},
		{PID: secondWritePID, BlockingPIDs: []uint32{migrationPID}},
		{PID: thirdWritePID, BlockingPIDs: []uint32{migrationPID}},
	}}
}

// Each case has cancels that were sent long enough ago, one that is on its way, and one that is due.
func TestCancelsInOneLockQueue(t *testing.T) {
	for name, c := range map[string]struct {
		settled, onItsWay, due uint32
		together               bool
	}{
		"a write behind a cancelled report":      {onItsWay: reportPID, due: writePID},
		"a write behind the first cancelled one": {onItsWay: writePID, due: secondWritePID},
		"a write behind a cancelled migration":   {settled: writePID, onItsWay: migrationPID, due: secondWritePID},
		"a migration ahead of a cancelled write": {settled: writePID, onItsWay: secondWritePID, due: migrationPID},
		"further writes behind one migration":    {settled: writePID, onItsWay: secondWritePID, due: thirdWritePID, together: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var commits ServerCancelCoordinator
				if c.settled != 0 {
					commits.ReserveCancel("a", c.settled, lockQueue())
					time.Sleep(2 * cancelSettleTime)
				}
				if !commits.ReserveCancel("a", c.onItsWay, lockQueue()) {
					t.Fatal("a cancel is refused while no other is on its way")
				}
				arrived := commits.TrackCancel("a", c.onItsWay)
				time.Sleep(time.Second)
				if got := commits.ReserveCancel("a", c.due, lockQueue()); got != c.together {
					t.Errorf("the cancel is allowed beside the other one: %t", got)
				}
				arrived()
				time.Sleep(2 * cancelSettleTime)
				if !commits.ReserveCancel("a", c.due, lockQueue()) {
					t.Error("the cancel is refused after the other one has settled")
				}
			})
		})
	}
}
