package introspect

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/lockgraph"
	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/frontend"
	"fencepost/internal/auth"
	"fencepost/internal/guard"
)

// This file decides when a server is queried for the locks that holders wait for (docs/dev/decisions/0045-holders-and-queries.md).

const (
	// lockCheckInterval is the minimum time between two lock checks of a server. lockCheckRetryInterval applies instead after a failed
	// check.
	lockCheckInterval      = 2 * time.Second
	lockCheckRetryInterval = 10 * time.Second
	// lockCheckTimeout bounds the queries of a lock check. The check's whole time limit adds server_connect_timeout for each login that it
	// may try.
	lockCheckTimeout = 5 * time.Second
	// lockReportTTL is the age at which a server's last report is dropped, unless a newer lock check is already under way. A report that is
	// kept stands in until the newer check has a result.
	lockReportTTL = 15 * time.Second
)

// LockWaitChecker queries servers for lock waits. The console, the status page and the log share its checks. It is safe for concurrent use.
type LockWaitChecker struct {
	Dialer backend.Dialer
	// MonitorLogin returns the login of a shard's monitor, if it has one.
	MonitorLogin func(shard string) (barrier.LoginCandidate, bool)

	mu      sync.Mutex // guards servers and their fields; nothing blocks while it is held
	servers map[serverAddress]*serverLockCheck
}

// serverAddress identifies a server. It has the IP address as well as the host, because a host name can resolve to several servers. addr is
// empty for a Unix socket.
type serverAddress struct{ host, addr string }

type serverLockCheck struct {
	checkDone  chan struct{} // is closed at the end of the check under way; nil if there is none
	lastReport *lockReport   // nil until the first check has a result
}

// lockReport is the immutable result of querying one server for lock waits.
type lockReport struct {
	ended time.Time
	err   error
	waits map[uint32]*StatementWait // by the PID of the holder's server process
}

// StatementWait describes what a holder's statement waits for, according to the server.
type StatementWait struct {
	query      string // the holder's query at the time of the check
	ForLock    bool
	IsAdvisory bool // the lock is an advisory one
	IsBrief    bool // the wait for the lock has only just begun, however old the statement is
	ForStandby bool
	Root       *RootBlocker // nil if no root blocker was found that keeps its lock for long
	// Ahead are the waiting requests for strong locks that stand between the statement and Root. Cancelling them frees the statement.
	Ahead []*RootBlocker
}

// annotateLockWaits records what each holder with a running statement waits for, in the slice that it is given. It checks only the servers
// that have such a holder for which isWanted is true. It waits for at most half of ctx's remaining time, so that an unresponsive server
// does not cost the caller its other results. c may be nil.
func (c *LockWaitChecker) annotateLockWaits(ctx context.Context, ops Process, all []ConnectionHolder, isWanted func(*ConnectionHolder) bool) {
	if c == nil {
		return
	}
	active := map[serverAddress][]ConnectionHolder{}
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
	patience := ask.LocalTimeout / 2
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for server, done := range pending {
		if done != nil {
			ask.AwaitReply(ctx, done)
		}
		report := c.lastReport(server)
		for i := range all {
			if h := &all[i]; h.server == server && h.mayWaitOnServer() {
				h.applyLockReport(report)
			}
		}
	}
}

func (h *ConnectionHolder) mayWaitOnServer() bool {
	isRunning := h.State == frontend.Active || h.State == StateCleanup
	return isRunning && h.spec != nil && h.ServerPID != 0
}

// applyLockReport records in h.Wait what the holder's statement waits for, or in h.WhyUnchecked why that is not known. report is nil if the
// server has not answered yet.
//
// The report applies if the statement is the same, even if the connection has passed to another client since. That client probably waits
// for the same lock, as happens when clients with a short lock_timeout take turns.
func (h *ConnectionHolder) applyLockReport(report *lockReport) {
	switch {
	case report == nil:
		h.WhyUnchecked = "the server has not answered yet"
	case report.err != nil:
		h.WhyUnchecked = fmt.Sprintf("%.300s", report.err)
	default:
		wait := report.waits[h.ServerPID]
		if wait != nil && wait.query == h.Query {
			h.Wait = wait.withCurrentCheckAge()
		}
	}
}

// startIfDue starts querying a server for lock waits, if such a check is due and none is running. It returns a channel that is closed when
// the running check ends. It returns nil if no check is running, or if the last check failed and waiting is not worthwhile.
func (c *LockWaitChecker) startIfDue(ops Process, address serverAddress, active []ConnectionHolder) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.servers, func(_ serverAddress, s *serverLockCheck) bool {
		return s.checkDone == nil && time.Since(s.lastReport.ended) > lockReportTTL
	})
	if c.servers == nil {
		c.servers = map[serverAddress]*serverLockCheck{}
	}
	if c.servers[address] == nil {
		c.servers[address] = &serverLockCheck{}
	}
	server := c.servers[address]
	hasFailed := server.lastReport != nil && server.lastReport.err != nil
	pause := lockCheckInterval
	if hasFailed {
		pause = lockCheckRetryInterval
	}
	isDue := server.lastReport == nil || time.Since(server.lastReport.ended) >= pause
	if isDue && server.checkDone == nil {
		server.checkDone = make(chan struct{})
		fail := func(p *guard.Panic) {
			c.storeReport(server, &lockReport{err: fmt.Errorf("internal error: %v", p.Reason)})
		}
		guard.Go(fail, func() { c.storeReport(server, c.queryServer(ops, server, active)) })
	}
	if hasFailed {
		return nil
	}
	return server.checkDone
}

func (c *LockWaitChecker) lastReport(address serverAddress) *lockReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if server := c.servers[address]; server != nil {
		return server.lastReport
	}
	return nil
}

// queryServer performs one lock check. It runs on its own goroutine, which continues if the caller stops waiting. It ends within the
// check's time limit plus ask.LocalTimeout.
func (c *LockWaitChecker) queryServer(ops Process, server *serverLockCheck, active []ConnectionHolder) *lockReport {
	logins := c.loginsToTry(&active[0])
	ctx, cancel := context.WithTimeout(context.Background(), lockCheckTimeout+time.Duration(len(logins))*logins[0].Timeout)
	defer cancel()
	pids := make([]uint32, len(active))
	for i := range active {
		pids[i] = active[i].ServerPID
	}
	asked := time.Now()
	// The status page cannot wait for the second that it takes to confirm a root blocker. If there is no earlier report, an interim report
	// is stored, or else the page would not show that clients are blocked.
	interim := func(graph *lockgraph.Graph) {
		waits, err := statementWaitsFromGraph(ops, graph, active, asked)
		c.mu.Lock()
		defer c.mu.Unlock()
		if server.lastReport == nil && err == nil {
			server.lastReport = &lockReport{ended: time.Now(), waits: waits}
		}
	}
	graph, err := lockgraph.ReadFromServer(ctx, c.Dialer, logins, pids, interim)
	if err != nil {
		return &lockReport{err: err}
	}
	waits, err := statementWaitsFromGraph(ops, graph, active, asked)
	return &lockReport{waits: waits, err: err}
}

func (c *LockWaitChecker) storeReport(server *serverLockCheck, report *lockReport) {
	report.ended = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	close(server.checkDone)
	server.checkDone = nil
	server.lastReport = report
}

// loginsToTry returns the logins for a lock check of h's server. The pool's login comes first, and sees the activity of its own role's
// sessions. The monitor's login follows if it has another role, because that role may see the activity of all roles.
func (c *LockWaitChecker) loginsToTry(h *ConnectionHolder) []backend.Target {
	spec := h.spec
	target := backend.Target{Host: h.Host, Addr: h.server.addr, Name: spec.Shard.NameOf(h.Host), Database: spec.DBName,
		User: h.Pool.ServerUser, Source: spec.Source, Timeout: spec.Dial, Tune: spec.Tune, TLS: spec.TLS,
		Refusals: &spec.Shard.Refusals, Need: auth.OptionalLogin}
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

// withCurrentCheckAge returns a copy of w whose Root.CheckAge is up to date.
func (w StatementWait) withCurrentCheckAge() *StatementWait {
	if w.Root != nil {
		root := *w.Root
		root.CheckAge = time.Since(root.checkedAt)
		w.Root = &root
	}
	return &w
}
