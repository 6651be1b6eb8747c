package shard

import (
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/story"
	"fencepost/internal/role"
	"fencepost/internal/seldom"
)

// keptTransitions is how many are kept for the console.
const keptTransitions = 100

// history is the transitions and counters that the console shows. It outlives a restart of the actor.
type history struct {
	transitions []Transition // the last ones, oldest first
	counts      Counts
	vacancy     time.Duration // how long the shard had no primary, while the election that ends it is logged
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
	line.Str("host", t.Host).Uint64("epoch", t.Epoch).Str("elected", t.Elected).Stringer("state", t.State).
		Str("reason", t.Reason).Msg("shard: " + kind)
}

// logBug logs an event that no machine expects, at most once a minute.
func logBug(r *seldom.Line, now time.Time, log zerolog.Logger, what string) {
	if count, due := r.Due(now); due {
		log.Error().Str("what", what).Int("count", count).Msg("shard: unexpected event; assumed unsafe")
	}
}
