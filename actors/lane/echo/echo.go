// Package echo finds out whether a server answers, for the pings that wait in a full pool (docs/dev/decisions/0108-pings.md).
//
// All pools share one side connection to each host, which exists only while they need it. Each check is answered by an empty query that was
// sent after the check began. The checks that arrive during one query share the next.
package echo

import (
	"context"
	"maps"
	"sync"
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/guard"
	"fencepost/internal/room"
	"fencepost/internal/side"
)

const (
	// lifetime is how long a connection is used. DROP DATABASE waits five seconds for it, and a smart shutdown waits for good. The next
	// login also shows whether the server still accepts any.
	lifetime = 2 * time.Second
	// loginPause follows a connection that was refused or has ended early. It keeps pings from turning into a storm of logins.
	loginPause = 100 * time.Millisecond
	// crowdedFor outlasts the pause between a pool's refused logins.
	crowdedFor = time.Minute
)

// Result is the outcome of a check.
type Result uint8

// The results.
const (
	Unanswered  Result = iota
	LoginFailed        // with the login of this very check
	Answered
)

// Check is a pool's wish to know whether its server answers.
type Check struct {
	// Dialer and Target open the connection if there is none. That connection ends with Context at the latest.
	Context context.Context
	Dialer  backend.Dialer
	Target  backend.Target
	// Done is called once, on another goroutine.
	Done func(Result)
}

// Servers has the connections. Its zero value is ready for use, by any goroutine.
type Servers struct {
	mu     sync.Mutex // guards the maps and each server's waiting; nothing else is locked while it is held
	byHost map[string]*server
	// refusedAt has the time at which a limit of a server has last kept a pool from logging in.
	refusedAt map[room.Limit]time.Time
}

type server struct {
	waiting []Check
	wake    chan struct{}
	// running are the checks that await the present login or query. Only the server's goroutine uses them.
	running []Check
}

// IsConnected reports whether a check of the host would need no login of its own.
func (s *Servers) IsConnected(host string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byHost[host] != nil
}

// Begin starts a check. It does not block.
func (s *Servers) Begin(c Check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if to := s.byHost[c.Target.Host]; to != nil {
		to.waiting = append(to.waiting, c)
		to.wakeUp()
		return
	}
	if s.byHost == nil {
		s.byHost = map[string]*server{}
	}
	to := &server{running: []Check{c}, wake: make(chan struct{}, 1)}
	s.byHost[c.Target.Host] = to
	// The goroutine ends with its connection.
	guard.Go(guard.LogOnly, func() {
		defer s.remove(c.Target.Host, to)
		if !s.serve(to, c) {
			select {
			case <-time.After(loginPause):
			case <-c.Context.Done():
			}
		}
	})
}

// MakeWay is called when a server's limit has refused the login of a pool. For a while, a side connection that counts towards that limit
// is then closed after each query. Otherwise a stream of pings would keep that place almost all the time.
func (s *Servers) MakeWay(limit room.Limit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusedAt == nil {
		s.refusedAt = map[room.Limit]time.Time{}
	}
	maps.DeleteFunc(s.refusedAt, func(_ room.Limit, at time.Time) bool { return time.Since(at) >= crowdedFor })
	s.refusedAt[limit] = time.Now()
	for _, to := range s.byHost {
		to.wakeUp()
	}
}

func (s *Servers) isInTheWay(target backend.Target) bool {
	login := room.Login{Host: target.Host, User: target.User, Database: target.Database}
	s.mu.Lock()
	defer s.mu.Unlock()
	for limit, at := range s.refusedAt {
		if limit.Counts(login) && time.Since(at) < crowdedFor {
			return true
		}
	}
	return false
}

// serve logs in for the first check, and answers checks for the lifetime of that connection. It reports false if it ends early.
func (s *Servers) serve(to *server, first Check) bool {
	ctx, stop := context.WithTimeout(first.Context, first.Target.Timeout+lifetime)
	defer stop()
	conn, err := backend.OpenSide(ctx, first.Dialer, first.Target)
	switch {
	case room.IsRefusal(err): // The server is alive, and as full as the pool.
		s.takeWaiting(to)
		to.finish(Answered)
		return false
	case err != nil:
		to.finish(LoginFailed)
		return false
	}
	defer conn.Close()
	return s.answerChecks(ctx, to, conn, first.Target)
}

func (s *Servers) answerChecks(ctx context.Context, to *server, conn *side.Conn, target backend.Target) bool {
	expiry := time.After(lifetime)
	for {
		s.takeWaiting(to)
		if len(to.running) > 0 && conn.Query(ctx, "", nil) != nil {
			return false
		}
		to.finish(Answered)
		if s.isInTheWay(target) {
			return false
		}
		select {
		case <-to.wake:
		case <-expiry:
			return true
		case <-ctx.Done():
			return true
		}
	}
}

func (s *Servers) takeWaiting(to *server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to.running = append(to.running, to.waiting...)
	to.waiting = nil
}

func (s *Servers) remove(host string, to *server) {
	s.mu.Lock()
	delete(s.byHost, host)
	s.mu.Unlock()
	s.takeWaiting(to)
	to.finish(Unanswered)
}

func (to *server) wakeUp() {
	select {
	case to.wake <- struct{}{}:
	default:
	}
}

func (to *server) finish(result Result) {
	checks := to.running
	to.running = nil
	for _, c := range checks {
		c.Done(result)
	}
}
