package shard

import (
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/story"
	"fencepost/internal/loglimit"
	"fencepost/internal/role"
)

// keptTransitions is how many are kept for the console.
const keptTransitions = 100

// history is the transitions and counters that the console shows. It outlives a restart of the actor.
type history struct {
	transitions []Transition // the last ones, oldest first
	counts      Counts
	vacancy     time.Duration // how long the shard had no primary, while the election that ends it is logged
	hasStarted  bool          // The first search for the primary is over, with or without one.
}

func (h *history) add(t Transition) {
	if over := len(h.transitions) + 1 - keptTransitions; over > 0 {
		h.transitions = append(h.transitions[:0], h.transitions[over:]...)
	}
	h.transitions = append(h.transitions, t)
}

// logTransition logs a transition and keeps it for the console.
func (a *decider) logTransition(now time.Time, level zerolog.Level, kind string, host role.Host, reason string) {
	v := a.mem.view
	t := Transition{At: now, Epoch: v.Epoch, Kind: kind, Host: string(host), Elected: string(v.Elected), State: a.health.State(), Reason: reason}
	a.mem.history.add(t)
	if kind == "state" {
		a.cfg.Shard.Stories.Note(story.Event{At: now, Kind: t.State.String(), Host: t.Host, Text: reason})
	} else if kind != "view" { // a story follows the published view
		a.cfg.Shard.Stories.Note(story.Event{At: now, Kind: kind, Host: t.Host, Text: reason})
	}
	line := a.log.WithLevel(level).Uint32("timeline", v.Floor.Timeline)
	if d := a.mem.history.vacancy; d > 0 {
		a.mem.history.vacancy = 0
		line.Float64("without_primary_seconds", float64(d.Milliseconds())/1000)
	}
	state := t.State.String()
	if !a.mem.history.hasStarted && t.State == health.Unhealthy {
		state = StartingInLog
	}
	line.Str("host", t.Host).Uint64("epoch", t.Epoch).Str("elected", t.Elected).Str("state", state).
		Str("reason", t.Reason).Msg("shard: " + kind)
}

// StartingInLog is the state that the log gives a shard during its first search for the primary. Every shard begins as unhealthy,
// which would alarm the reader at each start.
const StartingInLog = "starting"

// noteEndOfStart ends that search when a primary is elected. If every host has answered or failed and there is none, it logs why.
func (a *decider) noteEndOfStart(now time.Time, rows []election.HostRow) {
	h := &a.mem.history
	if h.hasStarted || a.election.View().Elected != "" {
		h.hasStarted = true
		return
	}
	awaitsHost := slices.ContainsFunc(rows, func(r election.HostRow) bool { return r.Pending })
	if len(rows) == 0 || awaitsHost || a.election.Waiting() || !a.mem.peers.ready {
		return
	}
	h.hasStarted = true
	if slices.ContainsFunc(rows, func(r election.HostRow) bool { return r.Role != election.RoleReplica }) {
		a.logTransition(now, zerolog.WarnLevel, "view", "", a.election.Explain(now).Tell(now))
	}
}

// logBug logs an event that no machine expects, at most once a minute.
func logBug(r *loglimit.Limiter, now time.Time, log zerolog.Logger, what string) {
	if count, due := r.ShouldLog(now); due {
		log.Error().Str("what", what).Int("count", count).Msg("shard: unexpected event; assumed unsafe")
	}
}
