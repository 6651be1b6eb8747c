package fresh

import (
	"fmt"
	"sync"
	"time"

	"fencepost/soak/ledger"
)

// write sets the counter id to n. Only one client writes a counter, and each of its attempts has the next n.
type write struct {
	id int
	n  int64
}

// key names the write's row in the ledger.
func (w write) key() ledger.Key { return ledger.Key{Client: w.id, N: int(w.n)} }

// miss is a read that saw less than had been acknowledged before it began.
type miss struct {
	id           int
	saw, want    int64
	member       int
	began, ended time.Time
}

// book is what the clients of one round were told.
type book struct {
	writes *ledger.Book // the outcome of each write

	mu       sync.Mutex    // guards all below
	ackedBy  map[write]int // the port of the server
	newest   []int64       // by counter
	latest   int           // the counter that was acknowledged last
	misses   []miss
	promoted promotion
}

// promotion is the failover of a round; zero until there is one.
type promotion struct {
	ordered  time.Time
	port     int
	oldLives bool
	first    time.Time         // the first acknowledgement of the new primary
	through  map[int]time.Time // … by way of each member
}

func newBook(counters int) *book {
	return &book{writes: ledger.NewBook(), ackedBy: map[write]int{}, newest: make([]int64, counters)}
}

func (b *book) promote(port int, oldLives bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.promoted = promotion{ordered: time.Now(), port: port, oldLives: oldLives, through: map[int]time.Time{}}
}

func (b *book) isFailingOver() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.promoted.ordered.IsZero()
}

// begin enters the next write of a counter, just before it is sent. Its outcome is unknown until it is acknowledged.
func (b *book) begin(id int) write {
	k := b.writes.Begin(0, id, 1)
	b.writes.Set(k, ledger.Unknown)
	return write{id, int64(k.N)}
}

// acknowledged enters a commit of the server with that port, which came by way of a member or directly.
func (b *book) acknowledged(w write, port, member int, at time.Time) {
	b.writes.Set(w.key(), ledger.Present)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ackedBy[w], b.newest[w.id], b.latest = port, w.n, w.id
	if p := &b.promoted; port == p.port {
		if p.first.IsZero() {
			p.first = at
		}
		if _, ok := p.through[member]; !ok {
			p.through[member] = at
		}
	}
}

// due is what a read of a counter that begins afterwards must see; for a negative id, of the one that anybody has written last.
func (b *book) due(id int) write {
	b.mu.Lock()
	defer b.mu.Unlock()
	if id < 0 {
		id = b.latest
	}
	return write{id, b.newest[id]}
}

func (b *book) missed(m miss) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.misses = append(b.misses, m)
}

// cause is why a read missed a commit.
type cause int

const (
	stale        cause = iota // the fault that the soak looks for
	lost                      // the new primary has none of the commits that it missed
	twoPrimaries              // it missed commits of a new primary that its member could not know of, while the old one lived
)

// noticeLimit is how long after a new primary's first commit a member may still take the old one for the primary.
const noticeLimit = 500 * time.Millisecond

// judge tells why a read missed something. survivors are the writes that the last primary has. The clients have ended.
func (b *book) judge(m miss, survivors ledger.Found) cause {
	p := b.promoted
	if p.ordered.IsZero() || m.ended.Before(p.ordered) {
		return stale // there was one history, whatever became of it later
	}
	known, ok := p.through[m.member]
	unaware := p.oldLives && m.began.Before(p.first.Add(noticeLimit)) && (!ok || m.began.Before(known))
	why := lost
	for w := (write{m.id, m.saw + 1}); w.n <= m.want; w.n++ {
		switch port, acked := b.ackedBy[w]; {
		case !acked || survivors[w.key()].Count == 0:
		case unaware && port == p.port:
			why = twoPrimaries
		default:
			return stale
		}
	}
	return why
}

// judgeWrites counts the acknowledged writes that the last primary lacks, which a failover may cause. It describes every other
// fault of a write, for which there is no excuse. The clients have ended.
func (b *book) judgeWrites(survivors ledger.Found) (lostCommits int, wrong []string) {
	for k, fault := range b.writes.Faults(survivors) {
		if fault == ledger.Lost {
			lostCommits++
		} else {
			wrong = append(wrong, fmt.Sprintf("write %d of counter %d: %s", k.N, k.Client, fault))
		}
	}
	return lostCommits, wrong
}
