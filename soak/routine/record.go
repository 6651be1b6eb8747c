package routine

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/figures"
)

// client is an application or a worker, and a row of the report.
type client struct {
	number      int // in the ledger
	name        string
	route       route
	configured  bool          // false for a pool with its defaults
	isBystander bool          // it runs only while a member is killed, and does not use that member
	isStopped   bool          // by the operator, whose goroutine alone uses this field
	ownTime     time.Duration // how long one of its requests takes by itself, which is no part of a gap
	turns       atomic.Int64  // grows as long as it does not hang
}

func (c *client) title() string {
	if c.configured {
		return c.name
	}
	return c.name + " (defaults)"
}

func (c *client) String() string { return c.title() + " by " + c.route.name }

// tally is what one client saw in one stage.
type tally struct {
	requests   int
	failures   []string // against the promise
	excused    []string // the other failures
	longestGap time.Duration
}

// stage is a step, or a part of one that has a promise of its own. A request counts for the stage in which it ends.
type stage struct {
	name          string
	promise       promise
	began         time.Time
	lasted        time.Duration
	tallies       map[*client]tally
	sharedLocks   int // how often a job got the lock while another was at work
	lostCancels   []error
	members       int         // the most at one time
	connections   int         // of pools and listeners: the most at one time at one server
	exitsFrom     time.Time   // from when on the last process may end its sessions; zero if some process stays
	lockDeadlines []time.Time // at which the stopping processes no longer wait for advisory locks
	logins        logins
	pagesNotGreen []string
	alerts        []string
	headlines     []string // that called for action while the stage lasted
}

// subscription is one session of a listener. It must receive the notifications from firstDue to lastDue, and may receive more.
type subscription struct {
	client            *client
	firstDue, lastDue int64
	received          []int64
}

// record is all that the verdict and the report know of a run. They read it after the load has stopped.
type record struct {
	clients       []*client // only for the operator's goroutine
	limit         int       // fleet_max_server_connections; 0: none
	judgesGaps    bool
	book          *ledger.Book
	found         ledger.Found
	subscriptions figures.List[subscription]
	troubles      figures.List[error]

	mu             sync.Mutex // guards the rest, and the contents of the stages
	stages         []*stage
	gaps           gaps
	allAreStopping bool
	lockHolders    int
	lockTakenAt    time.Time // by the last of them
	isKilling      bool
	killedAt       time.Time
	logins         logins // at the end of the last stage
}

func newRecord(o Options) *record {
	return &record{
		limit:      o.Limit,
		judgesGaps: !o.PgBouncer,
		book:       ledger.NewBook(),
		found:      ledger.Found{},
		gaps:       gaps{lengths: map[*client]time.Duration{}},
	}
}

func (r *record) addClient(name string, by route, configured bool) *client {
	c := &client{number: len(r.clients) + 1, name: name, route: by, configured: configured}
	r.clients = append(r.clients, c)
	return c
}

// addTrouble records something that fails the run in any stage.
func (r *record) addTrouble(err error) { r.troubles.Add(err) }

func (r *record) begin(name string, p promise) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stages = append(r.stages, &stage{name: name, promise: p, members: fleetSize, began: time.Now(), tallies: map[*client]tally{}})
}

func (r *record) current() *stage { return r.stages[len(r.stages)-1] }

// finish completes the current stage, and returns a line about it. The logins are those of the whole run so far.
func (r *record) finish(pagesNotGreen []string, total logins) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	s.pagesNotGreen = pagesNotGreen
	s.lasted = time.Since(s.began)
	s.logins = logins{catalog: total.catalog - r.logins.catalog, other: total.other - r.logins.other}
	r.logins = total
	return s.summary()
}

func (r *record) addRequest(c *client, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().addRequest(c, err)
}

func (s *stage) addRequest(c *client, err error) {
	t := s.tallies[c]
	t.requests++
	s.tallies[c] = t
	if err != nil {
		s.addFailure(c, err, !s.promise.covers(c) || s.lastProcessMayExit())
	}
}

func (s *stage) addFailure(c *client, err error, isExcused bool) {
	message := strings.Join(strings.Fields(err.Error()), " ")
	failure := fmt.Sprintf("%s %s", time.Now().UTC().Format("15:04:05.000"), message)
	t := s.tallies[c]
	if isExcused && !s.promise.forbids(err) {
		t.excused = append(t.excused, failure)
	} else {
		t.failures = append(t.failures, failure)
	}
	s.tallies[c] = t
}

// addDisconnect records that a worker's session has ended. As a rule, that is a failure only in a stage that stops no process.
func (r *record) addDisconnect(c *client, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.current().promise; p.keepsSessionOf(c) || p.forbids(err) {
		r.current().addRequest(c, err)
	}
}

func (r *record) addLostCancel(sent time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	if !s.lastProcessMayExit() && !r.hasKilledSince(sent) {
		s.lostCancels = append(s.lostCancels, err)
	}
}

func (r *record) countMembers(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().members = max(r.current().members, n)
}

func (r *record) countConnections(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().connections = max(r.current().connections, n)
}

// noteLockDeadline says until when the processes that are being stopped must wait for the holders of advisory locks.
func (r *record) noteLockDeadline(at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().lockDeadlines = append(r.current().lockDeadlines, at)
}

// noteAllStop says that every process is being stopped, and until when they must serve all clients nonetheless.
func (r *record) noteAllStop(exitsFrom time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.allAreStopping = true
	r.current().exitsFrom = exitsFrom
}

// allStopWithin reports whether every process is being stopped, and has at most this time left for the holders of advisory locks.
func (r *record) allStopWithin(rest time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	deadlines := r.current().lockDeadlines
	return r.allAreStopping && len(deadlines) > 0 && time.Until(deadlines[len(deadlines)-1]) <= rest
}

// noteAllStarted ends what noteAllStop has begun.
func (r *record) noteAllStarted() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.allAreStopping = false
}

// beginKill and endKill enclose a SIGKILL. The member takes its clients' advisory locks with it, and the cancels that it is forwarding.
func (r *record) beginKill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isKilling = true
}

func (r *record) endKill() (at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isKilling = false
	r.killedAt = time.Now()
	return r.killedAt
}

// hasKilledSince needs mu.
func (r *record) hasKilledSince(t time.Time) bool { return r.isKilling || r.killedAt.After(t) }

// takeLock records that a job has got its lock. The job calls release when its work is done. The lock is not safe if all processes
// are stopping already, because they wait only for the holders that they had at the signal.
func (r *record) takeLock() (release func(), isSafe bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lockHolders > 0 && !r.hasKilledSince(r.lockTakenAt) {
		r.current().sharedLocks++
	}
	if r.allAreStopping {
		return func() {}, false
	}
	r.lockHolders++
	r.lockTakenAt = time.Now()
	return r.releaseLock, true
}

func (r *record) releaseLock() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lockHolders--
}

// addLostLock records that a session has lost the advisory lock that it had held since a time.
func (r *record) addLostLock(c *client, since time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	s.addFailure(c, fmt.Errorf("lost its lock: %w", err), !s.promise.covers(c) || s.hasPassedLockDeadline(since))
}
