package senterrors

import (
	"maps"
	"time"
)

// Class is what errors are counted by. Only a client with a pool has its names here, because others can make them up.
type Class struct{ Shard, Database, ServerUser, Kind string }

// Total is the number of errors of a class in the last Window, which is measured in whole seconds.
type Total struct {
	Class
	Count int
}

const windowSeconds = int64(Window / time.Second)

// perSecond has the counts of the seconds up to latest, in a ring.
type perSecond struct {
	latest int64
	counts [windowSeconds]int32
}

func (p *perSecond) advance(second int64) {
	for s := max(p.latest, second-windowSeconds) + 1; s <= second; s++ {
		p.counts[s%windowSeconds] = 0
	}
	p.latest = second
}

func (p *perSecond) sum() (total int) {
	for _, n := range p.counts {
		total += int(n)
	}
	return total
}

// totals counts errors, also those of which no entry is kept. It has at most Capacity classes.
type totals struct {
	began   time.Time
	byClass map[Class]*perSecond
	// swept is the second in which old classes were last removed, and dropped is when an error last found no place.
	swept   int64
	dropped time.Time
}

func (t *totals) second(now time.Time) int64 { return int64(now.Sub(t.began) / time.Second) }

// add returns the new total of the class.
func (t *totals) add(to Recipient, kind string, now time.Time) int {
	if t.byClass == nil {
		t.began, t.byClass = now, map[Class]*perSecond{}
	}
	class := Class{Kind: kind}
	if to.Shard != "" {
		class = Class{to.Shard, to.Database, to.ServerUser, kind}
	}
	second := t.second(now)
	if second != t.swept {
		t.swept = second
		maps.DeleteFunc(t.byClass, func(_ Class, p *perSecond) bool { return second-p.latest >= windowSeconds })
	}
	p := t.byClass[class]
	if p == nil && len(t.byClass) == Capacity {
		t.dropped = now
		return 0
	}
	if p == nil {
		p = &perSecond{}
		t.byClass[class] = p
	}
	p.advance(second)
	p.counts[second%windowSeconds]++
	return p.sum()
}

func (t *totals) recent(now time.Time) (all []Total) {
	for class, p := range t.byClass {
		window := *p
		window.advance(t.second(now))
		total := Total{Class: class, Count: window.sum()}
		if total.Count > 0 {
			all = append(all, total)
		}
	}
	return all
}
