package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// Left is a way in which members could take an old primary that lives for the primary, although others have seen its successor.
type Left string

// The ways in which one that is restarted could.
const (
	Generation Left = "generation" // its state file has a later generation, which nobody ordered, and the old timeline
	Witness    Left = "witness"    // who saw the successor is gone, and who comes back knows of it by hearsay
	Seed       Left = "seed"       // nobody is there that it could join by
)

// Lefts are all of them.
var Lefts = []Left{Generation, Witness, Seed, Rivals, Idle, Moved}

// Config is what the lab needs for it.
func (how Left) Config() Config {
	switch how {
	case Rivals:
		return Config{Standbys: 2}
	case Idle:
		return Config{}
	case Moved:
		return Config{Network: network.OfPorts, Change: func(_ int, s product.Settings) {
			main := s["shards"]["main"].(product.Section)
			main["hosts"] = main["hosts"].([]string)[:1]
		}}
	}
	return Config{State: true}
}

// LeftBehind promotes a standby beside the living primary in a way in which members may not notice, while clients write through all.
func (l *Lab) LeftBehind(ctx context.Context, how Left) (r SplitResult, err error) {
	defer try.Catch(&err)
	r = SplitResult{Split: Split{Left: how, Stays: 4 * time.Second}, Alone: l.config.Alone, Codes: map[string]int{}}
	old := l.Primary()
	began := time.Now()
	var writers Everywhere
	for _, m := range l.Members {
		writers = append(writers, l.Write("session", 2, m.Addr), l.Write("transaction", 2, m.Addr))
	}
	defer writers.End()
	try.To(writers.Await(ctx, old.Port, began))
	switch how {
	case Rivals:
		old, err = l.rivals(ctx, &r)
	case Idle:
		err = l.idleEnded(ctx, &r)
	case Moved:
		err = l.moved(ctx, &r)
	default:
		err = l.restarted(ctx, &r)
	}
	try.To(err)
	writers.End()
	for _, w := range writers {
		r.count(w, old)
	}
	for _, m := range l.Members {
		if !m.Running() {
			err = errors.Join(err, m.Start(ctx))
		}
	}
	return r, err
}

// restarted has the members that have seen the new primary lose sight of it again, and restarts one.
func (l *Lab) restarted(ctx context.Context, r *SplitResult) (err error) {
	defer try.Catch(&err)
	next, back, saw := l.standbys()[0], l.Members[0], l.Members[2]
	row := try.Get(saw.Shard(ctx))
	if r.Left == Witness {
		err = l.cutOff(l.Members[:2], next)
	} else {
		err = back.Kill()
	}
	began := time.Now()
	try.To(errors.Join(err, next.Promote(ctx)))
	r.Promoted = time.Now()
	try.To(r.sees(ctx, []*Member{saw}, next, began))
	try.To(l.loseSight(ctx, r.Left, row, next))
	r.Restarted = time.Now()
	err = back.Start(ctx)
	err = cmp.Or(err, until(ctx, time.Now().Add(r.Stays))) // a slow start must not shorten the time in which the member is watched
	if next.Frozen() {                                     // clients may wait for it
		err = errors.Join(err, next.Thaw())
	}
	return err
}

// loseSight leaves nobody who sees the new primary, once all that could hear of it have. before is the shard as it was.
func (l *Lab) loseSight(ctx context.Context, how Left, before map[string]string, next *Server) (err error) {
	defer try.Catch(&err)
	back, others := l.Members[0], l.Members[1:]
	if how == Witness {
		others = l.Members[:2]
	}
	if !l.config.Alone || how != Witness {
		try.To(l.knowBetter(ctx, others, before["floor"]))
	}
	if how == Witness {
		return errors.Join(l.Members[2].Kill(), l.Members[1].Kill(), back.Kill())
	}
	if err := next.Freeze(); err != nil || how == Seed {
		return err
	}
	generation := try.Get(strconv.Atoi(before["generation"]))
	return os.WriteFile(l.StateFile(back.Name), fmt.Appendf(nil, `{"system_identifier":%q,"generation":%d,"timeline":%s}`,
		before["system_identifier"], generation+1, before["floor"]), 0o600)
}

// knowBetter waits until members have another floor than before, and have written it to their state files.
func (l *Lab) knowBetter(ctx context.Context, members []*Member, floor string) error {
	for _, m := range members {
		err := poll.EventuallyIn(ctx, func() (bool, error) {
			row, err := m.Shard(ctx)
			return row["floor"] != floor && l.hasSaved(m, row["floor"]), err
		})
		if err != nil {
			return fmt.Errorf("%s has not heard of the new primary, or has not saved that: %w", m.Name, err)
		}
	}
	return nil
}

// hasSaved reports whether a member's state file has the timeline, as its own observation or as another member's report.
func (l *Lab) hasSaved(m *Member, timeline string) bool {
	type record struct{ Timeline json.Number }
	var state struct {
		record
		Claims []record
	}
	text, err := os.ReadFile(l.StateFile(m.Name))
	if err != nil || json.Unmarshal(text, &state) != nil {
		return false
	}
	return slices.Contains(append(state.Claims, state.record), record{json.Number(timeline)})
}
