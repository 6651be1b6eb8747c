package backend

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"fencepost/internal/catalog"
)

// scriptedActivity gives its answers in order, and then repeats the last one. Without any, the server has no room for the check.
type scriptedActivity struct{ answers []Activity }

func (s *scriptedActivity) Activity(context.Context, Target) (Activity, error) {
	if len(s.answers) == 0 {
		return Activity{}, errors.New("too many connections")
	}
	next := s.answers[0]
	if len(s.answers) > 1 {
		s.answers = s.answers[1:]
	}
	return next, nil
}

func TestCancelVerdicts(t *testing.T) {
	var (
		runs      = Process{PID: 1}
		wrote     = Process{PID: 1, HasXID: true}
		flushes   = Process{PID: 1, HasXID: true, WaitEvent: "WalSync"}
		waits     = Process{PID: 1, HasXID: true, WaitEvent: "SyncRep"}
		other     = Process{PID: 2, HasXID: true, WaitEvent: "SyncRep", QueryStart: "first"}
		otherNext = Process{PID: 2, HasXID: true, WaitEvent: "SyncRep", QueryStart: "second"}
		blocked   = Process{PID: 2, WaitType: "Lock"}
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
				for clientWaits, want := range map[bool]bool{false: c.forLeft, true: c.forLimit} {
					check := cancelCheck{commits: &scriptedActivity{c.answers}, pid: 1, access: c.access, clientWaits: clientWaits, standbysNamed: c.namedBefore}
					if verdict, _ := check.decide(t.Context()); verdict.allowed != want {
						t.Errorf("client waits: %t; allowed: %t, want %t", clientWaits, verdict.allowed, want)
					}
				}
			})
		})
	}
}
