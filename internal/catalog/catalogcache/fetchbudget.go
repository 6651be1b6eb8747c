package catalogcache

import (
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

// cpuRate is a share of one CPU core of a server. An unused share accumulates for at most the length of the window.
type cpuRate struct {
	percent float64
	window  time.Duration
}

var (
	// totalRate bounds all catalog fetches on one server, and routineRate bounds the routine ones (see FetchPermit.isRoutine).
	totalRate   = cpuRate{20, time.Minute}
	routineRate = cpuRate{1.5, time.Minute}
	// falseAlarmRate bounds the fetches for one database that follow InvalidateOnPossibleDDL and find no change.
	falseAlarmRate = cpuRate{1, 10 * time.Second}
)

const (
	// maxConcurrentFetches is the limit for each server. It is more than one, so that a huge database does not hold up the others.
	maxConcurrentFetches = 2
	// inspectionCost is a low estimate of the time that a server spends on the inspection of a session.
	inspectionCost = 2 * time.Millisecond
	// smallCheckCost is about the cost of a fetch that finds no change in a small database.
	smallCheckCost = 3 * time.Millisecond
	// loginCost is about what a server spends on the start and the end of a connection.
	loginCost = 15 * time.Millisecond
	// minRenewalCharge is the least that the routine budget is charged for the fetch of an expired catalog. Such fetches are common only if
	// there are more databases than routineRate can keep current. Most of those catalogs then expire again before they have saved the
	// server the cost of their fetch. A higher charge would use up the budget with twenty databases that each have a burst of statements
	// once a minute.
	minRenewalCharge = 40 * time.Millisecond
	// warnAgainAfter is how long a server must have had enough budget before a shortage is logged again.
	warnAgainAfter = time.Hour
)

// cpuBudget tracks the work that is charged against a cpuRate. overdrawnUntil is the time at which the rate will have paid for all work so
// far.
type cpuBudget struct{ overdrawnUntil time.Time }

func (a *cpuBudget) charge(r cpuRate, began time.Time, cost time.Duration) {
	a.overdrawnUntil = later(a.overdrawnUntil, began.Add(-r.window)).Add(time.Duration(float64(cost) * 100 / r.percent))
}

func (a *cpuBudget) isOverdrawn(now time.Time) bool { return a.overdrawnUntil.After(now) }

// fetchTimes holds the durations of a database's last fetches of one kind, the oldest first.
type fetchTimes []time.Duration

// keptFetchTimes is how many fetches in a row must be slow before the database counts as expensive.
const keptFetchTimes = 4

func (r fetchTimes) withSample(took time.Duration) fetchTimes {
	all := append(slices.Clip(r), took)
	return all[max(len(all)-keptFetchTimes, 0):]
}

// estimatedCPUTime estimates the CPU time of a fetch. A server reports only the elapsed time, which includes its waits for a processor.
// Such waits can only add time, so the shortest fetch is the best estimate.
func (r fetchTimes) estimatedCPUTime() time.Duration {
	if len(r) == 0 {
		return 0
	}
	return slices.Min(r)
}

// serverBudget limits the CPU time that catalog fetches cost one server. All its databases share the budget.
type serverBudget struct {
	log zerolog.Logger

	mu             sync.Mutex // guards what follows
	activeFetches  int
	total, routine cpuBudget
	lastRefusal    time.Time
}

func (r *Registry) budgetOf(host string) *serverBudget {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.budgets[host] == nil {
		r.budgets[host] = &serverBudget{log: r.log.With().Str("host", host).Logger()}
	}
	return r.budgets[host]
}

// admitFetch reports whether a catalog fetch may begin. An urgent fetch is exempt from the smaller budget for routine fetches, but not from
// the total one. If the result is true, the caller must call finishFetch later.
func (s *serverBudget) admitFetch(now time.Time, isUrgent bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total.isOverdrawn(now) || !isUrgent && s.routine.isOverdrawn(now) {
		s.logExhaustion(now)
		return false
	}
	if s.activeFetches == maxConcurrentFetches {
		return false
	}
	s.activeFetches++
	return true
}

func (s *serverBudget) logExhaustion(now time.Time) {
	if now.Sub(s.lastRefusal) >= warnAgainAfter {
		s.log.Warn().Msg("catalog budget is used up")
	}
	s.lastRefusal = now
}

func (s *serverBudget) finishFetch(t FetchPermit, cost time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.activeFetches--
	s.total.charge(totalRate, t.began, cost)
	if t.hadExpired {
		cost = max(cost, minRenewalCharge)
	}
	if t.isRoutine {
		s.routine.charge(routineRate, t.began, cost)
	}
}
