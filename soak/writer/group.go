package writer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"fencepost/soak/rig/poll"
)

// Group runs clients and records what they saw. The zero value has no clients. Start, StartOther and End are for one
// goroutine, and the other methods may be called from any.
type Group struct {
	ctx     context.Context // of the clients; nil before the first
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	names    []string
	acks     []Ack // only ever appended to, so a slice of it can be read without the lock
	failures []Failure
}

// Start starts a client, which works until End.
func (g *Group) Start(c Client) {
	g.StartOther([]string{c.Name}, func(ctx context.Context) { c.Run(ctx, g) })
}

// StartOther adds clients with the given names that something else runs, such as a program with another driver. The function
// run reports to Acknowledged and Failed, and returns when its context has ended.
func (g *Group) StartOther(names []string, run func(context.Context)) {
	if g.ctx == nil {
		g.ctx, g.stop = context.WithCancel(context.Background())
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.names = append(g.names, names...)
	g.running.Go(func() { run(g.ctx) })
}

// End ends the clients and waits for them. It may be called again.
func (g *Group) End() {
	if g.stop != nil {
		g.stop()
	}
	g.running.Wait()
}

// Acknowledged implements Recorder.
func (g *Group) Acknowledged(a Ack) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.acks = append(g.acks, a)
}

// Failed implements Recorder.
func (g *Group) Failed(f Failure) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failures = append(g.failures, f)
}

// Acks returns the acknowledged writes so far, in the order in which they were acknowledged.
func (g *Group) Acks() []Ack {
	_, recorded := g.recorded()
	acks := slices.Clone(recorded)
	slices.SortFunc(acks, func(a, b Ack) int { return a.At.Compare(b.At) })
	return acks
}

// recorded returns the group's own slices, which the caller must not change.
func (g *Group) recorded() (names []string, acks []Ack) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.names, g.acks
}

// Failures returns the errors so far.
func (g *Group) Failures() []Failure {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.failures)
}

// Codes counts the errors by SQLSTATE.
func (g *Group) Codes() map[string]int { return g.CodesSince(time.Time{}) }

// CodesSince counts the errors after a moment by SQLSTATE.
func (g *Group) CodesSince(since time.Time) map[string]int {
	codes := map[string]int{}
	for _, f := range g.Failures() {
		if f.At.After(since) {
			codes[f.Code]++
		}
	}
	return codes
}

// Gap returns the longest time after from in which no client had a write acknowledged.
func (g *Group) Gap(from time.Time) (longest time.Duration) {
	last := from
	for _, a := range g.Acks() {
		if a.At.After(from) {
			longest = max(longest, a.At.Sub(last))
			last = a.At
		}
	}
	return longest
}

// Await waits until each client has had a write acknowledged by the server with the given port, in a transaction that began
// after since. It fails after poll.Patience.
func (g *Group) Await(ctx context.Context, port int, since time.Time) error {
	names, _ := g.recorded()
	missing := map[string]bool{}
	for _, name := range names {
		missing[name] = true
	}
	checked := 0
	err := poll.EventuallyIn(ctx, func() (bool, error) {
		_, acks := g.recorded()
		for _, a := range acks[checked:] {
			if a.Port == port && a.Began.After(since) {
				delete(missing, a.Who)
			}
		}
		checked = len(acks)
		return len(missing) == 0, nil
	})
	if err != nil {
		failures := g.Failures()
		lastFailures := failures[max(0, len(failures)-3):]
		return fmt.Errorf("%q do not write to port %d: %w; last errors: %v", slices.Sorted(maps.Keys(missing)), port, err, lastFailures)
	}
	return nil
}
