package shardstate

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A fact that can change in both directions is stored with the time of its last change, and the later change wins a merge. Records are
// merged only on one machine, so all these times come from one clock.

// Timestamped is a value, and the time since which it has held.
type Timestamped[T comparable] struct {
	Value T         `json:"value"`
	Since time.Time `json:"since"`
}

// Set changes the value. Setting the same value again changes nothing.
func (l *Timestamped[T]) Set(now time.Time, value T) {
	if value != l.Value {
		*l = Timestamped[T]{value, WallTimeAfter(now, l.Since)}
	}
}

func (l Timestamped[T]) merge(other Timestamped[T]) Timestamped[T] {
	return pickByOrder(l, other, l.Since.Compare(other.Since))
}

// keyed is the type of a MergeableSet's values. The set holds at most one value for each key.
type keyed interface {
	comparable
	key() string
}

// maxSetEntries limits the size of a MergeableSet, since addresses may come and go for ever. Beyond it, the entry that changed least
// recently is dropped.
const maxSetEntries = 96

// MergeableSet is a set from which values can be removed. A removed value keeps its entry, because a merge would otherwise bring it back.
// The entries are sorted by key.
type MergeableSet[T keyed] []setEntry[T]

type setEntry[T keyed] struct {
	Timestamped[T]
	Removed bool `json:"removed,omitempty"`
}

// Values returns the values that are not removed.
func (s MergeableSet[T]) Values() (values []T) {
	for _, e := range s {
		if !e.Removed {
			values = append(values, e.Value)
		}
	}
	return values
}

// Find returns a matching value that is not removed, or nil. The value must not be changed.
func (s MergeableSet[T]) Find(matches func(T) bool) *T {
	for i := range s {
		if !s[i].Removed && matches(s[i].Value) {
			return &s[i].Value
		}
	}
	return nil
}

// Oldest is like Find, but returns the matching value that has been there longest, or the zero value.
func (s MergeableSet[T]) Oldest(matches func(T) bool) T {
	var oldest Timestamped[T]
	isFound := false
	for _, e := range s {
		isOlder := !isFound || e.Since.Before(oldest.Since)
		if isOlder && !e.Removed && matches(e.Value) {
			oldest = e.Timestamped
			isFound = true
		}
	}
	return oldest.Value
}

// Put adds a value, and replaces any value with the same key.
func (s *MergeableSet[T]) Put(now time.Time, value T) {
	if s.Find(func(present T) bool { return present == value }) == nil {
		s.change(now, value, false)
	}
}

// Remove removes the matching values.
func (s *MergeableSet[T]) Remove(now time.Time, matches func(T) bool) {
	for _, e := range *s {
		if !e.Removed && matches(e.Value) {
			s.change(now, e.Value, true)
		}
	}
}

// Replace makes the set hold exactly these values.
func (s *MergeableSet[T]) Replace(now time.Time, values []T) {
	s.Remove(now, func(present T) bool { return !slices.Contains(values, present) })
	for _, value := range values {
		s.Put(now, value)
	}
}

func (s *MergeableSet[T]) change(now time.Time, value T, removed bool) {
	var last time.Time
	for _, e := range *s {
		last = later(last, e.Since)
	}
	*s = s.merge(MergeableSet[T]{{Timestamped[T]{value, WallTimeAfter(now, last)}, removed}})
}

func (s MergeableSet[T]) merge(other MergeableSet[T]) MergeableSet[T] {
	if slices.Equal(s, other) {
		return s
	}
	key := func(e setEntry[T]) string { return e.Value.key() }
	merged := greatestPerKey(slices.Concat(s, other), maxSetEntries, key, func(a, b setEntry[T]) int { return a.Since.Compare(b.Since) })
	slices.SortFunc(merged, func(a, b setEntry[T]) int { return cmp.Compare(key(a), key(b)) })
	return merged
}

// greatestPerKey returns the greatest value for each key, the greatest first and at most limit of them. It reorders values.
func greatestPerKey[T comparable](values []T, limit int, key func(T) string, compare func(a, b T) int) (kept []T) {
	slices.SortFunc(values, func(a, b T) int { return breakTie(b, a, compare(b, a)) })
	isTaken := map[string]bool{}
	for _, value := range values {
		if !isTaken[key(value)] && len(kept) < limit {
			isTaken[key(value)] = true
			kept = append(kept, value)
		}
	}
	return kept
}

// pickByOrder returns a if order is positive, and b if it is negative. If it is 0, breakTie decides.
func pickByOrder[T comparable](a, b T, order int) T {
	if breakTie(a, b, order) < 0 {
		return b
	}
	return a
}

// breakTie returns order, unless order is 0 and the values differ. It then orders them by their text. That order is arbitrary, but it is
// the same in every process.
func breakTie[T comparable](a, b T, order int) int {
	if order != 0 || a == b {
		return order
	}
	return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b))
}

func later(a, b time.Time) time.Time { return pickByOrder(a, b, a.Compare(b)) }
