package report

import (
	"math"
	"time"

	"fencepost/soak/rig/figures"
)

// Kind is what a client does.
type Kind string

// The kinds. All but Other have their latencies reported.
const (
	Write Kind = "write" // a whole transaction, up to its acknowledgement
	Read  Kind = "read"
	Login Kind = "login"
	Other Kind = "other"
)

// Latency sums up the successes of one kind, in milliseconds.
type Latency struct {
	Kind  Kind    `json:"kind"`
	Count int     `json:"count"`
	P50   float64 `json:"p50_ms"`
	P95   float64 `json:"p95_ms"`
	P99   float64 `json:"p99_ms"`
	Max   float64 `json:"max_ms"`
}

// step is the ratio of a Histogram's neighbouring bounds, and so its precision.
const step = 1.02

// Histogram holds any number of times between a microsecond and some hours. The zero value is empty.
type Histogram struct {
	counts  [1200]int
	total   int
	longest time.Duration
}

// Add enters a time.
func (h *Histogram) Add(d time.Duration) {
	i := math.Ceil(math.Log(max(float64(d)/float64(time.Microsecond), 1)) / math.Log(step))
	h.counts[min(int(i), len(h.counts)-1)]++
	h.total++
	h.longest = max(h.longest, d)
}

func (h *Histogram) quantile(q float64) float64 {
	left := int(math.Ceil(float64(h.total) * q))
	for i, n := range h.counts {
		if left -= n; left <= 0 {
			return min(math.Round(math.Pow(step, float64(i)))/1000, figures.Milliseconds(h.longest))
		}
	}
	return 0
}

// Summary is the histogram's line in a report.
func (h *Histogram) Summary(kind Kind) Latency {
	return Latency{kind, h.total, h.quantile(0.5), h.quantile(0.95), h.quantile(0.99), figures.Milliseconds(h.longest)}
}
