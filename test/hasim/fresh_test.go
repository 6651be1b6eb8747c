package hasim

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/eventloop"
	"fencepost/internal/reads"
)

// A read sees what was acknowledged before it.

// diverted gives a route fresh reads, in a history that has them.
func (w *process) diverted(r *shared.Route) *shared.Route {
	if w.fresh {
		r.ReadMode = reads.ModeFresh
		r.Barrier = &barrier.RouteWaitAndLoginConfig{Shard: w.shard, MaxWait: 20 * time.Millisecond, ConnectTimeout: w.plan.dial,
			Logins: []barrier.LoginCandidate{{User: watcher, Database: "postgres"}, {User: "u", Database: "db", IsClientDatabase: true}}}
	}
	return r
}

// barrier is the product's, or one that lets every read pass.
func (w *process) barrier(l eventloop.Loop, log zerolog.Logger) *actor.Props {
	if !w.off(noBarrier) {
		return barrier.Props(barrier.Config{Loop: l, Group: w.group, Dialer: staggered{dialer{w}}, Log: log})
	}
	return actor.PropsFromFunc(func(ctx actor.Context) {
		if m, ok := ctx.Message().(*barrier.AwaitEligibleStandbys); ok {
			m.Reply(ctx, catchup.AnyStandby, 0)
		}
	}, actor.WithDispatcher(l), actor.WithMailbox(func() actor.Mailbox { return l.NewMailbox() }))
}

// staggered gives each host an instant of its own: the barrier dials several in one step, and their goroutines would draw their delays in any order.
type staggered struct{ dialer }

func (d staggered) Dial(ctx context.Context, t backend.Target) (*backend.Login, error) {
	pass(1031 * time.Duration(netip.MustParseAddrPort(t.Host).Addr().As4()[3]))
	return d.dialer.Dial(ctx, t)
}

// readInBlock reads in a block that begins READ ONLY. The read must also see what was committed since the BEGIN.
func (c *client) readInBlock(began time.Time) {
	a := c.ask(&pgproto3.Query{String: "BEGIN READ ONLY"})
	if a.err != nil || a.over {
		c.failed(began, a)
		return
	}
	c.think(50 * time.Millisecond)
	began = time.Now()
	text := c.text()
	switch a = c.ask(&pgproto3.Query{String: "SELECT '" + text + "'"}); {
	case a.err == nil && !a.over:
		c.saw(text, began)
	default:
		c.failed(began, a)
	}
	if !a.over && c.ask(&pgproto3.Query{String: "ROLLBACK"}).over {
		c.leave()
	}
}

// snapshot is what a server had when it answered a read.
type snapshot struct {
	on      *server
	head    *record
	standby bool
}

// told notes that a write was acknowledged.
func (w *world) told(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.records[text]
	for _, c := range w.standingCommits(text) {
		if c.transaction != nil { // An old primary may have committed the first run after the second.
			r = c.transaction.commit
		}
	}
	if r != nil {
		r.acked = time.Now()
	}
}

// answered notes a read.
func (s *server) answered(text string) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.w.snapshots[text] = snapshot{s, s.wal.head, s.id.InRecovery}
}

// misses is the last commit of a history that was acknowledged before some time, if the snapshot lacks it.
func (s snapshot) misses(history *record, before time.Time) *record {
	for r := history; r != nil; r = r.prev {
		if !r.acked.IsZero() && r.acked.Before(before) {
			if s.head.has(r) {
				return nil
			}
			return r
		}
	}
	return nil
}

// serves reports whether the reign's server ran, out of recovery, at some moment since then.
func (r *reign) serves(since time.Time) bool {
	s := r.of
	return (r.ended.IsZero() || r.ended.After(since)) && (s.truthAt(since).up || slices.ContainsFunc(s.truth, func(t truth) bool { return t.up && t.at.After(since) }))
}

// saw judges a read that was answered. A commit that a failover has lost is on no server any more, so the measure is a primary: a standby
// has all that one of them had acknowledged, and that one is not a primary which the process must have left.
func (c *client) saw(text string, began time.Time) {
	w, p := c.w, c.at()
	grace := p.grace()
	w.mu.Lock()
	s, why := w.snapshots[text], "there was no primary"
	delete(w.snapshots, text)
	if s.standby {
		w.standbyReads++
	}
	fresh := !s.standby || slices.ContainsFunc(w.reigns, func(r *reign) bool {
		if !r.serves(began) || r.of == w.foreign {
			return false
		}
		if missed := s.misses(r.head, began); missed != nil {
			why = fmt.Sprintf("it misses %s at %X, which %s acknowledged at %v", missed.text, missed.lsn, r.of.addr, missed.acked.Sub(epoch))
			return false
		}
		left := p.deposed(written{on: r.of, timeline: r.timeline}, grace+time.Since(began))
		if left != "" {
			why = fmt.Sprintf("it has only what %s has, and %s", r.of.addr, left)
		}
		return left == ""
	})
	w.mu.Unlock()
	if !fresh {
		p.problem("%s: a stale read of %s on %s at %X, begun at %v: %s", c.name, text, s.on, s.head.lsn, began.Sub(epoch), why)
	}
}
