package demo

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// play has the clients work, says once a second how they fare, and does failovers.
func (s *stage) play(ctx context.Context) error {
	work, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i := range s.options.writers() {
		clients.Go(func() { s.client(work, writer, i) })
		if s.bouncer != nil {
			clients.Go(func() { s.client(work, bounced, i) })
		}
	}
	for i := range s.options.readers() {
		clients.Go(func() { s.client(work, reader, i) })
	}
	var due <-chan time.Time
	if s.options.Failover > 0 {
		due = time.After(s.options.Failover)
	}
	var over chan error // of a failover that is under way
	begin := func() {
		over = make(chan error, 1)
		go func() { over <- s.failover(ctx) }() // ends with the failover or ctx
	}
	share := s.newShare()
	defer share.close()
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for {
		again := s.options.Again
		if over != nil {
			again = nil // one at a time
		}
		select {
		case <-ctx.Done():
			if over != nil {
				// Nothing may be started once everything is being stopped.
				if err := <-over; err != nil {
					s.say("The failover was cut short.")
					return nil // there may be no primary to settle with
				}
			}
			stop()
			clients.Wait()
			return s.settle()
		case <-second.C:
			if line := s.tally.line(share.since(ctx)); ctx.Err() == nil {
				s.status(line)
			}
		case <-due:
			due = nil
			begin()
		case _, open := <-again:
			if !open {
				s.options.Again = nil
				continue
			}
			due = nil
			begin()
		case err := <-over:
			if over = nil; err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
}

// settle checks at the end that no transfer was done by half. Without a primary there is nothing to check.
func (s *stage) settle() error {
	if !s.cluster.Primary().Running() {
		return nil
	}
	return checkSum(s.port(0))
}

// Detection is how long the demo takes to notice that the primary is dead, where a cluster manager has its time limits.
const Detection = time.Second

// failover kills the primary and promotes a standby, as a cluster manager would. Fencepost is told nothing. In the end the
// killed server is a standby of the new primary.
func (s *stage) failover(ctx context.Context) (err error) {
	defer try.Catch(&err)
	c := s.cluster
	old := c.Primary()
	s.tally.forget()
	began := time.Now()
	s.say("\n*** %s  kill -9 %s, the primary. In %s a standby will be promoted. Fencepost is not told of either.", began.Format("15:04:05.000"), old.Addr(), Detection)
	try.To(old.Kill())
	try.To(poll.For(ctx, Detection))
	next := try.Get(mostWAL(ctx, c.Standbys()))
	try.To(next.Promote(ctx))
	took := time.Since(began)
	shown, note := bounced, "Install PgBouncer to see its clients beside these."
	if s.bouncer != nil {
		try.To(s.bouncer.follow(next.Addr()))
		shown, note = kinds, "PgBouncer has as many writers, and got the new address and a reload right after the promotion. "+
			"It runs with its defaults: a server_login_retry below 15 s shortens its pause."
	}
	for _, n := range c.Standbys() {
		if n != old {
			try.To(n.Follow(ctx, next))
		}
	}
	try.To(s.awaitWrites(ctx, next))
	s.say(`
*** %s was promoted after %s. The clients noticed:

%s

    A pause is the time between two successes of one client. A write that was under way at the kill fails; later ones wait in Fencepost, and so do fresh reads. %s

    Now try: psql fencepost -c 'SHOW SHARDS' -c 'SHOW ELECTIONS'
`, next.Addr(), took.Round(time.Millisecond), s.tally.report(shown), note)
	if err := old.Rebuild(ctx, next); err != nil {
		return fmt.Errorf("make %s a standby of %s: %w", old.Addr(), next.Addr(), err)
	}
	s.say("*** %s is a standby of %s now.", old.Addr(), next.Addr())
	s.say("The timeline of the failover is at http://%s/. Ctrl-C ends the demo.", s.members[0].http)
	return nil
}

// mostWAL is the standby that has received most: the other one can follow it.
func mostWAL(ctx context.Context, standbys []*pgcluster.Node) (best *pgcluster.Node, err error) {
	most := int64(-1)
	for _, n := range standbys {
		if !n.Running() {
			continue
		}
		var received int64
		if err := n.QueryRow(ctx, "SELECT coalesce(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'::pg_lsn", &received); err != nil {
			return nil, err
		}
		if received > most {
			best, most = n, received
		}
	}
	if best == nil {
		return nil, errors.New("no standby is left to promote")
	}
	return best, nil
}

// awaitWrites waits until clients have written at the new primary for a while, so that each had its turn.
func (s *stage) awaitWrites(ctx context.Context, next *pgcluster.Node) error {
	served := func() (bool, error) {
		return s.tally.servedBy(writer, next.Port) && (s.bouncer == nil || s.tally.servedBy(bounced, next.Port)), nil
	}
	if err := poll.Within(ctx, 30*time.Second, 50*time.Millisecond, served); err != nil {
		return fmt.Errorf("no client wrote at %s after it was promoted: %w", next.Addr(), err)
	}
	return poll.For(ctx, 2*time.Second)
}
