package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
)

const (
	// drainLimit is how long after a scene's end a request counts as stuck.
	drainLimit = time.Minute
	maxTries   = 3
)

// outcome is what the clients of one application have seen.
type outcome struct {
	window time.Duration // in which its requests count
	// took has each answered request that began in the window, and inWindow each that ended in it.
	took     figures.List[time.Duration]
	inWindow figures.List[struct{}]
	givenUp  figures.List[struct{}]
	failures figures.List[error]
}

// loads are the running applications of a scene.
type loads struct {
	all     []*load
	running sync.WaitGroup
	end     context.CancelFunc
}

// load is one running application.
type load struct {
	application
	outcome
	addr                 string
	begins, counts, ends time.Time
	running              *sync.WaitGroup
	idle                 chan *pgconn.PgConn
}

func startLoads(ctx context.Context, s scene, addr string) *loads {
	ctx, end := context.WithTimeout(ctx, s.duration+drainLimit)
	started := &loads{end: end}
	now := time.Now()
	for _, a := range s.applications {
		l := &load{application: a, addr: addr, running: &started.running, idle: make(chan *pgconn.PgConn, maxClients)}
		l.begins = now.Add(a.from)
		l.counts = l.begins.Add(a.settling)
		l.ends = now.Add(cmp.Or(a.until, s.duration))
		l.window = l.ends.Sub(l.counts)
		started.all = append(started.all, l)
		l.start(ctx)
	}
	return started
}

func (s *loads) wait() (outcomes []*outcome) {
	s.running.Wait()
	s.end()
	for _, l := range s.all {
		for len(l.idle) > 0 {
			hangUp(<-l.idle)
		}
		outcomes = append(outcomes, &l.outcome)
	}
	return outcomes
}

func (l *load) start(ctx context.Context) {
	for range l.clients {
		l.running.Go(func() {
			for at := l.begins; at.Before(l.ends) && poll.For(ctx, time.Until(at)) == nil; at = time.Now() {
				l.request(ctx)
			}
		})
	}
	if l.rate > 0 {
		l.running.Go(func() { l.arrive(ctx) })
	}
}

// arrive begins requests at random moments, which are the same for all arms.
func (l *load) arrive(ctx context.Context) {
	random := rand.New(rand.NewPCG(1, uint64(l.rate)))
	for at := l.begins; at.Before(l.ends) && poll.For(ctx, time.Until(at)) == nil; {
		l.running.Go(func() { l.request(ctx) })
		at = at.Add(time.Duration(random.ExpFloat64() / l.rate * float64(time.Second)))
	}
}

func (l *load) request(ctx context.Context) {
	for range maxTries {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, cmp.Or(l.patience, time.Hour))
		err := l.runSteps(limited)
		cancel()
		counts := !began.Before(l.counts)
		ranOutOfPatience := err != nil && l.patience > 0 && time.Since(began) >= l.patience
		switch {
		case err == nil:
			l.noteAnswer(began, counts)
			return
		case !ranOutOfPatience:
			l.failures.Add(err)
			return
		case counts:
			l.givenUp.Add(struct{}{})
		}
	}
}

func (l *load) noteAnswer(began time.Time, counts bool) {
	now := time.Now()
	if counts {
		l.took.Add(now.Sub(began))
	}
	if now.After(l.counts) && now.Before(l.ends) {
		l.inWindow.Add(struct{}{})
	}
}

func (l *load) runSteps(ctx context.Context) error {
	return l.withConnection(ctx, func(conn *pgconn.PgConn) error {
		for _, s := range l.steps {
			if err := l.runStep(ctx, conn, s); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *load) runStep(ctx context.Context, conn *pgconn.PgConn, s step) error {
	run := func(conn *pgconn.PgConn) error { return conn.Exec(ctx, s.sql).Close() }
	switch {
	case s.pause > 0:
		return poll.For(ctx, s.pause)
	case s.onSecondConnection:
		return l.withConnection(ctx, run)
	}
	return run(conn)
}

// withConnection is an application's own pool, which has no limit. When ctx ends, the driver cancels the request and closes the connection.
func (l *load) withConnection(ctx context.Context, use func(*pgconn.PgConn) error) error {
	conn, err := l.connect(ctx)
	if err != nil {
		return err
	}
	err = use(conn)
	if err != nil || l.names > 0 {
		hangUp(conn)
		return err
	}
	l.idle <- conn
	return nil
}

func (l *load) connect(ctx context.Context) (*pgconn.PgConn, error) {
	select {
	case conn := <-l.idle:
		return conn, nil
	default:
	}
	name := l.name
	if l.names > 0 {
		name += fmt.Sprint(rand.IntN(l.names))
	}
	return pgconn.Connect(ctx, fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable&application_name=%s", user, l.addr, database, name))
}

func hangUp(conn *pgconn.PgConn) {
	_ = conn.Close(context.Background()) // Its requests have been counted.
}
