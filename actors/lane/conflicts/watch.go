// Package conflicts finds the reads that keep a standby from replaying WAL, and those that wait in vain for a lock which it has replayed
// (docs/decisions/0076-reads-yield-to-replay.md). It ends nothing itself. Lanes apply its Verdict to the reads that Fencepost has moved.
//
//	watch.go    what lanes call, and the goroutine that queries a standby while they have slow reads there
//	sample.go   the query
//	judge.go    what follows from its answers
package conflicts

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/internal/seldom"
)

const (
	// sampleEvery is the time between two queries, and retryEvery that between two that fail.
	sampleEvery = 100 * time.Millisecond
	retryEvery  = 300 * time.Millisecond
	// sampleFor is how long the queries go on after the last slow read, so that they also see a series of such reads.
	sampleFor = 500 * time.Millisecond
	// keepFor is how long the connections stay open after it. DROP DATABASE waits five seconds for them.
	keepFor = 3 * time.Second
)

// Verdict says which reads on a standby must end. It is immutable.
type Verdict struct {
	// Only reads that began before this time are meant, since a process may serve another read by now.
	before time.Time
	// all stands for every process.
	all      bool
	blockers []uint32
	// stranded are the processes that wait for a lock which no primary is known to hold.
	stranded []uint32
	sampled  time.Time
	// closedUntil is when the standby may get new reads again.
	closedUntil time.Time
}

// BlocksReplay reports whether the read that a server process began at some time may keep the standby from replaying.
func (v *Verdict) BlocksReplay(pid uint32, began time.Time) bool {
	return began.Before(v.before) && (v.all || slices.Contains(v.blockers, pid))
}

// IsStranded reports whether such a read waits for a lock that it would not have to wait for on a primary.
func (v *Verdict) IsStranded(pid uint32, began time.Time) bool {
	return began.Before(v.sampled) && slices.Contains(v.stranded, pid)
}

// Watches has the Watch of each standby. It is safe for any goroutine.
type Watches struct {
	Dialer backend.Dialer
	Log    zerolog.Logger

	byStandby sync.Map
}

// Of returns the Watch that all lanes share for a host of a shard. It returns nil if ws is nil.
func (ws *Watches) Of(shard, host string) *Watch {
	if ws == nil {
		return nil
	}
	w := &Watch{watches: ws, host: host}
	w.verdict.Store(new(Verdict))
	shared, _ := ws.byStandby.LoadOrStore([2]string{shard, host}, w)
	return shared.(*Watch)
}

// Watch follows the replay of one standby. Its exported methods do not block, and are safe for any goroutine.
type Watch struct {
	watches *Watches
	host    string
	verdict atomic.Pointer[Verdict]

	mu        sync.Mutex // guards the next three fields; nothing blocks while it is held
	spec      *barrier.Spec
	wantedAt  time.Time
	isRunning bool

	// These belong to the goroutine, and pass from one to the next.
	judge   judge
	failure seldom.Line
}

// Verdict returns the latest one, which is never nil.
func (w *Watch) Verdict() *Verdict { return w.verdict.Load() }

// IsClosed reports whether new reads must stay away, so that the standby can catch up. w may be nil.
func (w *Watch) IsClosed(now time.Time) bool {
	return w != nil && now.Before(w.Verdict().closedUntil)
}

// Want says that the standby has a slow read, and must be repeated while it does. spec says how to log in.
func (w *Watch) Want(spec *barrier.Spec) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spec = spec
	w.wantedAt = time.Now()
	if !w.isRunning {
		w.isRunning = true
		go w.run() // It ends keepFor after the last call.
	}
}

// lastWant returns what Want was given last, and how long ago. It returns nil if the goroutine must end.
func (w *Watch) lastWant() (*barrier.Spec, time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ago := time.Since(w.wantedAt)
	if ago >= keepFor {
		w.isRunning = false
		w.spec = nil
	}
	return w.spec, ago
}

func (w *Watch) run() {
	standby := link{dialer: w.watches.Dialer}
	defer standby.close()
	primary := primaryCheck{link: link{dialer: w.watches.Dialer}}
	defer primary.close()
	for {
		spec, ago := w.lastWant()
		switch {
		case spec == nil:
			return
		case ago < sampleFor:
			<-time.After(w.check(spec, &standby, &primary))
		default:
			<-time.After(sampleEvery / 4)
		}
	}
}

// check queries the standby and publishes the verdict. It returns the time until the next check.
func (w *Watch) check(spec *barrier.Spec, standby *link, primary *primaryCheck) time.Duration {
	s, err := standby.sample(spec, w.host)
	view := spec.Shard.View()
	hasPrimary := !view.LacksPrimary()
	if err != nil {
		if count, due := w.failure.Due(time.Now()); due {
			w.watches.Log.Warn().Err(err).Str("shard", spec.Shard.Name).Str("host", w.host).Int("count", count).
				Msg("cannot check whether reads hold up a standby's replay")
		}
		w.verdict.Store(w.judge.failed(time.Now(), hasPrimary))
		return retryEvery
	}
	ofPrimary := &sample{asked: s.asked} // Without a primary, nobody holds a lock.
	if hasPrimary && len(s.LockWaits) > 0 {
		ofPrimary = primary.latest(spec, view.Elected)
	}
	w.verdict.Store(w.judge.sampled(s, ofPrimary, hasPrimary))
	return sampleEvery - min(time.Since(s.asked), sampleEvery/2)
}

// primaryCheck reads the primary's locks on a goroutine of its own, because a frozen primary must not stop the checks of the standby.
type primaryCheck struct {
	link link
	// answer is nil unless a query is under way, which owns the link meanwhile.
	answer chan *sample
	last   *sample
}

// latest returns the primary's last answer, or nil, and asks for a new one. A primary that cannot be queried counts as holding no locks.
func (p *primaryCheck) latest(spec *barrier.Spec, host string) *sample {
	select {
	case p.last = <-p.answer:
		p.answer = nil
	default:
	}
	if p.answer != nil || host == "" {
		return p.last
	}
	answer := make(chan *sample, 1)
	p.answer = answer
	go func() { // It ends within the link's time limits.
		s, err := p.link.sample(spec, host)
		if err != nil {
			s = &sample{asked: time.Now()}
		}
		answer <- s
	}()
	return p.last
}

func (p *primaryCheck) close() {
	if p.answer != nil {
		<-p.answer
	}
	p.link.close()
}
