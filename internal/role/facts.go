package role

import (
	"fmt"
	"strings"
	"time"
)

// Facts are told to people together: what each host of a shard said last, above all.
type Facts []Fact

// Tell joins them, each with how long ago that was, if its time is known.
func (f Facts) Tell(now time.Time) string {
	parts := make([]string, len(f))
	for i, x := range f {
		parts[i] = x.Why
		if !x.At.IsZero() {
			parts[i] += fmt.Sprintf(" (%v ago)", max(0, now.Sub(x.At)).Round(10*time.Millisecond))
		}
	}
	return strings.Join(parts, "; ")
}
