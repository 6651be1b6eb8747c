package fleet

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
	"fencepost/soak/writer"
)

// SwitchoverResult is what came of Switchover.
type SwitchoverResult struct {
	Clients  int
	Errors   []writer.Failure
	Paused   time.Duration // from the last write that the old primary acknowledged to the first one of the new
	Longest  time.Duration // the longest a client waited for one acknowledgement
	Switched time.Duration // from the stop of the old primary to the promotion
	Members  []string      // paused_ms of each member, as SWITCHOVER answered
	Acks     int
}

// String is a line of figures.
func (r SwitchoverResult) String() string {
	return fmt.Sprintf("%d clients, %d writes, %d errors; no write for %s, the longest wait of a client %s, while the primary was stopped and its standby promoted in %s; members say %s",
		r.Clients, r.Acks, len(r.Errors), r.Paused.Round(time.Millisecond), r.Longest.Round(time.Millisecond), r.Switched.Round(time.Millisecond), strings.Join(r.Members, ", "))
}

// Switchover has clients of all members write in transaction mode while SWITCHOVER is given on the first member; when that
// says that writes are paused, the primary is stopped in order and its standby promoted. The old primary follows then.
func (l *Lab) Switchover(ctx context.Context, each int) (r SwitchoverResult, err error) {
	defer try.Catch(&err)
	old, next := l.Primary(), l.standbys()[0]
	r = SwitchoverResult{Clients: each * len(l.Members)}
	began := time.Now()
	writers := l.writeAtFullPace(each, false)
	defer writers.End()
	try.To(writers.Await(ctx, old.Port, began))
	started := time.Now()
	try.To(l.switchOver(ctx, old, next, &r))
	try.To(writers.Await(ctx, next.Port, time.Now()))
	writers.End()
	r.count(writers, old, next, started)
	try.To(old.Follow(ctx, next.Node))
	try.To(old.Start(ctx))
	return r, errors.Join(l.cluster.CatchUp(ctx), l.Whole(ctx, next))
}

// SlowSwitchover is Switchover with every server so far away from every member, in each direction.
func (l *Lab) SlowSwitchover(ctx context.Context, each int, delay time.Duration) (SwitchoverResult, error) {
	for _, s := range l.Servers {
		l.Net.Slow(l.ServerName(s), delay)
		defer l.Net.Slow(l.ServerName(s), 0)
	}
	return l.Switchover(ctx, each)
}

// switchOver gives the order, and does what it asks for.
func (l *Lab) switchOver(ctx context.Context, old, next *Server, r *SwitchoverResult) (err error) {
	defer try.Catch(&err)
	paused := make(chan struct{}, 8)
	cfg := try.Get(pgconn.ParseConfig(fmt.Sprintf("postgres://%s@%s/fencepost?sslmode=disable", Admin, l.Members[0].Addr)))
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if strings.Contains(n.Message, "are paused") {
			paused <- struct{}{}
		}
	}
	conn := try.Get(pgconn.ConnectConfig(ctx, cfg))
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it goes in any case
	done := make(chan error, 1)
	go func() { // ends with the answer
		results, err := conn.Exec(ctx, "SWITCHOVER main").ReadAll()
		for _, result := range results {
			for _, row := range result.Rows {
				r.Members = append(r.Members, fmt.Sprintf("%s %s ms", row[0], row[1]))
			}
		}
		done <- err
	}()
	select {
	case err := <-done:
		return fmt.Errorf("SWITCHOVER ended before writes were paused: %w", err)
	case <-paused:
	}
	stopped := time.Now()
	try.To(old.Stop(ctx, pgcluster.Fast))
	try.To(next.Promote(ctx))
	r.Switched = time.Since(stopped)
	return <-done
}

// count looks at what the clients saw.
func (r *SwitchoverResult) count(writers []*writer.Group, old, next *Server, since time.Time) {
	var last, first time.Time
	for _, w := range writers {
		r.Errors = append(r.Errors, w.Failures()...)
		for _, a := range w.Acks() {
			r.Acks++
			switch {
			case a.Port == old.Port && a.At.After(last):
				last = a.At
			case a.Port == next.Port && (first.IsZero() || a.At.Before(first)):
				first = a.At
			}
			if a.At.After(since) {
				r.Longest = max(r.Longest, a.At.Sub(a.Began))
			}
		}
	}
	r.Paused = first.Sub(last)
}

// RollingResult is what came of Rolling.
type RollingResult struct {
	Clients    int
	Acks       int
	Reconnects int // sessions that were told to go between two transactions, and logins that found nobody
	Failed     []writer.Failure
	Took       []time.Duration // each member's restart
}

// String is a line of figures.
func (r RollingResult) String() string {
	return fmt.Sprintf("%d clients, %d writes, %d reconnects, %d failed transactions; restarts took %v", r.Clients, r.Acks, r.Reconnects, len(r.Failed), r.Took)
}

// Rolling restarts the members in turn while clients, each of which knows all members, write in transaction mode.
func (l *Lab) Rolling(ctx context.Context, each int) (r RollingResult, err error) {
	defer try.Catch(&err)
	r = RollingResult{Clients: each * len(l.Members)}
	began := time.Now()
	writers := l.writeAtFullPace(each, true)
	defer writers.End()
	try.To(writers.Await(ctx, l.Primary().Port, began))
	for _, m := range l.Members {
		from := time.Now()
		try.To(m.Stop())
		try.To(m.Start(ctx))
		try.To(l.Whole(ctx, l.Primary()))
		r.Took = append(r.Took, time.Since(from).Round(10*time.Millisecond))
		try.To(writers.Await(ctx, l.Primary().Port, time.Now()))
	}
	writers.End()
	for _, w := range writers {
		r.Acks += len(w.Acks())
		for _, f := range w.Failures() {
			if f.Reconnect || f.Code == adminShutdown {
				r.Reconnects++
			} else {
				r.Failed = append(r.Failed, f)
			}
		}
	}
	return r, nil
}

// adminShutdown is what a session is told that ends between two transactions: nothing of it is lost.
const adminShutdown = "57P01"
