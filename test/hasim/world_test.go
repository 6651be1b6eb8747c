package hasim

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/shard/election"
	"fencepost/internal/eventloop"
	"fencepost/test/kit/fakepg"
)

// world is one history.
type world struct {
	setup
	stakes *rand.Rand // of what a plain history is without
	rand   *rand.Rand // of the scenarios
	chance *rand.Rand // of the WAL; guarded by mu
	errs   *rand.Rand // of the mistakes that make copies
	hands  *rand.Rand // of the handovers
	disks  *rand.Rand // of the full disks
	plan   plan
	quiet  bool // no trace

	group   *eventloop.Group // a loop of its own, on which everything happens that is not Fencepost's doing
	members []*process       // by place
	killed  []*process
	births  int
	renames int // of the shard
	clients []*client
	dir     string // of the state files; "": there are none

	servers    []*server
	foreign    *server
	manager    *manager // nil: the shard has no source
	generation int      // of faults: what an earlier one left to happen does not
	took       time.Duration
	forgotten  bool

	over    atomic.Bool
	pausing atomic.Bool // an operator makes writes wait
	parted  time.Time   // since when two members have different primaries
	until   time.Time   // the history lasts at least so long
	lost    *server     // an old primary whose address has been heir's for good; nil: none
	heir    *server

	mu            sync.Mutex // guards what follows, and what servers say of themselves
	routes        map[string]*server
	zone          map[string][]string
	logins        map[*backend.Login]*server
	ends          map[session]*clientEnd  // of logins
	promised      written                 // the console has said that nobody writes there …
	paused        time.Time               // … until then
	promisedStart int64                   // … in that start of the server: rebuilt and promoted, it is a new primary
	promiser      *process                // whose console
	lastPrimaries []lastPrimary           // of the members that were killed
	moved         time.Time               // when names changed last
	forgot        time.Time               // when FORGET was given last
	forgetsRun    []time.Time             // when each was taken in
	severed       time.Time               // until when no standby receives anything
	lossless      *server                 // see expectTakeover
	repaired      bool                    // the cluster is whole again
	carried       map[string][]*clientEnd // the connections that a client's text was sent on
	waiting       map[session][]string    // what was committed last, and no standby has yet
	copied        map[string]bool         // what a synchronous standby has
	left          map[string]*process     // texts whose clients have vanished, and from where
	wrote         map[string][]written    // who has committed what
	notified      []notification
	heard         int       // of those, by clients
	noReloadUntil time.Time // see renameShard
	diskFault     diskFault
	boots         int64
	dials         int
	events        int

	// With fresh reads or resolve_commits; guarded by mu.
	origin       *record
	reigns       []*reign
	records      map[string]*record  // by a client's text
	snapshots    map[string]snapshot // likewise
	standbyReads int

	// With resolve_commits; guarded by mu.
	byXID            map[uint64][]*transaction
	answers          map[string]belief // what clients were told, by text
	receivers        uint32            // how many WAL receivers have started
	slowCommitsUntil time.Time
	commits          commitCounts

	tmu      sync.Mutex // guards what follows
	problems []string
	lines    []line
}

// line is one of the trace.
type line struct {
	at        time.Duration
	who, text string
}

// crash is a message nobody handles: the log line about it panics, inside Receive.
type crash struct{}

// epoch is when every bubble begins.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func (w *world) trace(who, format string, args ...any) {
	if w.quiet {
		return
	}
	text := fmt.Sprintf(format, args...) // may need mu; who traces may hold that already
	w.tmu.Lock()
	w.lines = append(w.lines, line{time.Since(epoch), who, text})
	w.tmu.Unlock()
}

func (w *world) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.trace("PROBLEM", "%s", text)
	w.tmu.Lock()
	defer w.tmu.Unlock()
	if len(w.problems) < 20 {
		w.problems = append(w.problems, fmt.Sprintf("%v %s", time.Since(epoch), text))
	}
}

// LookupNetIP implements dns.Resolver.
func (w *world) LookupNetIP(ctx context.Context, _, host string) (list []netip.Addr, err error) {
	r := rand.New(rand.NewPCG(w.seed, 1<<33+uint64(crc32.ChecksumIEEE([]byte(host)))))
	if !travel(ctx.Done(), r, latency) {
		return nil, ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.zone[host] {
		list = append(list, netip.MustParseAddr(a))
	}
	if len(list) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return list, nil
}

func newWorld(s setup) *world {
	w := &world{setup: s, rand: rand.New(rand.NewPCG(s.seed, 11)), stakes: rand.New(rand.NewPCG(s.seed, 14)), quiet: true,
		carried: map[string][]*clientEnd{}, waiting: map[session][]string{}, copied: map[string]bool{}, left: map[string]*process{},
		routes: map[string]*server{}, zone: map[string][]string{}, logins: map[*backend.Login]*server{}, ends: map[session]*clientEnd{}, wrote: map[string][]written{}}
	w.plan = drawPlan(w.rand, s.loops)
	if !s.plain {
		w.plan.drawStakes(w.stakes)
	}
	w.errs = rand.New(rand.NewPCG(s.seed, 16))
	if !s.noCopies && w.errs.IntN(2) == 0 {
		w.plan.holds, w.plan.base.Election.OnPromotion = true, election.HoldOnPromotion
	}
	if s.hasWAL() {
		w.chance, w.origin = rand.New(rand.NewPCG(s.seed, 15)), &record{lsn: 0x1000080}
		w.records, w.snapshots = map[string]*record{}, map[string]snapshot{}
	}
	w.answers = map[string]belief{}
	if s.resolves {
		w.byXID = map[uint64][]*transaction{}
		w.plan.drawCommits(w.chance)
	}
	if s.withHolds {
		w.plan.monitorLacksPrivileges = w.errs.IntN(2) == 0
		w.plan.files = w.plan.files || w.errs.IntN(2) == 0
	}
	w.disks = rand.New(rand.NewPCG(s.seed, 18))
	w.plan.base.Election.LongestClientWait = w.plan.wait
	w.hands = rand.New(rand.NewPCG(s.seed, 17))
	if s.withHandovers {
		w.plan.files = w.plan.files || w.hands.IntN(4) == 0
	}
	if s.listeners || s.fresh {
		w.plan.mode = shared.TransactionMode
	}
	w.hireManager()
	if s.without != nil && s.without.plan != nil {
		s.without.plan(&w.plan)
	}
	for n := range w.plan.servers {
		s := w.newServer(n, ourCluster)
		w.servers = append(w.servers, s)
		w.routes[s.addr] = s
		w.zone[fmt.Sprintf("db%d.sim", n+1)] = []string{fmt.Sprintf("10.0.0.%d", n+1)}
		w.zone["db.sim"] = append(w.zone["db.sim"], fmt.Sprintf("10.0.0.%d", n+1))
	}
	first := w.servers[w.rand.IntN(len(w.servers))]
	first.change(func() { first.id.InRecovery = false })
	w.foreign = w.newServer(200, otherCluster)
	w.foreign.change(func() { w.foreign.id.InRecovery, w.foreign.id.Timeline = false, 9 })
	if s := w.any(); w.rand.IntN(8) == 0 { // an address is a stranger's when the process starts
		w.routes[s.addr] = w.foreign
	}
	return w
}

// start begins the history with a process at every place.
func (w *world) start(t *testing.T) {
	t.Helper()
	var err error
	w.group, err = eventloop.NewGroup(eventloop.Options{Kind: eventloop.Portable, Seed: &w.seed, Loops: 1, Rest: func() { turn(0) }})
	if err != nil {
		t.Fatal(err)
	}
	if w.plan.files {
		if w.dir, err = os.MkdirTemp(memory(), "hasim"); err != nil {
			t.Fatal(err)
		}
	}
	for place := range w.plan.members {
		w.members = append(w.members, w.newProcess(place))
	}
	for _, p := range w.members {
		p.start()
	}
}

// memory is a folder that costs no disk access where there is one: state files are written through to the disk.
func memory() string {
	if _, err := os.Stat("/dev/shm"); err != nil {
		return ""
	}
	return "/dev/shm"
}

// stop ends all processes and servers, and sums up.
func (w *world) stop() (all counts) {
	var ends sync.WaitGroup
	for _, p := range append(w.members, w.killed...) {
		ends.Go(func() {
			pass(time.Duration(p.birth) * time.Millisecond) // or their steps would come in any order
			p.stop()
		})
	}
	ends.Wait()
	all.heard, all.standbyReads = w.heard, w.standbyReads
	all.commits = w.commits
	for _, p := range append(w.members, w.killed...) {
		all.add(p.oracle.counts)
	}
	for _, s := range append(w.servers, w.foreign) {
		if n := s.pg.Open(); n != 0 {
			w.problem("%d connections to %s are left open", n, s)
		}
		s.pg.Close()
	}
	w.group.Stop()
	if w.dir != "" {
		os.RemoveAll(w.dir)
	}
	pass(2 * time.Second) // the runtime's throttle of dead letters
	return all
}

// lastMove is when names changed last.
func (w *world) lastMove() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.moved
}

// step runs f as a step of the simulation: nothing that is a step too happens meanwhile.
func (w *world) step(f func()) {
	done := make(chan struct{})
	if w.group.Loop(0).Post(func() { defer close(done); f() }) {
		<-done
	}
}

// in runs f as a step some time from now, unless the history is over by then.
func (w *world) in(d time.Duration, f func()) {
	w.mu.Lock()
	w.events++
	d += time.Duration(13*w.events + 1)
	w.mu.Unlock()
	generation := w.generation
	time.AfterFunc(d, func() {
		w.group.Loop(0).Post(func() {
			if !w.over.Load() && generation == w.generation {
				f()
			}
		})
	})
}

// later runs f as a step, some steps from now.
func (w *world) later(steps int, f func()) {
	w.group.Loop(0).Post(func() {
		if steps > 0 {
			w.later(steps-1, f)
			return
		}
		f()
	})
}

// session is one of a server.
type session struct {
	of  *server
	pid uint32
}

// committed notes a transaction's texts.
func (w *world) committed(s *server, pid uint32, texts []string) {
	if w.hasWAL() {
		defer s.ship()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	sent := time.Unix(0, w.ends[session{s, pid}].sent.Load())
	t := s.transactionOf(pid)
	for _, text := range texts {
		w.wrote[text] = append(w.wrote[text], written{s, s.id.Timeline, sent, t})
	}
	w.waiting[session{s, pid}] = texts
	if w.listeners {
		w.notify(s)
	}
	s.id.LSN += fakepg.WALStep
	switch {
	case t != nil:
		t.commit = s.log(t.text)
		t.commit.markCommit(t.xid)
		w.records[t.text] = t.commit
	case w.fresh && s.writes():
		w.records[texts[0]] = s.log(texts[0])
	}
	s.show()
	w.trace("server "+s.addr, "commits %v on timeline %d", texts, s.id.Timeline)
}
