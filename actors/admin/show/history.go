package show

import (
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/lane"
)

// The counters of SHOW STATS, in its order. Times are in microseconds.
const (
	assignmentCount = iota
	xactCount
	queryCount
	received
	sent
	xactTime
	queryTime
	waitTime
	clientParseCount
	serverParseCount
	bindCount
	loginCount
	counterKinds
)

// counters are what SHOW STATS counts for one database.
type counters [counterKinds]uint64

func (c *counters) add(s *lane.Stats) {
	for i, n := range [counterKinds]uint64{s.Assignments, s.Transactions, s.Queries, s.Received, s.Sent,
		uint64(s.TransactionTime.Microseconds()), uint64(s.QueryTime.Microseconds()), uint64(s.WaitTime.Microseconds()),
		// Each Parse of a client is passed on to its server.
		s.Parses, s.Parses, s.Binds, s.Logins} {
		c[i] += n
	}
}

func (c *counters) sum(o *counters) {
	for i, n := range o {
		c[i] += n
	}
}

// average is what happened from old to c within d, as PgBouncer shows it: times of transactions and queries per
// transaction and query, all else per second. A counter that went back, because its pool is gone, counts as at rest.
func (c *counters) average(old *counters, d time.Duration) (avg counters) {
	if d <= 0 {
		return avg
	}
	var delta counters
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

// Sample is all counters at a moment, by database.
type Sample struct {
	At        time.Time
	databases map[string]*counters
}

// History keeps two samples, so that an average always covers one to two periods, as in PgBouncer. It also counts the console's own
// row of SHOW STATS. It is safe for any goroutine.
type History struct {
	mu           sync.Mutex // guards what follows
	older, newer *Sample
	own          counters
}

// Begin starts the first period, unless that has happened before.
func (h *History) Begin(at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.newer == nil {
		h.newer = &Sample{At: at}
		h.older = h.newer
	}
}

// Keep ends a period with a sample, and returns the one with which it began.
func (h *History) Keep(s *Sample) *Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.older, h.newer = h.newer, s
	return h.older
}

// CountLogin counts a login to the console.
func (h *History) CountLogin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.own[loginCount]++
}

// CountCommand counts a command at its start, so that SHOW STATS counts itself, as in PgBouncer.
func (h *History) CountCommand() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.own[xactCount]++
	h.own[queryCount]++
}

// CountAnswer counts the time and the bytes of a command that has ended.
func (h *History) CountAnswer(took time.Duration, in, out int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.own[received] += uint64(in)
	h.own[sent] += uint64(out)
	h.own[xactTime] += uint64(took.Microseconds())
	h.own[queryTime] += uint64(took.Microseconds())
}

// Sample counts what lanes report, with the console's own row.
func (h *History) Sample(rows []lane.Row) *Sample {
	s := &Sample{At: time.Now(), databases: map[string]*counters{}}
	for i := range rows {
		d := s.databases[rows[i].Pool.Database]
		if d == nil {
			d = &counters{}
			s.databases[rows[i].Pool.Database] = d
		}
		d.add(&rows[i].Stats)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	own := h.own
	s.databases[consoleDatabase] = &own
	return s
}

// LogStats logs the averages between two samples, over all databases.
func LogStats(log zerolog.Logger, old, now *Sample) {
	var from, to counters
	for name, c := range now.databases {
		if to.sum(c); old.databases[name] != nil {
			from.sum(old.databases[name])
		}
	}
	line := log.Info()
	for i, n := range to.average(&from, now.At.Sub(old.At)) {
		line = line.Uint64(statAverages[i], n)
	}
	line.Msg("stats")
}
