package supervisor

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// calmPercent is GOGC. Idle sessions hold little memory and steady traffic allocates nothing: a heap target close to the live heap
	// costs no CPU and keeps the process small.
	calmPercent = 50
	// Clients that connect for each transaction leave garbage, and a small heap would be collected every two hundred logins. From churn
	// departures in a second on there is churnRoom for it, in bytes. Arrivals alone do not count: garbage between sessions that stay keeps their pages resident.
	churn     = 10
	churnRoom = 6 << 20
)

// collector sets the pace of the garbage collector, unless GOGC does.
type collector struct {
	percent  int
	departed int64 // at the last look
	// isInFleet gives churnRoom at all times, because memberlist leaves 64 kB of garbage for each packet that it receives.
	isInFleet bool
}

// look takes the number of clients that have left so far, once a second. Server connections count among them.
func (c *collector) look(departed int64) {
	percent := calmPercent
	if c.needsRoom(departed) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		percent = churnPercent(live[0].Value.Uint64())
	}
	if c.departed = departed; percent != c.percent && os.Getenv("GOGC") == "" {
		c.percent = percent
		debug.SetGCPercent(percent)
	}
}

func (c *collector) needsRoom(departed int64) bool {
	return c.isInFleet || departed-c.departed >= churn
}

// churnPercent goes in steps, since each change stops the world. The runtime's least heap target grows with the percentage, too.
func churnPercent(live uint64) int {
	return calmPercent * max(1, int(2*churnRoom/max(live, 3<<20)))
}
