// Package supervision decides what happens to an actor that has failed. Every parent names the strategy for its children in its props. An
// actor's name plays no part, since names contain text that clients and settings choose.
//
// A failed actor is stopped (StopStrategy), goes on with its next message (ResumeStrategy), or is restarted (RestartStrategy). An actor
// that keeps failing is restarted after a delay.
package supervision

import (
	"fmt"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
)

// StopStrategy stops a failed actor, whose sockets then close. It is for actors that are not worth restarting, such as frontends, backends
// and catalog readers. The parent reclaims the actor's resources when it receives Terminated.
func StopStrategy(log zerolog.Logger) actor.SupervisorStrategy {
	return &strategy{log: log, outcome: stopped}
}

// RestartStrategy stops all children of a failed actor and starts a new instance, which continues with the message after the failed one. It
// is for actors that can rebuild their state, such as lanes, shards, monitors and the fleet. PropsWithBackoff delays the restart if the
// actor keeps failing.
func RestartStrategy(log zerolog.Logger) actor.SupervisorStrategy {
	return &strategy{log: log, outcome: restarted}
}

// ResumeStrategy lets a failed actor continue with its next message. It is for actors whose state is their children, or stays valid
// whichever message they fail on. Examples are the parents of sessions and of lanes, the listener and the console. An actor that fails in
// Started has no valid state yet, and is restarted instead.
func ResumeStrategy(log zerolog.Logger) actor.SupervisorStrategy {
	return &strategy{log: log, outcome: resumed}
}

// PerChildStrategy is for a parent whose children are of several kinds. The function returns the strategy for the child that has failed. It
// runs as part of the parent's message handling, and must not panic.
type PerChildStrategy func(child *actor.PID) actor.SupervisorStrategy

// HandleFailure implements actor.SupervisorStrategy.
func (f PerChildStrategy) HandleFailure(system *actor.ActorSystem, sup actor.Supervisor, child *actor.PID, rs *actor.RestartStatistics, reason, message any) {
	f(child).HandleFailure(system, sup, child, rs, reason, message)
}

// The outcomes, as the log names them.
const (
	stopped   = "stopped"
	restarted = "restarted"
	resumed   = "resumed"
)

// strategy applies one outcome to every failed child, and logs the failure. It is used by pointer, because protoactor keeps a guardian's
// strategy in a map.
type strategy struct {
	log     zerolog.Logger
	outcome string

	mu          sync.Mutex                  // guards logLimiters
	logLimiters map[string]loglimit.Limiter // by actor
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
	if count, due := s.shouldLogFailure(child); due {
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

// maxLogLimiters limits the number of actors whose failures are counted for the log.
const maxLogLimiters = 1024

// shouldLogFailure counts a failure of child, and reports whether a log line is due. Each actor has its own rate limit. Under StopStrategy
// an actor fails only once, so all actors share one limit.
func (s *strategy) shouldLogFailure(child *actor.PID) (count int, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logLimiters == nil || len(s.logLimiters) >= maxLogLimiters {
		s.logLimiters = map[string]loglimit.Limiter{}
	}
	key := child.Id
	if s.outcome == stopped {
		key = ""
	}
	line := s.logLimiters[key]
	count, due = line.ShouldLog(time.Now())
	s.logLimiters[key] = line
	return count, due
}
