package twins

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"fencepost/soak/rig/try"
)

// Difference is the first thing that the twins do not have in common.
type Difference struct {
	Script          Script // the steps that were run, up to the one that differs
	at              place
	through, direct []string
	broken          bool // the step had no end through Fencepost
}

// differ compares the lines of one place. It returns nil if they are equal.
func differ(at place, through, direct []string) *Difference {
	if slices.Equal(through, direct) {
		return nil
	}
	return &Difference{at: at, through: through, direct: direct}
}

// odd are the lines that one twin has and the other has not.
func (d *Difference) odd() (through, direct []string) {
	without := func(these, those []string) []string {
		return slices.DeleteFunc(slices.Clone(these), func(line string) bool { return slices.Contains(those, line) })
	}
	return without(d.through, d.direct), without(d.direct, d.through)
}

// closer reports whether a run with this difference has more in common with the record than one with another.
func (d *Difference) closer(other *Difference) bool {
	size := func(d *Difference) (n int) {
		for _, line := range slices.Concat(d.odd()) {
			if n++; !strings.HasPrefix(line, "complete ") { // a wrong row is no progress for making the count of rows right
				n += 2
			}
		}
		return n
	}
	return d == nil || other.at.before(d.at) || d.at == other.at && size(d) < size(other)
}

// shownLines is how many of the lines that differ are printed.
const shownLines = 20

func (d *Difference) String() string {
	where := "the final tables"
	if steps := d.Script.Steps; d.at.step < len(steps) {
		where = fmt.Sprint("step ", d.at.step)
		if messages := steps[d.at.step].Messages; d.at.message < len(messages) {
			where += fmt.Sprintf(", message %d (%s)", d.at.message, messages[d.at.message].Kind)
		}
	}
	through, direct := d.odd()
	if len(through)+len(direct) == 0 { // the order differs
		through, direct = d.through, d.direct
	}
	shown := func(lines []string) string {
		var short []string
		for _, line := range lines[:min(len(lines), shownLines)] {
			short = append(short, abridged(line))
		}
		return strings.Join(short, " | ")
	}
	return fmt.Sprintf("%sdifference in %s\n    through Fencepost: %s\n    directly:          %s",
		d.Script, where, shown(through), shown(direct))
}

// Outcome is how a script went.
type Outcome struct {
	Difference *Difference // nil: the twins are equal
	Steps      int         // that were run
	Readings   int         // messages that were answered as if their statement had been prepared later
	Replays    int         // direct runs
	Accepted   Tally       // the other documented differences
	Congestion Congestion
}

// Compare runs a script on both twins. An error is one of the rig, not of Fencepost.
func (r *Rig) Compare(ctx context.Context, s Script) (Outcome, error) {
	rec, err := r.record(ctx, s)
	if err != nil {
		return Outcome{}, err
	}
	return r.explain(rec)
}

// explain looks for an explanation with which the direct run equals the record. It keeps each change that brings the run
// closer, so it may miss some that only help together; it cannot excuse anything that PostgreSQL has not done.
func (r *Rig) explain(rec *record) (o Outcome, err error) {
	defer try.Catch(&err)
	how := explanation{readings: map[place]reading{}, reversed: map[event]bool{}}
	o = Outcome{Steps: len(rec.Steps), Replays: 1, Congestion: rec.congestion}
	best := try.Get(r.replay(rec, how))
search:
	for best.differs != nil {
		for _, trial := range alternatives(rec, how, best) {
			o.Replays++
			found, err := r.replay(rec, trial)
			if errors.Is(err, errNoReading) {
				continue
			}
			try.To(err)
			if found.differs.closer(best.differs) {
				how, best = trial, found
				continue search
			}
		}
		best.differs.Script = rec.Script
		best.differs.Script.Steps = rec.Steps[:min(best.differs.at.step+1, len(rec.Steps))]
		break
	}
	o.Difference, o.Readings, o.Accepted = best.differs, len(how.readings), best.accepted
	return o, nil
}

// alternatives are the explanations that are tried after one has led to a difference.
func alternatives(rec *record, how explanation, found findings) (all []explanation) {
	reverse := func(events ...event) {
		reversed := maps.Clone(how.reversed)
		for _, e := range events {
			reversed[e] = !reversed[e]
		}
		all = append(all, explanation{readings: how.readings, reversed: reversed, reuses: how.reuses})
	}
	for _, possible := range found.possibleReuses {
		reuses := append(slices.Clone(how.reuses), possible)
		all = append(all, explanation{readings: how.readings, reversed: how.reversed, reuses: reuses})
	}
	for _, e := range slices.Backward(found.events) {
		reverse(e)
	}
	for _, readings := range trials(rec, how.readings, found.differs, found.doubts) {
		all = append(all, explanation{readings: readings, reversed: how.reversed, reuses: how.reuses})
	}
	// A request that raced with its client's close may have run, and as if prepared later. Neither change helps alone.
	for _, e := range found.events {
		if e.kind == cancelledAtClose && !how.reversed[e] {
			all = append(all, how.withLateRun(rec, e, reading{step: now}), how.withLateRun(rec, e, reading{step: now, anew: true}))
		}
	}
	// An event may have happened at another step than the record suggests. Moving it takes two changes at once.
	for i, first := range found.events {
		for _, second := range found.events[i+1:] {
			if first.kind == second.kind && rec.Steps[first.step].Client == rec.Steps[second.step].Client {
				reverse(first, second)
			}
		}
	}
	return append(all, how.withMovedRow(rec, found)...)
}

// withMovedRow are the explanations in which an INSERT went to another table, and one SELECT is read differently too. Neither change helps
// alone, because the SELECT would then miss the row or get one too many.
func (how explanation) withMovedRow(rec *record, found findings) (all []explanation) {
	likeliest := trials(rec, how.readings, found.differs, found.doubts)[0]
	for _, second := range found.doubts {
		trial := how
		trial.readings = maps.Clone(likeliest)
		if _, isTaken := likeliest[second.place]; isTaken {
			delete(trial.readings, second.place)
		} else {
			trial.readings[second.place] = reading{step: now}
		}
		all = append(all, trial)
	}
	return all
}

// withLateRun is how, except that the request of an event was not cancelled, and its Binds had this reading.
func (how explanation) withLateRun(rec *record, cancel event, late reading) explanation {
	how.reversed = maps.Clone(how.reversed)
	how.reversed[cancel] = true
	how.readings = maps.Clone(how.readings)
	for i, m := range rec.Steps[cancel.step].Messages {
		if m.Kind == bind {
			how.readings[place{step: cancel.step, message: i}] = late
		}
	}
	return how
}

// trials are the readings with one more, or one other, that may end a difference; the likeliest come first.
func trials(rec *record, readings map[place]reading, d *Difference, doubts []doubt) (all []map[place]reading) {
	odd := strings.Join(slices.Concat(d.odd()), "\n")
	var likely, others []doubt
	for _, doubt := range slices.Backward(doubts) {
		values := rec.Steps[doubt.step].Messages[doubt.message].Values
		switch {
		case d.at.before(doubt.place), doubt.step < d.at.step && !doubt.lasting:
		case doubt.lasting && len(values) > 0 && strings.Contains(odd, values[0]): // the id of a row that differs
			likely = slices.Insert(likely, 0, doubt)
		case doubt.step == d.at.step:
			likely = append(likely, doubt)
		default:
			others = append(others, doubt)
		}
	}
	for _, group := range [][]doubt{likely, others} {
		for _, first := range []bool{true, false} {
			for _, doubt := range group {
				moments := doubt.moments[1:]
				if first {
					moments = doubt.moments[:1]
				}
				for _, moment := range moments {
					ways := []reading{{step: moment}, {step: moment, anew: true}}
					if moment == now && rec.Steps[doubt.step].Messages[doubt.message].Portal != "" {
						ways = append(ways, reading{step: now, leavesPortal: true})
					}
					for _, way := range ways {
						trial := maps.Clone(readings)
						trial[doubt.place] = way
						all = append(all, trial)
					}
				}
			}
		}
	}
	// A server process that falls behind the invalidations of others analyses all its statements anew, which the next run may not.
	return append(all, readings)
}
