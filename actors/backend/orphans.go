package backend

import (
	"context"
	"sync"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/outcome"
)

// With resolve_commits, a connection that is lost at work has its server process terminated. The backend begins that, and not the
// client's session, because the session may be answered at once, give up, or have ended already.

const (
	// orphanPatience is how long Fencepost tries to end a process, and orphanPause the time between two tries.
	orphanPatience = 30 * time.Second
	orphanPause    = 500 * time.Millisecond
)

// Orphans terminates the processes of lost connections, and those of StopWork. It uses short connections of the pool's own login, which
// may signal its own processes. All orphans of a login share one, so a server that has died is not met by a crowd of logins.
type Orphans struct {
	Dialer Dialer

	mu sync.Mutex // guards waiting; nothing blocks while it is held
	// waiting has a key for as long as a goroutine serves that login.
	waiting map[checkLogin][]orphan
}

type orphan struct {
	outcome.Orphan
	// The process has run since aliveAt or longer.
	aliveAt  time.Time
	deadline time.Time
	// tried, which may be nil, is told the result of each try. Without a deadline there is only one.
	tried func(wasSignalled bool)
}

// terminatorName is the application_name of the connections of Orphans.
const terminatorName = "fencepost terminate"

// endOrphan is called when the connection has ended unexpectedly.
func (b *Backend) endOrphan() {
	server, _ := b.Server()
	takesReceipts := server != outcome.Server{}
	mayBeAtWork := b.phase != idle && !b.saidFatal
	if b.deps.Orphans == nil || !takesReceipts || !mayBeAtWork {
		return
	}
	cannotCommit := b.IsExchanging() && !b.Exchange().MayCommit()
	process := outcome.Orphan{Server: server, PID: b.login.PID, MayCommit: !cannotCommit}
	b.deps.Orphans.add(b.SameServer(terminatorName), orphan{Orphan: process, aliveAt: b.opened.Time(), deadline: time.Now().Add(orphanPatience)})
}

// add does not block.
func (s *Orphans) add(t Target, o orphan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		s.waiting = map[checkLogin][]orphan{}
	}
	login := checkLogin{t.Host, t.Addr, t.Database, t.User}
	others, isServed := s.waiting[login]
	s.waiting[login] = append(others, o)
	if !isServed {
		guard.Loop(nil, func() { s.serve(login, t) })
	}
}

// serve ends when each orphan of a login is gone or past its deadline.
func (s *Orphans) serve(login checkLogin, t Target) {
	orphans := s.next(login, nil)
	for len(orphans) > 0 {
		remaining := s.terminate(t, orphans)
		if len(remaining) > 0 {
			time.Sleep(orphanPause)
		}
		orphans = s.next(login, remaining)
	}
}

// next returns the orphans for another try. If there are none, it forgets the login.
func (s *Orphans) next(login checkLogin, remaining []orphan) (orphans []orphan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range remaining {
		if time.Now().Before(o.deadline) {
			orphans = append(orphans, o)
		}
	}
	orphans = append(orphans, s.waiting[login]...)
	s.waiting[login] = nil
	if len(orphans) == 0 {
		delete(s.waiting, login)
	}
	return orphans
}

// terminate returns the orphans that need another try.
func (s *Orphans) terminate(t Target, orphans []orphan) (remaining []orphan) {
	wasSignalled := make([]bool, len(orphans))
	defer func() {
		for i, o := range orphans {
			if o.tried != nil {
				o.tried(wasSignalled[i])
			}
		}
	}()
	ctx, stop := context.WithTimeout(context.Background(), t.Timeout+checkLimit)
	defer stop()
	server, err := OpenSide(ctx, s.Dialer, t)
	if err != nil {
		return orphans
	}
	defer server.Close()
	for i, o := range orphans {
		wasSpared := false
		err := server.Query(ctx, o.End(time.Since(o.aliveAt)), func(columns [][]byte) error {
			wasSpared = len(columns) == 1 && columns[0] == nil
			wasSignalled[i] = len(columns) == 1 && string(columns[0]) == "t"
			return nil
		})
		// Another try would meet an error of the server again.
		wasNotAnswered := err != nil && (server.IsClosed() || ctx.Err() != nil)
		if wasSpared || wasNotAnswered {
			remaining = append(remaining, o)
		}
	}
	return remaining
}
