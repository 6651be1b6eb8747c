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
	ServerCommits
	answers []Activity
}

func (s *scriptedActivity) Activity(context.Context, Target) (Activity, error) {
	if len(s.answers) == 0 {
		return Activity{}, errors.New("too many connections")
	}
	next := s.answers[0]
	if len(s.answers) > 1 {
		s.answers = s.answers[1:]
	}
	next.Asked = time.Now()
	return next, nil
}

func TestCancelVerdicts(t *testing.T) {
	var (
		runs      = Process{PID: 1}
		wrote     = Process{PID: 1, HasXID: true}
		flushes   = Process{PID: 1, HasXID: true, WaitEvent: "WalSync"}
		delays    = Process{PID: 1, HasXID: true, WaitEvent: "CommitDelay"}
		waits     = Process{PID: 1, HasXID: true, WaitEvent: "SyncRep"}
		other     = Process{PID: 2, HasXID: true, WaitEvent: "SyncRep", QueryStart: "first"}
		otherNext = Process{PID: 2, HasXID: true, WaitEvent: "SyncRep", QueryStart: "second"}
		blocked   = Process{PID: 2, Blockers: []uint32{1}}
	)
	alone := func(p ...Process) Activity { return Activity{Processes: p} }
	away := func(p ...Process) Activity { return Activity{StandbysNamed: true, Processes: p} }
	healthy := func(p ...Process) Activity {
		return Activity{StandbysNamed: true, StandbyConnected: true, Processes: p}
	}
	for name, c := range map[string]struct {
		access            catalog.Access
		namedBefore       bool
		answers           []Activity
		forLeft, forLimit bool // the cancel is allowed for a client that has left, and for query_timeout
	}{
		"no standbys":                      {answers: []Activity{alone(wrote)}, forLeft: true, forLimit: true},
		"standbys just cleared":            {answers: []Activity{alone(waits)}},
		"write, healthy standby":           {answers: []Activity{healthy(runs)}, forLimit: true},
		"write, standby away":              {answers: []Activity{away(runs)}},
		"write, standby stalled":           {answers: []Activity{healthy(runs, other)}},
		"write, others commit":             {answers: []Activity{healthy(runs, other), healthy(runs, otherNext)}, forLimit: true},
		"write that waits":                 {answers: []Activity{healthy(waits)}},
		"write that is committing":         {answers: []Activity{healthy(flushes), healthy(waits)}},
		"write that sleeps in its commit":  {answers: []Activity{healthy(wrote), healthy(delays), healthy(waits)}},
		"write that only fills the WAL":    {answers: []Activity{healthy(flushes), healthy(wrote)}, forLimit: true},
		"lock holder is checked again":     {answers: []Activity{healthy(wrote, blocked), healthy(waits)}},
		"read, standby away":               {access: catalog.SeemsToRead, answers: []Activity{away(runs, other)}, forLeft: true, forLimit: true},
		"read that has written after all":  {access: catalog.OnlyReads, answers: []Activity{away(wrote)}},
		"read behind another pooler":       {access: catalog.OnlyReads, answers: []Activity{away(other)}},
		"no room, no standbys":             {forLeft: true, forLimit: true},
		"no room, write":                   {namedBefore: true},
		"no room, read of an unknown view": {namedBefore: true, access: catalog.SeemsToRead},
		"no room, read":                    {namedBefore: true, access: catalog.OnlyReads, forLeft: true, forLimit: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for timedOut, want := range map[bool]bool{false: c.forLeft, true: c.forLimit} {
					check := cancelCheck{commits: &scriptedActivity{answers: c.answers}, pid: 1, access: c.access, timedOut: timedOut, standbysNamed: c.namedBefore}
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

func lockQueue() Activity {
	return Activity{Asked: time.Now(), Processes: []Process{
		{PID: reportPID},
		{PID: migrationPID, Blockers: []uint32{reportPID}},
		{PID: writePID, Blockers: []uint32{migrationPID}},
		{PID: secondWritePID, Blockers: []uint32{migrationPID}},
		{PID: thirdWritePID, Blockers: []uint32{migrationPID}},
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
				var commits ServerCommits
				if c.settled != 0 {
					commits.Claim("a", c.settled, lockQueue())
					time.Sleep(2 * settling)
				}
				if !commits.Claim("a", c.onItsWay, lockQueue()) {
					t.Fatal("a cancel is refused while no other is on its way")
				}
				arrived := commits.Cancelling("a", c.onItsWay)
				time.Sleep(time.Second)
				if got := commits.Claim("a", c.due, lockQueue()); got != c.together {
					t.Errorf("the cancel is allowed beside the other one: %t", got)
				}
				arrived()
				time.Sleep(2 * settling)
				if !commits.Claim("a", c.due, lockQueue()) {
					t.Error("the cancel is refused after the other one has settled")
				}
			})
		})
	}
}
