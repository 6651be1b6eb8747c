package supervisor

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// baseGCPercent is the usual value of GOGC. Idle sessions hold little memory and steady traffic allocates nothing, so a heap target
	// close to the live heap costs no CPU and keeps the process small.
	baseGCPercent = 50
	// Clients that connect for each transaction leave garbage, and a small heap would be collected every two hundred logins. From
	// churnDisconnectsPerSecond on, the heap therefore gets churnHeadroomBytes for garbage. New connections alone do not count, because
	// garbage that lies between long-lived sessions keeps their pages resident.
	churnDisconnectsPerSecond = 10
	churnHeadroomBytes        = 6 << 20
)

// gcTuner sets the garbage collector's target percentage, unless the environment variable GOGC is set.
type gcTuner struct {
	gcPercent           int
	lastDisconnectCount int64 // at the last tick
	// isInFleet gives the heap churnHeadroomBytes at all times, because memberlist leaves 64 kB of garbage for each packet that it
	// receives.
	isInFleet bool
}

// adjustGCPercent must be called once a second, with the number of clients that have disconnected so far. That number also counts each
// server connection that was opened, because both take their IDs from one counter.
func (c *gcTuner) adjustGCPercent(departed int64) {
	percent := baseGCPercent
	if c.needsHeadroom(departed) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		percent = gcPercentForChurn(live[0].Value.Uint64())
	}
	c.lastDisconnectCount = departed
	if percent != c.gcPercent && os.Getenv("GOGC") == "" {
		c.gcPercent = percent
		debug.SetGCPercent(percent)
	}
}

func (c *gcTuner) needsHeadroom(departed int64) bool {
	return c.isInFleet || departed-c.lastDisconnectCount >= churnDisconnectsPerSecond
}

// gcPercentForChurn returns a GOGC value that leaves about churnHeadroomBytes for garbage beside a live heap of the given size. The value
// is a multiple of baseGCPercent, since each change stops the world. Note that the runtime's minimum heap target also grows with the
// percentage.
func gcPercentForChurn(live uint64) int {
	return baseGCPercent * max(1, int(2*churnHeadroomBytes/max(live, 3<<20)))
}
