package permits

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/room"
)

type fakeLane struct {
	*Seat
	held    int
	extras  int
	offered func(*fakeLane)
}

func (l *fakeLane) Offer() { l.offered(l) }
func (l *fakeLane) Ask()   {}

func join(g *Ledger, p Pool, c Settings, offered func(*fakeLane)) *fakeLane {
	l := &fakeLane{offered: offered}
	l.Seat = g.Join(p, c, l)
	return l
}

// Whatever the lanes do, no permit is given above a limit, none is lost, and nobody waits beside a free place.
func TestRandomUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(200) {
			useRandomly(t, seed, false)
			useRandomly(t, seed, true)
		}
	})
}

func useRandomly(t *testing.T, seed uint64, hasHeadroom bool) {
	r, g := rand.New(rand.NewPCG(seed, 1)), NewLedger()
	settings := func() Settings {
		c := Settings{Size: 1 + r.IntN(4), Database: r.IntN(4), User: r.IntN(4), Server: r.IntN(6), DBName: fmt.Sprint(r.IntN(2))}
		if hasHeadroom {
			c.Database, c.User, c.Server, c.Quick = 3*c.Database, 3*c.User, 3*c.Server, min(r.IntN(8), 2)
		}
		return c
	}
	var lanes []*fakeLane
	for range 8 {
		p := Pool{Database: fmt.Sprint(r.IntN(2)), User: fmt.Sprint(r.IntN(2)), Listens: r.IntN(8) == 0}
		lanes = append(lanes, join(g, p, settings(), func(*fakeLane) {}))
	}
	for step := range 400 {
		before := usedByLanes(lanes)
		l := lanes[r.IntN(len(lanes))]
		switch {
		case r.IntN(20) == 0:
			l.Configure(settings())
		case hasHeadroom && r.IntN(4) == 0:
			l.actOnExtras(r)
		default:
			l.act(r)
		}
		for lim, n := range usedByLanes(lanes) {
			hasGrown := n > before[lim] && lim.scope != shownForDatabase // A reload moves connections there.
			switch {
			case n != lim.used:
				t.Fatalf("seed %d, step %d: %d permits are out, and %d counted", seed, step, n, lim.used)
			case hasGrown && lim.excess() > 0 && n > lim.retained:
				t.Fatalf("seed %d, step %d: %d permits under a limit of %d", seed, step, n, lim.size)
			case !hasHeadroom && len(lim.queue) > 0 && lim.hasRoomFor(lim.queue[0]): // Headroom that is given up is served at the next tick.
				t.Fatalf("seed %d, step %d: a seat waits beside a free place", seed, step)
			}
		}
	}
	for _, l := range lanes {
		for range l.held {
			l.Release()
		}
		for range l.extras {
			l.ReleaseExtra()
		}
		l.Leave()
	}
	if len(g.servers) > 0 {
		t.Fatalf("seed %d: a server is left", seed)
	}
}

func (l *fakeLane) act(r *rand.Rand) {
	switch n := r.IntN(12); {
	case n < 4:
		if l.Acquire(Want{Demand: r.IntN(5), HasWaitedLong: r.IntN(2) == 0, NeedsLogin: r.IntN(8) == 0}) {
			l.held++
		}
	case n == 4:
		l.Forgo()
	case n == 5:
		l.Decline()
	case n == 6:
		time.Sleep(time.Duration(r.IntN(900)) * time.Millisecond)
		l.Report(Usage{Demand: r.IntN(5), Unused: r.IntN(2)})
	case n == 7:
		l.ledger.SetFleetLimits(nil, r.IntN(9)-1)
	case l.held == 0:
	case n == 8 && l.leaving < l.held:
		l.Yield(Connection{Idle: IdleAfter})
	default:
		if n == 9 {
			l.Refused(room.Limit{Database: []string{"", "db"}[r.IntN(2)]})
		}
		l.held--
		l.Release()
	}
}

func (l *fakeLane) actOnExtras(r *rand.Rand) {
	switch n := r.IntN(4); {
	case n < 2:
		if l.AcquireExtra(n == 0) {
			l.extras++
		}
	case n == 2:
		l.ForgoExtra()
	case l.extras > 0:
		l.extras--
		l.ReleaseExtra()
	}
}

func usedByLanes(lanes []*fakeLane) map[*limit]int {
	used := map[*limit]int{}
	for _, l := range lanes {
		for _, lim := range l.account.limits {
			used[lim] += l.held
			if l.isOffered {
				used[lim]++
			}
		}
		for _, lim := range l.account.shared() {
			used[lim] += l.extras
			if l.extra.isOffered {
				used[lim]++
			}
		}
	}
	return used
}

// Benchmark5000Pools has that many busy pools on 100 places. A division is the longest that the ledger is locked.
func Benchmark5000Pools(b *testing.B) {
	g, want := NewLedger(), Want{Demand: 1}
	holders := make(chan *fakeLane, 100)
	acquire := func(l *fakeLane) {
		if l.Acquire(want) {
			holders <- l
		}
	}
	for i := range 5000 {
		name := fmt.Sprint(i)
		acquire(join(g, Pool{Database: name}, Settings{Size: 1, Database: 10, Server: cap(holders), DBName: name}, acquire))
	}
	b.Run("turn", func(b *testing.B) {
		for b.Loop() {
			l := <-holders
			l.Report(Usage{Demand: 1})
			l.Yield(Connection{Age: longestTurn})
			l.Release()
			acquire(l)
		}
	})
	b.Run("division", func(b *testing.B) {
		for b.Loop() {
			g.servers[""].divideAt = 0
			g.Loads()
		}
	})
}
