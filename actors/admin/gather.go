package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/metrics"
	"fencepost/internal/state"
)

// answerLimit is how long the loops have to answer before a command gives up.
const answerLimit = 5 * time.Second

// silent is the error of loops that did not answer in time.
type silent struct{ loops []int }

func (s *silent) Error() string {
	words := make([]string, len(s.loops))
	for i, n := range s.loops {
		words[i] = fmt.Sprint(n)
	}
	return "no answer in time from event loop " + strings.Join(words, ", ")
}

// ask sends a message to one actor on each loop and waits for their answers until ctx ends. With an error, a *silent,
// the answers of the others are there.
func ask[T any](ctx context.Context, system *actor.ActorSystem, of []*actor.PID, message func(chan<- T) any) ([]T, error) {
	return collect(ctx, sendToAll(system, of, message))
}

// sendToAll sends a message to one actor on each loop; it does not block. Each has a channel of its own to answer to, with
// room for the answer.
func sendToAll[T any](system *actor.ActorSystem, to []*actor.PID, message func(chan<- T) any) []chan T {
	replies := make([]chan T, len(to))
	for i, pid := range to {
		replies[i] = make(chan T, 1)
		system.Root.Send(pid, message(replies[i]))
	}
	return replies
}

// collect waits for what tell asked for.
func collect[T any](ctx context.Context, replies []chan T) ([]T, error) {
	var answers []T
	var missing []int
	for i, reply := range replies {
		if a, ok := Await(ctx, reply); ok {
			answers = append(answers, a)
		} else {
			missing = append(missing, i)
		}
	}
	if missing != nil {
		return answers, &silent{missing}
	}
	return answers, nil
}

// Await waits for one answer until ctx ends.
func Await[T any](ctx context.Context, reply <-chan T) (answer T, ok bool) {
	select {
	case answer = <-reply:
		return answer, true
	default: // what is there counts, also when ctx has ended
	}
	select {
	case answer = <-reply:
		return answer, true
	case <-ctx.Done():
		return answer, false
	}
}

// lanes asks for every lane's row.
func lanes(ctx context.Context, ops Operations) ([]lane.Row, error) {
	answers, err := ask(ctx, ops.System(), ops.Lanes(), func(r chan<- []lane.Row) any { return &lane.Describe{Reply: r} })
	return slices.Concat(answers...), err
}

// BriefLanes is lanes for a caller that wants the counts and no row of each backend.
func BriefLanes(ctx context.Context, ops Operations) ([]lane.Row, error) {
	answers, err := ask(ctx, ops.System(), ops.Lanes(), func(r chan<- []lane.Row) any { return &lane.Describe{Reply: r, Brief: true} })
	if len(answers) == 1 {
		return answers[0], err
	}
	return slices.Concat(answers...), err
}

// clients asks for every client's row, sorted by id.
func clients(ctx context.Context, ops Operations) ([]frontend.ClientRow, error) {
	answers, err := ask(ctx, ops.System(), ops.Sessions(), func(r chan<- []frontend.ClientRow) any { return &frontend.DescribeClients{Reply: r} })
	rows := slices.Concat(answers...)
	slices.SortFunc(rows, func(a, b frontend.ClientRow) int { return cmp.Compare(a.ID, b.ID) })
	return rows, err
}

// consoles counts the console's own sessions.
func consoles(ctx context.Context, ops Operations) (int, error) {
	answers, err := ask(ctx, ops.System(), ops.Sessions(), func(r chan<- []frontend.ClientRow) any {
		return &frontend.DescribeClients{Reply: r, ConsoleOnly: true}
	})
	n := 0
	for _, rows := range answers {
		for i := range rows {
			if rows[i].Console {
				n++
			}
		}
	}
	return n, err
}

// PoolRow is a pool: its lanes on all loops together.
type PoolRow struct {
	Key             lane.PoolKey
	Spec            *lane.PoolSpec
	Clients         int
	Waiting         int
	Oldest          time.Duration
	Servers         [pool.Closing + 1]int // by state, without those being cancelled
	BeingCanceled   int                   // no longer leased, a cancel is still on its way to them
	Cancelling      int                   // cancel requests on their way
	Paused, Failing bool
	Quick, Extras   int // see lane.Row
	Stall           lane.Stall
	Pinned          [len(state.PinNames)]int // server connections that their clients keep, by reason
	Stats           lane.Stats
}

// IsCongested reports whether quick clients may overtake in the pool now.
func (p *PoolRow) IsCongested() bool { return p.Stats.Congested > 0 }

// size is the number of server connections, whatever their state.
func (p *PoolRow) size() int {
	n := p.BeingCanceled
	for _, k := range p.Servers {
		n += k
	}
	return n
}

// Pools merges the lanes of each pool, sorted by database and user. Connections that listen for a pool are not its own: SHOW CHANNELS has them.
func Pools(rows []lane.Row) []*PoolRow {
	byKey := map[lane.PoolKey]*PoolRow{}
	var all []*PoolRow
	for i := range rows {
		if rows[i].Pool.Listens {
			continue
		}
		p := byKey[rows[i].Pool.Shared()]
		if p == nil {
			p = &PoolRow{Key: rows[i].Pool.Shared(), Spec: rows[i].Spec, Failing: true}
			byKey[p.Key] = p
			all = append(all, p)
		}
		p.add(&rows[i])
	}
	slices.SortFunc(all, func(a, b *PoolRow) int {
		return cmp.Or(cmp.Compare(a.Key.Database, b.Key.Database), cmp.Compare(a.Key.ServerUser, b.Key.ServerUser))
	})
	return all
}

func (p *PoolRow) add(r *lane.Row) {
	if p.Spec == nil {
		p.Spec = r.Spec
	}
	p.Clients += r.Clients
	p.Waiting += r.Waiting
	p.Oldest = max(p.Oldest, r.OldestWait)
	p.Cancelling += r.Cancelling
	p.Quick += r.Quick
	p.Extras += r.Extras
	p.Paused = p.Paused || r.Paused
	p.Failing = p.Failing && r.Failing
	p.Stall.Add(r.Stall)
	for s, n := range r.Counts {
		p.Servers[s] += n
	}
	for _, b := range r.Backends {
		for i := range p.Pinned {
			p.Pinned[i] += int(b.Pins >> i & 1)
		}
		if beingCanceled(&b) && p.Servers[b.State] > 0 {
			p.Servers[b.State]--
			p.BeingCanceled++
		}
	}
	AddStats(&p.Stats, &r.Stats)
}

// beingCanceled is PgBouncer's state of a server connection that its client has left before a cancel for it was done.
func beingCanceled(b *lane.BackendRow) bool { return b.Cancelling && b.State != pool.Leased }

// AddStats adds what one lane has counted.
func AddStats(to *lane.Stats, s *lane.Stats) {
	to.Reads.Add(&s.Reads)
	for _, c := range [...]struct {
		to *uint64
		n  uint64
	}{
		{&to.Assignments, s.Assignments}, {&to.Transactions, s.Transactions}, {&to.Queries, s.Queries},
		{&to.Received, s.Received}, {&to.Sent, s.Sent}, {&to.Logins, s.Logins}, {&to.Parses, s.Parses}, {&to.Binds, s.Binds}, {&to.UnownedStatements, s.UnownedStatements},
		{&to.Refused, s.Refused}, {&to.Dials, s.Dials}, {&to.DialFailures, s.DialFailures}, {&to.Losses, s.Losses}, {&to.Moves, s.Moves},
		{&to.Statements.Hits, s.Statements.Hits}, {&to.Statements.Misses, s.Statements.Misses}, {&to.Statements.Evictions, s.Statements.Evictions},
		{&to.Examined, s.Examined}, {&to.Inspections, s.Inspections}, {&to.Carried, s.Carried},
		{&to.QueueCancels, s.QueueCancels}, {&to.IdleCancels, s.IdleCancels}, {&to.QuickGrants, s.QuickGrants},
	} {
		*c.to += c.n
	}
	to.Congested += s.Congested
	for o, n := range s.Cancels {
		to.Cancels[o] += n
	}
	for v, n := range s.Fences {
		to.Fences[v] += n
	}
	to.TransactionTime += s.TransactionTime
	to.QueryTime += s.QueryTime
	to.WaitTime += s.WaitTime
	for _, h := range [...]struct{ to, h *metrics.Histogram }{
		{&to.Wait, &s.Wait}, {&to.Query, &s.Query}, {&to.Transaction, &s.Transaction},
		{&to.CancelLease, &s.CancelLease}, {&to.FenceTime, &s.FenceTime}, {&to.PrimaryWait, &s.PrimaryWait},
	} {
		h.to.Merge(h.h)
	}
}
