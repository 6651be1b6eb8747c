package shard

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/supervision"
)

// alarm is the actor's one timer.
type alarm struct {
	timer *time.Timer
	id    uint64    // of the present setting
	at    time.Time // zero: not set
}

// set has the alarm fire at a time, unless it fires earlier anyway. The actor then gets a shardTick.
func (t *alarm) set(ctx actor.Context, now, at time.Time) {
	if !t.at.IsZero() && !at.Before(t.at) {
		return // also if that time has passed: the tick is on its way
	}
	t.stop()
	t.at = at
	t.timer = supervision.SendAfter(ctx, at.Sub(now), shardTick{t.id})
}

// fired reports whether a tick is that of the present setting, which is then used up.
func (t *alarm) fired(m shardTick) bool {
	if m.id != t.id {
		return false
	}
	t.at = time.Time{}
	return true
}

// stop makes every tick on its way a stale one.
func (t *alarm) stop() {
	if t.timer != nil {
		t.timer.Stop()
	}
	t.id++
}
