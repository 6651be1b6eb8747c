package show

import (
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/lane"
)

// These index the counters of SHOW STATS, in the order of its columns. Times are in microseconds.
const (
	assignmentCount = iota
	xactCount
	queryCount
	bytesReceived
	bytesSent
	xactTime
	queryTime
	waitTime
	clientParseCount
	serverParseCount
	bindCount
	loginCount
	numCounters
)

// statsCounters holds the counters of SHOW STATS for one database.
type statsCounters [numCounters]uint64

func (c *statsCounters) addLaneStats(s *lane.Stats) {
	c[assignmentCount] += s.Assignments
	c[xactCount] += s.Transactions
	c[queryCount] += s.Queries
	c[bytesReceived] += s.Received
	c[bytesSent] += s.Sent
	c[xactTime] += uint64(s.TransactionTime.Microseconds())
	c[queryTime] += uint64(s.QueryTime.Microseconds())
	c[waitTime] += uint64(s.WaitTime.Microseconds())
	c[clientParseCount] += s.Parses
	c[serverParseCount] += s.Parses // Parse messages to servers are not counted separately.
	c[bindCount] += s.Binds
	c[loginCount] += s.Logins
}

func (c *statsCounters) addCounters(o *statsCounters) {
	for i, n := range o {
		c[i] += n
	}
}

// averageSince returns the averages between the counters old and c, which were sampled d apart. As in PgBouncer, the transaction time is
// per transaction, the query time is per query, and everything else is per second. A counter that has decreased, because its pool is gone,
// counts as unchanged.
func (c *statsCounters) averageSince(old *statsCounters, d time.Duration) (avg statsCounters) {
	if d <= 0 {
		return avg
	}
	var delta statsCounters
	for i := range c {
		if c[i] > old[i] {
			delta[i] = c[i] - old[i]
		}
		avg[i] = uint64(float64(delta[i]) / d.Seconds())
	}
	avg[xactTime], avg[queryTime] = 0, 0
	if n := delta[xactCount]; n > 0 {
		avg[xactTime] = delta[xactTime] / n
	}
	if n := delta[queryCount]; n > 0 {
		avg[queryTime] = delta[queryTime] / n
	}
	return avg
}

// StatsSample holds the values of all counters at one moment, by database.
type StatsSample struct {
	At        time.Time
	databases map[string]*statsCounters
}

// StatsHistory keeps two samples, so that after the first stats_period an average normally covers one to two periods, as in PgBouncer. It
// also holds the counters for the console's own row of SHOW STATS. It is safe for concurrent use.
type StatsHistory struct {
	mu              sync.Mutex // guards the fields below
	older, newer    *StatsSample
	consoleCounters statsCounters
}

// StartFirstPeriod starts the first period at the given time. Later calls do nothing.
func (h *StatsHistory) StartFirstPeriod(at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.newer == nil {
		h.newer = &StatsSample{At: at}
		h.older = h.newer
	}
}

// RotateSamples ends the current period with the sample s, and returns the sample from the start of that period.
func (h *StatsHistory) RotateSamples(s *StatsSample) *StatsSample {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.older = h.newer
	h.newer = s
	return h.older
}

// CountConsoleLogin counts a login to the console.
func (h *StatsHistory) CountConsoleLogin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.consoleCounters[loginCount]++
}

// CountConsoleCommand counts a command at its start, so that SHOW STATS counts itself, as in PgBouncer.
func (h *StatsHistory) CountConsoleCommand() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.consoleCounters[xactCount]++
	h.consoleCounters[queryCount]++
}

// CountConsoleResponse counts the time and the bytes of a command that has ended.
func (h *StatsHistory) CountConsoleResponse(took time.Duration, in, out int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.consoleCounters[bytesReceived] += uint64(in)
	h.consoleCounters[bytesSent] += uint64(out)
	h.consoleCounters[xactTime] += uint64(took.Microseconds())
	h.consoleCounters[queryTime] += uint64(took.Microseconds())
}

// BuildSample sums the lanes' counters by database, and adds the console's own counters. It does not store the sample.
func (h *StatsHistory) BuildSample(rows []lane.Row) *StatsSample {
	s := &StatsSample{At: time.Now(), databases: map[string]*statsCounters{}}
	for i := range rows {
		d := s.databases[rows[i].Pool.Database]
		if d == nil {
			d = &statsCounters{}
			s.databases[rows[i].Pool.Database] = d
		}
		d.addLaneStats(&rows[i].Stats)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	own := h.consoleCounters
	s.databases[consoleDatabase] = &own
	return s
}

// LogStats logs the averages between two samples, over all databases.
func LogStats(log zerolog.Logger, old, now *StatsSample) {
	var from, to statsCounters
	for name, c := range now.databases {
		to.addCounters(c)
		if old.databases[name] != nil {
			from.addCounters(old.databases[name])
		}
	}
	line := log.Info()
	for i, n := range to.averageSince(&from, now.At.Sub(old.At)) {
		line = line.Uint64(counterNames[i].average, n)
	}
	line.Msg("stats")
}
