package hasim

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/commitoutcome"
)

var (
	seedFlag      = flag.Int64("seed", -1, "play this history alone and print its trace")
	historiesFlag = flag.Int("histories", 200, "how many histories to play")
	firstFlag     = flag.Uint64("first", 0, "seed of the first")
	stopFlag      = flag.Int("stop", 10, "stop after so many that failed")
	onlyFlag      = flag.String("only", "", "the one scenario to play")
	loopsFlag     = flag.Int("loops", 0, "event loops of each process; 0: as the seed has it")
	plainFlag     = flag.Bool("plain", false, "as in TestPastHistories: no time limits, synchronous standbys, or scenarios of stakes")
	noCopiesFlag  = flag.Bool("no-copies", false, "as in TestPastHistories: no hold, and no scenarios of copies")
	noForksFlag   = flag.Bool("no-forks", false, "as in the tests of past histories: no scenarios of forks")
	readsFlag     = flag.String("reads", "", "fresh or primary; by default fresh with odd seeds")
	progressFlag  = flag.Bool("progress", false, "show how far it is")
)

// Histories are short and leave all of their memory behind: a collection for each few megabytes costs a quarter of the time.
func init() { debug.SetGCPercent(800) }

// pass lets time pass in the bubble.
func pass(d time.Duration) { time.Sleep(d) }

// Random histories of a cluster: nothing is granted that must not be, and service comes back by itself.
//
//	go test ./test/hasim -seed 17 -v      plays one again, with its trace
//	make sim                                  plays 10 000
func TestHistories(t *testing.T) {
	if *seedFlag >= 0 {
		r := play(t, flagged(uint64(*seedFlag)), true)
		t.Logf("%s", strings.Join(r.trace, "\n"))
		r.report(t)
		return
	}
	histories := *historiesFlag
	if testing.Short() {
		histories /= 10
	}
	all := &tally{start: time.Now(), total: histories}
	var next atomic.Uint64
	for worker := range 2 {
		t.Run(fmt.Sprintf("worker%d", worker), func(t *testing.T) {
			t.Parallel()
			for {
				n := next.Add(1) - 1
				if n >= uint64(histories) || all.failed() >= *stopFlag {
					return
				}
				r := play(t, flagged(*firstFlag+n), false)
				r.report(t)
				all.add(r)
			}
		})
	}
	t.Cleanup(func() {
		if t.Logf("%s", all); all.played >= 20 && *readsFlag != "primary" && all.counts.standbyReads == 0 {
			t.Error("no fresh read ran on a standby, so none could be stale")
		}
		commits := all.counts.commits
		mustResolve := all.played >= 200 && *resolveFlag != "off" && *onlyFlag == ""
		if mustResolve && min(commits.foundOnSuccessor, commits.notFound, commits.reusedIDs) == 0 {
			t.Errorf("too few commits were resolved for a wrong verdict to show: %+v", commits)
		}
	})
}

// Histories that once showed a fault.
func TestPastHistories(t *testing.T) {
	for _, past := range []setup{
		{seed: 220160, plain: true},           // the address of an outdated primary became a standby's, which got no reads
		{seed: 304878, plain: true},           // a dead member's seat hid a living one's, and the fleet kept two primaries
		{seed: 403224, loops: 3, plain: true}, // the state file rounded a claim to the time of the FORGET before it, and a restart lost the floor
		{seed: 406555, loops: 3, plain: true}, // another server was elected while writes were paused, and sessions went on writing to the last one
		{seed: 407482, loops: 3, plain: true}, // after a standstill a COMMIT went to an old primary that its monitor could not ask
		{seed: 408250, loops: 3, plain: true}, // … and to one whose writes were paused
		{seed: 410673, loops: 3, plain: true}, // the shard's actor restarted as its primary was outranked, and sessions stayed there
		{seed: 417611, loops: 3, plain: true}, // a SWITCHOVER took another address of the paused server for the new primary
		{seed: 417691, loops: 3, plain: true}, // a claim came after its server was rebuilt as a standby, and a probe took the floor back
		{seed: 432683, loops: 3, plain: true}, // while a source held writes, the errors did not say that FORGET was needed
		{seed: 62, loops: 2},                  // … nor did those of query_timeout
		{seed: 1472},                          // a SELECT on a silent standby failed with 08006, and wrote after the promotion
		{seed: 2000614},                       // a standby was promoted and outranked before any view named it, and its readers went on writing there
		{seed: 3010708},                       // a refusal from before a standstill ended the wait for a host that had been promoted meanwhile
		{seed: 3010713},                       // while logins waited for a primary, two loops took spare connections from each other without end
		{seed: 5003932},                       // the question before a cancel failed on a server with a synchronous standby
		{seed: 5004334},                       // an immediate shutdown put 57P01 right behind the 08007 of a lost COMMIT
		{seed: 5006788},                       // after FORGET a host was elected whose answers had been a stranger's until then
		{seed: 5007769},                       // a primary refused connects for a moment, and its other address was elected
		{seed: 6010498},                       // a standby was promoted and deposed during a standstill, and its reader wrote there
		{seed: 13001866},                      // a member met only a stranger at its first start, and served it beside a member that had the right cluster
		{seed: 14004563},                      // a read-only primary became writable with its pool full, and no login was answered any more
		{seed: 14300987, fresh: true},         // a reload from addresses to their name dropped what the hosts had said, and a stranger was elected
		{seed: 16004837, fresh: true},         // a time limit called a COMMIT rolled back that was only held back, and went out later
		{seed: 17006449, fresh: true},         // two servers were promoted to one timeline, the members restarted, and a standby followed the one that they did not see
		{seed: 17006969, fresh: true},         // a standby had the WAL of a withdrawn server with the primary's timeline and position
		{seed: 1796},                          // a member elected a server beside its fleet's primary, which it did not list
		{seed: 1611, fresh: true},             // a healthy primary was given up under on_two_writers = "sitting"
	} {
		past.noCopies = true // which would make other histories of these seeds
		r := play(t, past, false)
		r.report(t)
	}
}

// Histories with copies that once showed a fault.
func TestPastHistoriesWithCopies(t *testing.T) {
	for _, seed := range []uint64{
		612,      // a clone's address led to another cluster for a while, and the clone was no longer barred
		37001171, // a standby's address moved and was elected, and an older connection to it could write
		37004446, // ACCEPT named a server that was in doubt, and another promoted one was elected
		41000773, // the address of a withdrawn server led to another one, which was promoted later and did not count
		41001623, // a standby had another history of the primary's timeline, and served a fresh read when the primary reached its position
		43003631, // ACCEPT named a copy that could not be elected at once, and its next answer barred it again
		44000417, // the primary's address led to two servers in turn, and a standby of the second one got no reads for good
		45003175, // FORGET withdrew a server that was a standby again, and its next promotion did not count
		46002774, // only a member whose hosts belonged to different clusters saw a promotion, and told nobody
		47003789, // the primary was shut down, and the oracle took the server that its address had moved to for the primary
		47004632, // FORGET ended a hold of two promotions, and the oracle knew only the later one as withdrawn
		52000911, // a server was promoted beside the manager's frozen leader, and the oracle wanted it to keep the writes
		52003191, // the shard's actor failed just after it had raised the floor, and never told the fleet
		52003461, // it failed just after its last own host had turned into another cluster's, and the oracle missed that answer
		1177,     // a stale server was elected after the death of another that had been promoted to its timeline
	} {
		r := play(t, setup{seed: seed, fresh: seed%2 == 1}, false)
		r.report(t)
	}
	// The primary's address had moved, and only a standby's later timeline showed it.
	r := play(t, setup{seed: 42000396, fresh: true}, false)
	r.report(t)
}

// Histories with every kind of scenario that once showed a fault.
func TestPastHistoriesWithHolds(t *testing.T) {
	for _, seed := range []uint64{
		73000660, // another member had ended a hold, and the oracle wanted the next promotion held for the first primary
		73000812, // another member elected the primary at a copy's address, and that lifted the bar of the copy
		73003093, // ACCEPT named an address that had moved, and the oracle took it for the server that had been there
	} {
		resolves := resolvesByDefault(seed)
		fresh := seed%2 == 1
		r := play(t, setup{seed: seed, fresh: fresh, withForks: fresh, resolves: resolves, withHolds: resolves}, false)
		r.report(t)
	}
}

// The same seed gives the same history, to the nanosecond: what failed once can be looked at.
func TestSameSeedSameHistory(t *testing.T) {
	seeds := uint64(12)
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		first, again := history(t, seed), history(t, seed)
		if n := prefix(first, again); n < max(len(first), len(again)) {
			t.Errorf("seed %d: the same up to line %d, then\n%s\nand\n%s", seed, n, lineAt(first, n), lineAt(again, n))
		}
		if len(first) < 100 {
			t.Errorf("seed %d: a trace of %d lines", seed, len(first))
		}
	}
	if slices.Equal(history(t, 1), history(t, 2)) {
		t.Error("another seed gives the same history")
	}
}

// history is the trace of a seed until service is back; what happens in one instant is told in any order, and how the connections end
// behind it, all at once, in another each time.
func history(t *testing.T, seed uint64) []string {
	trace := play(t, flagged(seed), true).trace
	if back := slices.IndexFunc(trace, func(line string) bool { return strings.HasSuffix(line, "service is back") }); back >= 0 {
		trace = trace[:back+1]
	}
	when := func(line string) string { return strings.Fields(line + " .")[0] }
	for from := 0; from < len(trace); {
		to := from + 1
		for to < len(trace) && when(trace[to]) == when(trace[from]) {
			to++
		}
		slices.Sort(trace[from:to])
		from = to
	}
	return trace
}

// prefix is how many lines two traces have in common at their beginning.
func prefix(a, b []string) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// lineAt is a line of a trace.
func lineAt(trace []string, n int) string {
	if n < len(trace) {
		return trace[n]
	}
	return "the end"
}

// result is what came of a history.
type result struct {
	setup
	problems  []string
	trace     []string
	counts    counts
	took      time.Duration
	forgotten bool
}

func (r *result) report(t *testing.T) {
	t.Helper()
	if len(r.problems) > 0 {
		t.Errorf("seed %d (go test ./test/hasim -run TestHistories -v %s):\n\t%s", r.seed, r.flags(), strings.Join(r.problems, "\n\t"))
	}
}

// setup names a history.
type setup struct {
	seed      uint64
	loops     int    // of each process; 0: as the seed has it
	only      string // the one scenario; "": any
	plain     bool   // without what drawStakes and the scenarios of stakes add
	noCopies  bool   // without on_promotion = "hold" and the scenarios of copies
	listeners bool   // clients listen
	fresh     bool   // reads = "fresh", and standbys have replay positions
	withForks bool   // with the scenarios of forks; needs fresh
	without   *rule  // that is switched off; nil: none

	withHolds  bool                     // with the scenarios of holds, and perhaps monitors without privileges; needs resolves
	withQuorum bool                     // a synchronous commit needs a standby that has its WAL; counts only with withHolds
	resolves   bool                     // resolve_commits is on, and transactions have IDs
	judge      commitoutcome.DecideFunc // nil: the product's

	withHandovers bool // with renamed shards, upgrades and slow disks
	withFullDisks bool // with primaries that stay read-only for longer than clients wait
}

// hasWAL reports whether the servers have histories of WAL records.
func (s setup) hasWAL() bool { return s.fresh || s.resolves }

// flagged is the history of a seed as the command line has it.
func flagged(seed uint64) setup {
	fresh := *readsFlag == "fresh" || *readsFlag == "" && seed%2 == 1
	resolves := *resolveFlag == "on" || *resolveFlag == "" && resolvesByDefault(seed)
	return setup{seed: seed, fresh: fresh, loops: *loopsFlag, only: *onlyFlag, plain: *plainFlag, noCopies: *noCopiesFlag, listeners: *listenersFlag,
		withForks: fresh && !*noForksFlag, resolves: resolves, withHolds: resolves && !*noHoldsFlag, withQuorum: !*noQuorumFlag,
		withHandovers: !*noHandoversFlag, withFullDisks: !*noFullDisksFlag}
}

// flags are those that play the history again.
func (s setup) flags() string {
	flags := fmt.Sprintf("-seed %d", s.seed)
	if s.fresh != (s.seed%2 == 1) {
		flags += map[bool]string{true: " -reads fresh", false: " -reads primary"}[s.fresh]
	}
	if s.resolves != resolvesByDefault(s.seed) {
		flags += map[bool]string{true: " -resolve on", false: " -resolve off"}[s.resolves]
	}
	if s.loops > 0 {
		flags += fmt.Sprintf(" -loops %d", s.loops)
	}
	if s.only != "" {
		flags += fmt.Sprintf(" -only %q", s.only)
	}
	if s.plain {
		flags += " -plain"
	}
	if s.noCopies {
		flags += " -no-copies"
	}
	if s.fresh && !s.withForks {
		flags += " -no-forks"
	}
	if s.resolves && !s.withHolds {
		flags += " -no-holds"
	}
	if s.withHolds && !s.withQuorum {
		flags += " -no-quorum"
	}
	if !s.withHandovers {
		flags += " -no-handovers"
	}
	if !s.withFullDisks {
		flags += " -no-full-disks"
	}
	if s.listeners {
		flags += " -listeners"
	}
	return flags
}

// play plays one history.
func play(t *testing.T, s setup, verbose bool) (r result) {
	t.Helper()
	seed := s.seed
	watch := time.AfterFunc(2*time.Minute, func() { fmt.Fprintf(os.Stderr, "seed %d takes more than two minutes\n", seed) })
	defer watch.Stop()
	defer func() {
		if p := recover(); p != nil {
			fmt.Fprintf(os.Stderr, "seed %d: %v\n", seed, p)
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(s)
		w.quiet = !verbose
		w.trace("plan", "%s", w.plan.String())
		w.start(t)
		w.play()
		r = result{setup: s, counts: w.stop(), problems: w.problems, took: w.took, forgotten: w.forgotten}
		for _, l := range w.lines {
			r.trace = append(r.trace, fmt.Sprintf("%14v %-14s %s", l.at, l.who, l.text))
		}
	})
	return r
}

// tally counts.
type tally struct {
	start time.Time
	total int

	mu        sync.Mutex // guards what follows
	played    int
	bad       []uint64
	counts    counts
	forgotten int
	took      []time.Duration
	shown     time.Time
}

func (a *tally) failed() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.bad)
}

func (a *tally) add(r result) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.played++
	a.counts.add(r.counts)
	if len(r.problems) > 0 {
		a.bad = append(a.bad, r.seed)
	} else {
		a.took = append(a.took, r.took)
	}
	if r.forgotten {
		a.forgotten++
	}
	if *progressFlag && time.Since(a.shown) > 5*time.Second {
		a.shown = time.Now()
		fmt.Fprintf(os.Stderr, "%6d of %d histories, %v, failed: %v\n", a.played, a.total, time.Since(a.start).Round(time.Second), a.bad)
	}
}

func (a *tally) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	slices.Sort(a.took)
	at := func(p float64) time.Duration {
		if len(a.took) == 0 {
			return 0
		}
		return a.took[min(len(a.took)-1, int(p*float64(len(a.took))))].Round(time.Millisecond)
	}
	return fmt.Sprintf("%d histories in %v: %+v, %d needed FORGET; service was back after %v (median), %v (99 of 100), %v (longest); failed seeds: %v",
		a.played, time.Since(a.start).Round(time.Second), a.counts, a.forgotten, at(0.5), at(0.99), at(1), a.bad)
}

// counts say what the histories have come by.
type counts struct {
	grants     int // of writes
	fences     int // asked
	elections  int // of another host than before
	losses     int // of connections, unexpected
	hints      int
	superseded int // leases
	moves      int // of connections between loops
	refused    int // checkouts
	restarts   int // of the shard's actor
	heard      int // notifications

	standbyReads int // of clients with the target read-write
	commits      commitCounts
}

func (c *counts) add(d counts) {
	c.grants += d.grants
	c.fences += d.fences
	c.elections += d.elections
	c.losses += d.losses
	c.hints += d.hints
	c.superseded += d.superseded
	c.moves += d.moves
	c.refused += d.refused
	c.restarts += d.restarts
	c.heard += d.heard
	c.standbyReads += d.standbyReads
	c.commits.add(d.commits)
}
