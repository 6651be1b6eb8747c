package senterrors

import (
	"maps"
	"time"
)

// CountKey identifies a class of errors that are counted together. Shard, Database and ServerUser are set only for a client that has a
// pool, because other clients can make up any number of names.
type CountKey struct{ Shard, Database, ServerUser, Kind string }

// WindowCount is the number of errors with one CountKey in the last RetentionWindow. The window is measured in whole seconds.
type WindowCount struct {
	CountKey
	Count int
}

const windowSeconds = int64(RetentionWindow / time.Second)

// perSecondCounts is a ring with one count for each second of the window. The field latest is the window's last second.
type perSecondCounts struct {
	latest int64
	counts [windowSeconds]int32
}

func (p *perSecondCounts) advance(second int64) {
	for s := max(p.latest, second-windowSeconds) + 1; s <= second; s++ {
		p.counts[s%windowSeconds] = 0
	}
	p.latest = second
}

func (p *perSecondCounts) sum() (total int) {
	for _, n := range p.counts {
		total += int(n)
	}
	return total
}

// windowCounters counts errors by CountKey, including the errors for which no Entry is kept. It holds at most Capacity keys.
type windowCounters struct {
	began   time.Time
	byClass map[CountKey]*perSecondCounts
	// lastSweepSecond is the second in which expired keys were last removed. lastDroppedAt is when an error last went uncounted because
	// byClass was full.
	lastSweepSecond int64
	lastDroppedAt   time.Time
}

func (t *windowCounters) second(now time.Time) int64 { return int64(now.Sub(t.began) / time.Second) }

// add counts one error, and returns the new total of its CountKey within the window. It returns 0 if there is no space for a new key.
func (t *windowCounters) add(to Recipient, kind string, now time.Time) int {
	if t.byClass == nil {
		t.began = now
		t.byClass = map[CountKey]*perSecondCounts{}
	}
	class := CountKey{Kind: kind}
	if to.Shard != "" {
		class = CountKey{to.Shard, to.Database, to.ServerUser, kind}
	}
	second := t.second(now)
	if second != t.lastSweepSecond {
		t.lastSweepSecond = second
		maps.DeleteFunc(t.byClass, func(_ CountKey, p *perSecondCounts) bool { return second-p.latest >= windowSeconds })
	}
	p := t.byClass[class]
	if p == nil && len(t.byClass) == Capacity {
		t.lastDroppedAt = now
		return 0
	}
	if p == nil {
		p = &perSecondCounts{}
		t.byClass[class] = p
	}
	p.advance(second)
	p.counts[second%windowSeconds]++
	return p.sum()
}

func (t *windowCounters) recent(now time.Time) (all []WindowCount) {
	for class, p := range t.byClass {
		window := *p
		window.advance(t.second(now))
		total := WindowCount{CountKey: class, Count: window.sum()}
		if total.Count > 0 {
			all = append(all, total)
		}
	}
	return all
}
