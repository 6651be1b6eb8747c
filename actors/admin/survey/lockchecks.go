package survey

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/locks"
	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/frontend"
	"fencepost/internal/auth"
	"fencepost/internal/guard"
)

// This file decides when a server is queried for the locks that holders wait for (docs/dev/decisions/0045-holders-and-queries.md).

const (
	// lockCheckPause is the least time between two checks of a server, and lockRetryPause the one after a failure.
	lockCheckPause = 2 * time.Second
	lockRetryPause = 10 * time.Second
	// lockCheckLimit bounds the queries of a check. Each login adds server_connect_timeout.
	lockCheckLimit = 5 * time.Second
	// lockCheckKept is how long a result can stand in for a check that is still under way.
	lockCheckKept = 15 * time.Second
)

// LockChecks shares the checks for locks among the console, the status page and the log. It is safe for any goroutine.
type LockChecks struct {
	Dialer backend.Dialer
	// MonitorLogin returns the login of a shard's monitor, if it has one.
	MonitorLogin func(shard string) (barrier.Login, bool)

	mu      sync.Mutex // guards servers and their fields; nothing blocks while it is held
	servers map[serverAddress]*checkedServer
}

// serverAddress has the IP address as well, because a host's name can stand for several servers. It is empty for a unix socket.
type serverAddress struct{ host, addr string }

type checkedServer struct {
	running chan struct{} // is closed at the end of the check under way; nil if there is none
	last    *lockReport   // nil until the first check has a result
}

// lockReport is the immutable result of a check.
type lockReport struct {
	ended time.Time
	err   error
	waits map[uint32]*ServerWait // by the holder's server process
}

// ServerWait is what the server has said about the statement of a holder.
type ServerWait struct {
	query      string // the holder's at that time
	ForLock    bool
	IsAdvisory bool // the lock is an advisory one
	IsBrief    bool // the wait for the lock has only just begun, however old the statement is
	ForStandby bool
	Root       *LockRoot // nil if no lasting root was found
	// Ahead are the waiting requests for strong locks that stand between the statement and Root. Cancelling them frees the statement.
	Ahead []*LockRoot
}

// annotate notes on the active holders what they wait for. It checks only the servers that have a holder for which isWanted is true.
// It waits for half of ctx's time at most, so that a silent server does not cost the caller its other results. c may be nil.
func (c *LockChecks) annotate(ctx context.Context, ops Process, all []Holder, isWanted func(*Holder) bool) {
	if c == nil {
		return
	}
	active := map[serverAddress][]Holder{}
	pending := map[serverAddress]<-chan struct{}{}
	for i := range all {
		if h := &all[i]; h.mayWaitOnServer() {
			active[h.server] = append(active[h.server], *h)
			if isWanted(h) {
				pending[h.server] = nil
			}
		}
	}
	for server := range pending {
		pending[server] = c.startIfDue(ops, server, active[server])
	}
	patience := ask.Limit / 2
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for server, done := range pending {
		if done != nil {
			ask.Await(ctx, done)
		}
		report := c.lastReport(server)
		for i := range all {
			if h := &all[i]; h.server == server && h.mayWaitOnServer() {
				h.noteLocks(report)
			}
		}
	}
}

func (h *Holder) mayWaitOnServer() bool {
	isRunning := h.State == frontend.Active || h.State == Cleaning
	return isRunning && h.spec != nil && h.ServerPID != 0
}

// noteLocks applies a report, which may be nil. The holder may be another client by now. If it runs the same statement it probably
// waits for the same lock, as when clients with a short lock_timeout take turns.
func (h *Holder) noteLocks(report *lockReport) {
	switch {
	case report == nil:
		h.WhyUnchecked = "the server has not answered yet"
	case report.err != nil:
		h.WhyUnchecked = fmt.Sprintf("%.300s", report.err)
	default:
		wait := report.waits[h.ServerPID]
		if wait != nil && wait.query == h.Query {
			h.Wait = wait.aged()
		}
	}
}

// startIfDue returns a channel that is closed when the check under way ends, or nil if there is nothing worth waiting for.
func (c *LockChecks) startIfDue(ops Process, address serverAddress, active []Holder) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.servers, func(_ serverAddress, s *checkedServer) bool {
		return s.running == nil && time.Since(s.last.ended) > lockCheckKept
	})
	if c.servers == nil {
		c.servers = map[serverAddress]*checkedServer{}
	}
	if c.servers[address] == nil {
		c.servers[address] = &checkedServer{}
	}
	server := c.servers[address]
	hasFailed := server.last != nil && server.last.err != nil
	pause := lockCheckPause
	if hasFailed {
		pause = lockRetryPause
	}
	isDue := server.last == nil || time.Since(server.last.ended) >= pause
	if isDue && server.running == nil {
		server.running = make(chan struct{})
		fail := func(p *guard.Panic) { c.finish(server, &lockReport{err: fmt.Errorf("internal error: %v", p.Reason)}) }
		guard.Go(fail, func() { c.finish(server, c.check(ops, server, active)) })
	}
	if hasFailed {
		return nil
	}
	return server.running
}

func (c *LockChecks) lastReport(address serverAddress) *lockReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if server := c.servers[address]; server != nil {
		return server.last
	}
	return nil
}

// check runs on a goroutine of its own, which outlives an impatient caller. It ends within its time limit and ask.Limit.
func (c *LockChecks) check(ops Process, server *checkedServer, active []Holder) *lockReport {
	logins := c.logins(&active[0])
	ctx, cancel := context.WithTimeout(context.Background(), lockCheckLimit+time.Duration(len(logins))*logins[0].Timeout)
	defer cancel()
	pids := make([]uint32, len(active))
	for i := range active {
		pids[i] = active[i].ServerPID
	}
	asked := time.Now()
	// The status page cannot wait while a root is watched. Without an earlier report, it would not show that clients are blocked.
	interim := func(graph *locks.Graph) {
		waits, err := serverWaits(ops, graph, active, asked)
		c.mu.Lock()
		defer c.mu.Unlock()
		if server.last == nil && err == nil {
			server.last = &lockReport{ended: time.Now(), waits: waits}
		}
	}
	graph, err := locks.Read(ctx, c.Dialer, logins, pids, interim)
	if err != nil {
		return &lockReport{err: err}
	}
	waits, err := serverWaits(ops, graph, active, asked)
	return &lockReport{waits: waits, err: err}
}

func (c *LockChecks) finish(server *checkedServer, report *lockReport) {
	report.ended = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	close(server.running)
	server.running = nil
	server.last = report
}

// logins begin with the pool's, which sees what the sessions of its own role do. The monitor's may see those of all roles.
func (c *LockChecks) logins(h *Holder) []backend.Target {
	spec := h.spec
	target := backend.Target{Host: h.Host, Addr: h.server.addr, Name: spec.Shard.NameOf(h.Host), Database: spec.DBName,
		User: h.Pool.ServerUser, Source: spec.Source, Timeout: spec.Dial, Tune: spec.Tune, TLS: spec.TLS,
		Refusals: &spec.Shard.Refusals, Need: auth.Optional}
	logins := []backend.Target{target}
	monitor, ok := c.MonitorLogin(spec.Shard.Name)
	if ok && monitor.User != target.User {
		target.User = monitor.User
		target.Database = monitor.Database
		target.Source = monitor.Source
		logins = append(logins, target)
	}
	return logins
}

// aged returns a copy that says how old the check is now.
func (w ServerWait) aged() *ServerWait {
	if w.Root != nil {
		root := *w.Root
		root.CheckAge = time.Since(root.checked)
		w.Root = &root
	}
	return &w
}
