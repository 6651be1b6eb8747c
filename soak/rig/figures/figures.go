// Package figures collects, sums up and saves the results of soak runs, benchmarks and the demo.
package figures

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"fencepost/soak/rig/try"
)

// List collects values from any goroutine. The zero value is empty.
type List[T any] struct {
	mu  sync.Mutex // guards all
	all []T
}

// Add appends a value.
func (l *List[T]) Add(v T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, v)
}

// All returns a copy of the values so far.
func (l *List[T]) All() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all)
}

// Quantile is the value that has the share q (0 to 1) of the values below it; zero for none. The values may be in any order.
func Quantile[T cmp.Ordered](values []T, q float64) (v T) {
	if n := len(values); n > 0 {
		v = slices.Sorted(slices.Values(values))[min(int(float64(n)*q), n-1)]
	}
	return v
}

// Milliseconds keeps the fraction.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Total adds up counts.
func Total[K comparable](counts map[K]int) (n int) {
	for _, c := range counts {
		n += c
	}
	return n
}

// Ranked returns the keys, the one with the highest value first.
func Ranked[V cmp.Ordered](m map[string]V) []string {
	return slices.SortedFunc(maps.Keys(m), func(a, b string) int { return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b)) })
}

// Ranking formats each key and its value in the order of Ranked, with commas between.
func Ranking[V cmp.Ordered](m map[string]V, format string) string {
	keys := Ranked(m)
	for i, k := range keys {
		keys[i] = fmt.Sprintf(format, k, m[k])
	}
	return strings.Join(keys, ", ")
}

// Problems are the reasons why a run failed or its options were refused.
type Problems []string

// If adds a problem if bad is true.
func (p *Problems) If(bad bool, format string, args ...any) {
	if bad {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

// Unless adds a problem if ok is false.
func (p *Problems) Unless(ok bool, format string, args ...any) { p.If(!ok, format, args...) }

// Err has a line for each problem; nil for none.
func (p Problems) Err() error {
	if len(p) == 0 {
		return nil
	}
	return errors.New(strings.Join(p, "\n"))
}

// Verdict is the end of a report.
func (p Problems) Verdict() string {
	if len(p) == 0 {
		return "passed"
	}
	return "PROBLEM " + strings.Join(p, "\nPROBLEM ")
}

// Save replaces a file below dir in one step, so that an interrupted run leaves a whole one. With dir "" it does nothing.
func Save(dir, name string, b []byte) (err error) {
	defer try.Catch(&err)
	if dir == "" {
		return nil
	}
	path := filepath.Join(dir, name)
	try.To(os.MkdirAll(filepath.Dir(path), 0o755))
	try.To(os.WriteFile(path+".new", b, 0o644))
	return os.Rename(path+".new", path)
}

// SaveJSON saves v as indented JSON.
func SaveJSON(dir, name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return Save(dir, name, append(b, '\n'))
}
