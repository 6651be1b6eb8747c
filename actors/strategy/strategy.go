// Package strategy says what becomes of an actor that failed. Every parent names the strategy for its children in its
// props; what an actor is called plays no part, since names contain what clients and settings choose.
//
// The actor is stopped (Stop), goes on with its next message (Resume), or is restarted (Restart). One that keeps failing is restarted
// after a pause.
package strategy

import (
	"fmt"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/internal/guard"
	"fencepost/internal/seldom"
)

// Stop is for frontends and backends: the actor is stopped, and its sockets close. What it held is reclaimed by its
// parent on Terminated.
func Stop(log zerolog.Logger) actor.SupervisorStrategy {
	return &strategy{log: log, outcome: stopped}
}

// Restart is for actors that rebuild what they know (lanes, shards, monitors, the fleet): a new instance goes on with the
// messages behind the one that failed, after all children were stopped. Props delays it if the actor keeps failing.
func Restart(log zerolog.Logger) actor.SupervisorStrategy {
	return &strategy{log: log, outcome: restarted}
}

// Resume is for actors whose state is their children, or is sound whatever message they failed on (parents of sessions and
// of lanes, the key table, the listener, the console): the instance goes on with the next message. One that failed in Started has no
// sound state yet, and is restarted.
func Resume(log zerolog.Logger) actor.SupervisorStrategy {
	return &strategy{log: log, outcome: resumed}
}

// ByChild is for a parent whose children are of several kinds: it chooses the strategy of the child that failed. It is
// called in the parent's turn, and must not panic.
type ByChild func(child *actor.PID) actor.SupervisorStrategy

// HandleFailure implements actor.SupervisorStrategy.
func (f ByChild) HandleFailure(system *actor.ActorSystem, sup actor.Supervisor, child *actor.PID, rs *actor.RestartStatistics, reason, message any) {
	f(child).HandleFailure(system, sup, child, rs, reason, message)
}

// The outcomes, as the log names them.
const (
	stopped   = "stopped"
	restarted = "restarted"
	resumed   = "resumed"
)

// strategy is used by pointer: the runtime keeps a guardian's in a map.
type strategy struct {
	log     zerolog.Logger
	outcome string

	mu    sync.Mutex             // guards lines
	lines map[string]seldom.Line // by actor
}

// HandleFailure implements actor.SupervisorStrategy.
func (s *strategy) HandleFailure(_ *actor.ActorSystem, sup actor.Supervisor, child *actor.PID, _ *actor.RestartStatistics, reason, message any) {
	outcome := s.outcome
	if _, atStart := message.(*actor.Started); atStart && outcome == resumed {
		outcome = restarted
	}
	if p, ok := reason.(*guard.Panic); ok {
		reason = p.Reason
	}
	if count, due := s.isDue(child); due {
		s.log.Error().Str("actor", child.Id).Str("reason", fmt.Sprint(reason)).Type("message_type", message).Str("outcome", outcome).
			Int("count", count).Msg("actor failed")
	}
	switch outcome {
	case stopped:
		sup.StopChildren(child)
	case restarted:
		sup.RestartChildren(child)
	case resumed:
		sup.ResumeChildren(child)
	}
}

// maxLines bounds the actors whose failures are counted for the log.
const maxLines = 1024

// isDue counts the failures of each actor by itself. Those that are stopped fail only once each, so they count together.
func (s *strategy) isDue(child *actor.PID) (count int, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lines == nil || len(s.lines) >= maxLines {
		s.lines = map[string]seldom.Line{}
	}
	key := child.Id
	if s.outcome == stopped {
		key = ""
	}
	line := s.lines[key]
	count, due = line.Due(time.Now())
	s.lines[key] = line
	return count, due
}
