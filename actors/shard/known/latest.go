package known

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A fact that can change in both directions carries the time of its last change, and the later change wins. Records meet only on
// one machine, so there is one clock.

// Latest is a value, and the time since which it has held.
type Latest[T comparable] struct {
	Value T         `json:"value"`
	Since time.Time `json:"since"`
}

// Set changes the value. Setting the same value again changes nothing.
func (l *Latest[T]) Set(now time.Time, value T) {
	if value != l.Value {
		*l = Latest[T]{value, StampAfter(now, l.Since)}
	}
}

func (l Latest[T]) merge(other Latest[T]) Latest[T] {
	return greater(l, other, l.Since.Compare(other.Since))
}

// keyed is a value of which a Set has one for each key.
type keyed interface {
	comparable
	key() string
}

// maxEntries bounds a Set, since addresses may come and go for ever. The entry that changed least recently makes room.
const maxEntries = 96

// Set is a set from which values can be removed. A removed value keeps its entry, because a merge would otherwise bring it back.
// The entries are sorted by key.
type Set[T keyed] []entry[T]

type entry[T keyed] struct {
	Latest[T]
	Removed bool `json:"removed,omitempty"`
}

// Values returns the values that are not removed.
func (s Set[T]) Values() (values []T) {
	for _, e := range s {
		if !e.Removed {
			values = append(values, e.Value)
		}
	}
	return values
}

// Find returns a matching value that is not removed, or nil. The value must not be changed.
func (s Set[T]) Find(matches func(T) bool) *T {
	for i := range s {
		if !s[i].Removed && matches(s[i].Value) {
			return &s[i].Value
		}
	}
	return nil
}

// Oldest is like Find, but returns the matching value that has been there longest, or the zero value.
func (s Set[T]) Oldest(matches func(T) bool) T {
	var oldest Latest[T]
	isFound := false
	for _, e := range s {
		isOlder := !isFound || e.Since.Before(oldest.Since)
		if isOlder && !e.Removed && matches(e.Value) {
			oldest = e.Latest
			isFound = true
		}
	}
	return oldest.Value
}

// Put adds a value, in place of one with the same key.
func (s *Set[T]) Put(now time.Time, value T) {
	if s.Find(func(present T) bool { return present == value }) == nil {
		s.change(now, value, false)
	}
}

// Remove removes the matching values.
func (s *Set[T]) Remove(now time.Time, matches func(T) bool) {
	for _, e := range *s {
		if !e.Removed && matches(e.Value) {
			s.change(now, e.Value, true)
		}
	}
}

// Replace makes the set hold exactly these values.
func (s *Set[T]) Replace(now time.Time, values []T) {
	s.Remove(now, func(present T) bool { return !slices.Contains(values, present) })
	for _, value := range values {
		s.Put(now, value)
	}
}

func (s *Set[T]) change(now time.Time, value T, removed bool) {
	var last time.Time
	for _, e := range *s {
		last = later(last, e.Since)
	}
	*s = s.merge(Set[T]{{Latest[T]{value, StampAfter(now, last)}, removed}})
}

func (s Set[T]) merge(other Set[T]) Set[T] {
	if slices.Equal(s, other) {
		return s
	}
	key := func(e entry[T]) string { return e.Value.key() }
	merged := best(slices.Concat(s, other), maxEntries, key, func(a, b entry[T]) int { return a.Since.Compare(b.Since) })
	slices.SortFunc(merged, func(a, b entry[T]) int { return cmp.Compare(key(a), key(b)) })
	return merged
}

// best returns the greatest value for each key, the greatest first and at most limit of them. It reorders values.
func best[T comparable](values []T, limit int, key func(T) string, compare func(a, b T) int) (kept []T) {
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

// greater returns a if order is positive, and b if it is negative.
func greater[T comparable](a, b T, order int) T {
	if breakTie(a, b, order) < 0 {
		return b
	}
	return a
}

// breakTie orders different values of the same rank by their text. That means nothing, but every process chooses alike.
func breakTie[T comparable](a, b T, order int) int {
	if order != 0 || a == b {
		return order
	}
	return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b))
}

func later(a, b time.Time) time.Time { return greater(a, b, a.Compare(b)) }
