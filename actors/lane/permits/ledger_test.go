package permits

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/connreserve"
)

type fakeLane struct {
	*LaneAccount
	held    int
	extras  int
	offered func(*fakeLane)
}

func (l *fakeLane) OnPermitOffered()    { l.offered(l) }
func (l *fakeLane) OnReclaimRequested() {}

func join(g *Ledger, p PoolKey, c PoolLimits, offered func(*fakeLane)) *fakeLane {
	l := &fakeLane{offered: offered}
	l.LaneAccount = g.OpenLaneAccount(p, c, l)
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
	settings := func() PoolLimits {
		c := PoolLimits{PoolSize: 1 + r.IntN(4), MaxDBConns: r.IntN(4), MaxUserConns: r.IntN(4), MaxServerConns: r.IntN(6), DBName: fmt.Sprint(r.IntN(2))}
		if hasHeadroom {
			c.MaxDBConns, c.MaxUserConns, c.MaxServerConns, c.QuickPoolSize = 3*c.MaxDBConns, 3*c.MaxUserConns, 3*c.MaxServerConns, min(r.IntN(8), 2)
		}
		return c
	}
	var lanes []*fakeLane
	for range 8 {
		p := PoolKey{Database: fmt.Sprint(r.IntN(2)), User: fmt.Sprint(r.IntN(2)), IsListener: r.IntN(8) == 0}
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
			hasGrown := n > before[lim] && lim.scope != learnedDatabaseScope // A reload moves connections there.
			switch {
			case n != lim.used:
				t.Fatalf("seed %d, step %d: %d permits are out, and %d counted", seed, step, n, lim.used)
			case hasGrown && lim.excess() > 0 && n > lim.retainedSize:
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
			l.ReleaseQuick()
		}
		l.Close()
	}
	if len(g.servers) > 0 {
		t.Fatalf("seed %d: a server is left", seed)
	}
}

func (l *fakeLane) act(r *rand.Rand) {
	switch n := r.IntN(12); {
	case n < 4:
		if l.Acquire(PermitRequest{Demand: r.IntN(5), HasWaitedLong: r.IntN(2) == 0, NeedsLogin: r.IntN(8) == 0}) {
			l.held++
		}
	case n == 4:
		l.StopWaiting()
	case n == 5:
		l.DeclineOffer()
	case n == 6:
		time.Sleep(time.Duration(r.IntN(900)) * time.Millisecond)
		l.ReportUsage(LaneUsage{Demand: r.IntN(5), UnusedConns: r.IntN(2)})
	case n == 7:
		l.ledger.SetFleetLimits(nil, r.IntN(9)-1)
	case l.held == 0:
	case n == 8 && l.closingConns < l.held:
		l.MustCloseForOthers(IdleConn{IdleFor: UnusedAfter})
	default:
		if n == 9 {
			l.NoteTooManyConnections(connreserve.ConnectionLimit{Database: []string{"", "db"}[r.IntN(2)]})
		}
		l.held--
		l.Release()
	}
}

func (l *fakeLane) actOnExtras(r *rand.Rand) {
	switch n := r.IntN(4); {
	case n < 2:
		if l.AcquireQuick(n == 0) {
			l.extras++
		}
	case n == 2:
		l.StopWaitingForQuick()
	case l.extras > 0:
		l.extras--
		l.ReleaseQuick()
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
		for _, lim := range l.account.sharedLimits() {
			used[lim] += l.extras
			if l.quickWaiter.isOffered {
				used[lim]++
			}
		}
	}
	return used
}

// Benchmark5000Pools has that many busy pools on 100 places. A division is the longest that the ledger is locked.
func Benchmark5000Pools(b *testing.B) {
	g, want := NewLedger(), PermitRequest{Demand: 1}
	holders := make(chan *fakeLane, 100)
	acquire := func(l *fakeLane) {
		if l.Acquire(want) {
			holders <- l
		}
	}
	for i := range 5000 {
		name := fmt.Sprint(i)
		acquire(join(g, PoolKey{Database: name}, PoolLimits{PoolSize: 1, MaxDBConns: 10, MaxServerConns: cap(holders), DBName: name}, acquire))
	}
	b.Run("turn", func(b *testing.B) {
		for b.Loop() {
			l := <-holders
			l.ReportUsage(LaneUsage{Demand: 1})
			l.MustCloseForOthers(IdleConn{Age: longestTimeSlice})
			l.Release()
			acquire(l)
		}
	})
	b.Run("division", func(b *testing.B) {
		for b.Loop() {
			g.servers[""].sharesExpireAt = 0
			g.LoadByHost()
		}
	})
}
