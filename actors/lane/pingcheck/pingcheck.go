// Package pingcheck finds out whether a server answers, on behalf of the client pings that wait in a full pool
// (docs/dev/decisions/0108-pings.md).
//
// All pools share one side connection to each host, which exists only while they need it. Each check is answered by an empty query that was
// sent after the check began. The checks that arrive during one query share the next query. A login that is refused for too many
// connections also counts as an answer.
package pingcheck

import (
	"context"
	"maps"
	"sync"
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/connreserve"
	"fencepost/internal/guard"
	"fencepost/internal/sideconn"
)

const (
	// connLifetime is how long a side connection is used. It is short because DROP DATABASE waits only five seconds for open connections,
	// and a smart shutdown waits for them forever. The next login also shows whether the server still accepts connections.
	connLifetime = 2 * time.Second
	// loginRetryDelay is the pause after a side connection whose login has failed, or that has ended early. It keeps pings from turning
	// into a storm of logins.
	loginRetryDelay = 100 * time.Millisecond
	// serverFullWindow is how long NoteServerFull stays in effect. It is longer than the pause between a pool's refused logins.
	serverFullWindow = time.Minute
)

// Result is the outcome of a check.
type Result uint8

// The results.
const (
	Unanswered  Result = iota
	LoginFailed        // the login that was made for this very check has failed
	Answered
)

// Request asks whether a pool's server answers.
type Request struct {
	// Dialer and Target open the side connection if there is none. That connection is closed at the latest when Context ends.
	Context context.Context
	Dialer  backend.Dialer
	Target  backend.Target
	// Done is called once, on another goroutine.
	Done func(Result)
}

// Checker finds out whether servers answer, on behalf of client pings that wait in a full pool. It owns the side connections, outside the
// pools, on which it asks them. Its zero value is ready for use, by any goroutine.
type Checker struct {
	mu     sync.Mutex // guards the maps and each hostChecks.waiting; nothing else is locked while it is held
	byHost map[string]*hostChecks
	// refusedAt holds, for each server limit, when it last kept a pool from logging in.
	refusedAt map[connreserve.ConnectionLimit]time.Time
}

type hostChecks struct {
	waiting []Request
	wake    chan struct{}
	// running are the checks that await the present login or query. Only the goroutine of this host uses them.
	running []Request
}

// IsConnected reports whether a check of the host would need no login of its own.
func (s *Checker) IsConnected(host string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byHost[host] != nil
}

// StartCheck starts a check. It does not block.
func (s *Checker) StartCheck(c Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if to := s.byHost[c.Target.Host]; to != nil {
		to.waiting = append(to.waiting, c)
		to.wakeUp()
		return
	}
	if s.byHost == nil {
		s.byHost = map[string]*hostChecks{}
	}
	to := &hostChecks{running: []Request{c}, wake: make(chan struct{}, 1)}
	s.byHost[c.Target.Host] = to
	// The goroutine ends with its connection.
	guard.Go(guard.LogOnly, func() {
		defer s.remove(c.Target.Host, to)
		if !s.connectAndAnswer(to, c) {
			select {
			case <-time.After(loginRetryDelay):
			case <-c.Context.Done():
			}
		}
	})
}

// NoteServerFull is called when a server has refused a pool's login for too many connections. For the next serverFullWindow, the Checker
// closes its own connection after each query if that connection counts towards the same limit. Otherwise a stream of pings would occupy a
// connection slot almost all the time.
func (s *Checker) NoteServerFull(limit connreserve.ConnectionLimit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusedAt == nil {
		s.refusedAt = map[connreserve.ConnectionLimit]time.Time{}
	}
	maps.DeleteFunc(s.refusedAt, func(_ connreserve.ConnectionLimit, at time.Time) bool { return time.Since(at) >= serverFullWindow })
	s.refusedAt[limit] = time.Now()
	for _, to := range s.byHost {
		to.wakeUp()
	}
}

func (s *Checker) countsTowardFullLimit(target backend.Target) bool {
	login := connreserve.Login{Host: target.Host, User: target.User, Database: target.Database}
	s.mu.Lock()
	defer s.mu.Unlock()
	for limit, at := range s.refusedAt {
		if limit.AppliesTo(login) && time.Since(at) < serverFullWindow {
			return true
		}
	}
	return false
}

// connectAndAnswer logs in for the first check, and answers checks for the lifetime of that connection. It returns false if the next login
// must wait for loginRetryDelay. That is the case if the login or a query fails, or if the connection was closed to leave its slot to the
// pools.
func (s *Checker) connectAndAnswer(to *hostChecks, first Request) bool {
	ctx, stop := context.WithTimeout(first.Context, first.Target.Timeout+connLifetime)
	defer stop()
	conn, err := backend.OpenSideConn(ctx, first.Dialer, first.Target)
	switch {
	case connreserve.IsTooManyConnections(err): // The server is alive, and as full as the pool.
		s.moveWaitingToRunning(to)
		to.finishRunning(Answered)
		return false
	case err != nil:
		to.finishRunning(LoginFailed)
		return false
	}
	defer conn.Close()
	return s.answerChecks(ctx, to, conn, first.Target)
}

func (s *Checker) answerChecks(ctx context.Context, to *hostChecks, conn *sideconn.Conn, target backend.Target) bool {
	expiry := time.After(connLifetime)
	for {
		s.moveWaitingToRunning(to)
		if len(to.running) > 0 && conn.Query(ctx, "", nil) != nil {
			return false
		}
		to.finishRunning(Answered)
		if s.countsTowardFullLimit(target) {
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

func (s *Checker) moveWaitingToRunning(to *hostChecks) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to.running = append(to.running, to.waiting...)
	to.waiting = nil
}

func (s *Checker) remove(host string, to *hostChecks) {
	s.mu.Lock()
	delete(s.byHost, host)
	s.mu.Unlock()
	s.moveWaitingToRunning(to)
	to.finishRunning(Unanswered)
}

func (to *hostChecks) wakeUp() {
	select {
	case to.wake <- struct{}{}:
	default:
	}
}

func (to *hostChecks) finishRunning(result Result) {
	checks := to.running
	to.running = nil
	for _, c := range checks {
		c.Done(result)
	}
}
