package watch

import (
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

// rate is a share of one core of a server. What was not used can be saved up for as long as the window.
type rate struct {
	percent float64
	window  time.Duration
}

var (
	// totalRate bounds all reads on one server, and calmRate those of them that are not urgent.
	totalRate = rate{20, time.Minute}
	calmRate  = rate{1.5, time.Minute}
	// inspectionRate bounds the inspections on one server that MaySkipInspection can leave out.
	inspectionRate = rate{0.1, 2 * time.Minute}
	// inVainRate bounds the reads of one database that follow a Suspect and find no change.
	inVainRate = rate{1, 10 * time.Second}
)

const (
	// maxReadsAtOnce is for each server. It is more than one, so that a huge database does not hold up the others.
	maxReadsAtOnce = 2
	// inspectionCost is less than what the inspection of a session costs a server.
	inspectionCost = 2 * time.Millisecond
	// smallCheckCost is about what a read costs that finds no change in a small database.
	smallCheckCost = 3 * time.Millisecond
	// loginCost is about what a server spends on the start and the end of a connection.
	loginCost = 15 * time.Millisecond
	// leastRenewalCharge is for the routine read of a catalog that has expired. Those are common only if there are more databases than
	// calmRate can keep current. Most of them then expire again before they have saved the server what they cost.
	// A higher charge would use up the budget with twenty databases that each have a burst of statements once a minute.
	leastRenewalCharge = 40 * time.Millisecond
	// warnAgainAfter is how long a server must have had enough budget before a shortage is logged again.
	warnAgainAfter = time.Hour
)

// account knows when a rate will have paid for the work so far.
type account struct{ paidAt time.Time }

func (a *account) charge(r rate, began time.Time, cost time.Duration) {
	a.paidAt = later(a.paidAt, began.Add(-r.window)).Add(time.Duration(float64(cost) * 100 / r.percent))
}

func (a *account) isOverdrawn(now time.Time) bool { return a.paidAt.After(now) }

// readTimes are the durations of a database's last reads of one kind, the oldest first.
type readTimes []time.Duration

// keptReadTimes is how many reads in a row must be slow before the database counts as expensive.
const keptReadTimes = 4

func (r readTimes) with(took time.Duration) readTimes {
	all := append(slices.Clip(r), took)
	return all[max(len(all)-keptReadTimes, 0):]
}

// work estimates the CPU time of a read. A server tells only the elapsed time, which includes its waits for a processor. Such waits
// can only add to it, so the shortest read is nearest to the truth.
func (r readTimes) work() time.Duration {
	if len(r) == 0 {
		return 0
	}
	return slices.Min(r)
}

// server is the budget that all databases of one server share.
type server struct {
	log zerolog.Logger

	mu          sync.Mutex // guards what follows
	reads       int        // under way
	total, calm account
	inspections account
	lastRefusal time.Time
}

func (r *Registry) server(host string) *server {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.servers[host] == nil {
		r.servers[host] = &server{log: r.log.With().Str("host", host).Logger()}
	}
	return r.servers[host]
}

// admit reports whether a read may begin. If so, finish must follow.
func (s *server) admit(now time.Time, isUrgent bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total.isOverdrawn(now) || !isUrgent && s.calm.isOverdrawn(now) {
		s.noteRefusal(now)
		return false
	}
	if s.reads == maxReadsAtOnce {
		return false
	}
	s.reads++
	return true
}

// admitInspection reports whether the budget has room for one, and counts it if so.
func (s *server) admitInspection(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inspections.isOverdrawn(now) {
		s.noteRefusal(now)
		return false
	}
	s.inspections.charge(inspectionRate, now, inspectionCost)
	return true
}

func (s *server) noteRefusal(now time.Time) {
	if now.Sub(s.lastRefusal) >= warnAgainAfter {
		s.log.Warn().Msg("catalog budget is used up")
	}
	s.lastRefusal = now
}

func (s *server) finish(t Ticket, cost time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads--
	s.total.charge(totalRate, t.began, cost)
	if t.hadExpired {
		cost = max(cost, leastRenewalCharge)
	}
	if t.isRoutine {
		s.calm.charge(calmRate, t.began, cost)
	}
}
