package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/internal/ownsql"
	"fencepost/internal/sideconn"
)

// CancelSafetyCoordinator finds out how close a server's processes are to waiting for a synchronous standby, and keeps Fencepost's internal
// cancels from racing with each other. Its methods are called from several goroutines.
type CancelSafetyCoordinator interface {
	// QueryActivity returns the activity of t's server at some moment after the call. It blocks until it has the result, or until ctx ends.
	// With an error only HasSyncStandbyNames is set, from the server's last answer. Callers share the result and must not change it.
	QueryActivity(ctx context.Context, t Target) (ServerActivity, error)
	// ReserveCancel reserves a cancel for a server process, based on a result that QueryActivity has just returned. It fails if the cancel
	// could race with another internal cancel (cancellockwaitrace.go). It does not block.
	ReserveCancel(host string, pid uint32, activity ServerActivity) bool
	// TrackCancel counts an internal cancel for a process as in flight, until the caller calls the returned function. It does not block.
	TrackCancel(host string, pid uint32) (arrived func())
}

// ServerActivity is a server's report on its synchronous standbys and its processes.
type ServerActivity struct {
	QueriedAt             time.Time
	HasSyncStandbyNames   bool // synchronous_standby_names is set, and the server is not in recovery
	SyncStandbysConnected bool // enough synchronous standbys are connected for a commit to complete
	Processes             []ServerProcess
}

// ServerProcess is a row of pg_stat_activity. Its strings are empty if the pool's role may not see the process's activity.
type ServerProcess struct {
	PID          uint32
	HasXID       bool // its transaction has written
	WaitEvent    string
	QueryStart   string
	BlockingPIDs []uint32 // the processes that block it from getting a lock; empty unless HasSyncStandbyNames is set
}

func (p ServerProcess) waitsForSyncRep() bool { return p.WaitEvent == "SyncRep" }

// writesWAL reports whether the process has a transaction ID and waits for a WAL operation. It ignores case, because PostgreSQL 17 renamed
// the wait event WALWrite to WalWrite. Since version 19, the sleep of commit_delay before a flush has a wait event too.
func (p ServerProcess) writesWAL() bool {
	waitsForWAL := strings.HasPrefix(strings.ToLower(p.WaitEvent), "wal") || p.WaitEvent == "CommitDelay"
	return p.HasXID && waitsForWAL
}

func (a ServerActivity) anyProcess(condition func(ServerProcess) bool) bool {
	return slices.ContainsFunc(a.Processes, condition)
}

// findProcess returns the process with the given pid. Behind another pooler, pid is made up by that pooler and is not listed, so any
// process that waits for a standby may be the right one and is returned instead. If there is no match, the result is the zero value.
func (a ServerActivity) findProcess(pid uint32) ServerProcess {
	at := slices.IndexFunc(a.Processes, func(p ServerProcess) bool { return p.PID == pid })
	if at < 0 {
		at = slices.IndexFunc(a.Processes, ServerProcess.waitsForSyncRep)
	}
	if at < 0 {
		return ServerProcess{}
	}
	return a.Processes[at]
}

// hasCommitStalledSince reports whether a commit that waited for a standby in the earlier report is still waiting.
func (a ServerActivity) hasCommitStalledSince(earlier ServerActivity) bool {
	return a.anyProcess(func(p ServerProcess) bool {
		before := earlier.findProcess(p.PID)
		isSameStatement := before.PID == p.PID && before.QueryStart == p.QueryStart
		return isSameStatement && before.waitsForSyncRep() && p.waitsForSyncRep()
	})
}

// lockChain returns a process that blocks pid, then a process that blocks that process, and so on. pid cannot continue until one of them
// ends. Of several blockers, lockChain picks the one nearest to the head of the lock queue.
func (a ServerActivity) lockChain(pid uint32) (chain []uint32) {
	blockers := make(map[uint32][]uint32, len(a.Processes))
	for _, p := range a.Processes {
		blockers[p.PID] = p.BlockingPIDs
	}
	byQueuePosition := func(x, y uint32) int { return len(blockers[x]) - len(blockers[y]) }
	for waiter := pid; len(blockers[waiter]) > 0; {
		waiter = slices.MinFunc(blockers[waiter], byQueuePosition)
		if waiter == pid || slices.Contains(chain, waiter) {
			break // a deadlock, which the server will end
		}
		chain = append(chain, waiter)
	}
	return chain
}

// ActivityQuery returns a row for each server process. It needs no privilege. It sets the parameters that it depends on, because a role or
// a database can have defaults of its own. sync_state is hidden from ordinary roles, so the query reads the standbys' names and their
// required number from synchronous_standby_names, whose forms are "a, b", "2 (a, b)", "FIRST 2 (a, b)" and "ANY 2 (a, b)".
var ActivityQuery = ownsql.Prologue + ownsql.SetSafeSearchPath + `;
WITH setting AS (SELECT lower(current_setting('synchronous_standby_names')) AS names),
listed AS (SELECT coalesce(m[1], m[2]) AS name FROM setting, regexp_matches(regexp_replace(names, '^[^"(]*[(]', ''), '"([^"]*)"|([^[:space:],()"]+)', 'g') AS m),
standbys AS (SELECT names <> '' AND NOT pg_is_in_recovery() AS named,
  (SELECT count(*) FROM pg_stat_get_wal_senders() w, pg_stat_get_activity(w.pid) r
    WHERE EXISTS (SELECT FROM listed WHERE name IN ('*', lower(r.application_name))))
    >= coalesce(substring(names FROM '^[^"(0-9]*([0-9]+)[[:space:]]*[(]')::int, 1) AS connected FROM setting OFFSET 0)
SELECT named, connected, a.pid, a.backend_xid IS NOT NULL, a.wait_event, a.query_start,
  CASE WHEN named AND a.wait_event_type = 'Lock' THEN array_to_string(pg_blocking_pids(a.pid), ' ') END
FROM standbys, pg_stat_get_activity(NULL) AS a`

const activityColumns = 7

// ServerCancelCoordinator implements CancelSafetyCoordinator with short-lived side connections. They use the pool's own login, because a role may
// see the wait events of its own processes.
type ServerCancelCoordinator struct {
	Dialer Dialer
	query  CoalescedQuery[ServerActivity]

	mu    sync.Mutex // guards hosts; nothing blocks while it is held
	hosts map[string]*hostCancelState
}

type hostCancelState struct {
	hasSyncStandbyNames atomic.Bool // from the host's last answer to ActivityQuery
	cancels             recentCancels
}

// QueryActivity implements CancelSafetyCoordinator.
func (s *ServerCancelCoordinator) QueryActivity(ctx context.Context, t Target) (ServerActivity, error) {
	host := s.host(t.Host)
	activity, err := s.query.Get(ctx, s.Dialer, t, host.queryActivity)
	if err != nil {
		activity.HasSyncStandbyNames = host.hasSyncStandbyNames.Load()
	}
	return activity, err
}

// ReserveCancel reserves a cancel for a server process, and reports false if it could race with another internal cancel. It implements
// CancelSafetyCoordinator.
func (s *ServerCancelCoordinator) ReserveCancel(host string, pid uint32, activity ServerActivity) bool {
	return s.host(host).cancels.tryReserve(pid, activity.lockChain(pid), activity.QueriedAt)
}

// TrackCancel implements CancelSafetyCoordinator.
func (s *ServerCancelCoordinator) TrackCancel(host string, pid uint32) (arrived func()) {
	return s.host(host).cancels.trackInFlight(pid)
}

func (s *ServerCancelCoordinator) host(name string) *hostCancelState {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hosts == nil {
		s.hosts = map[string]*hostCancelState{}
	}
	if s.hosts[name] == nil {
		s.hosts[name] = &hostCancelState{}
	}
	return s.hosts[name]
}

func (h *hostCancelState) queryActivity(ctx context.Context, server *sideconn.Conn) (ServerActivity, error) {
	ctx, stop := context.WithTimeout(ctx, cancelCheckTimeout)
	defer stop()
	activity := ServerActivity{QueriedAt: time.Now()}
	if err := server.Query(ctx, ActivityQuery, activity.addRow); err != nil {
		return ServerActivity{}, err
	}
	if len(activity.Processes) == 0 {
		return ServerActivity{}, errors.New("activity: the server lists no process")
	}
	h.hasSyncStandbyNames.Store(activity.HasSyncStandbyNames)
	return activity, nil
}

func (a *ServerActivity) addRow(row [][]byte) error {
	if len(row) != activityColumns {
		return fmt.Errorf("activity: %d columns instead of %d", len(row), activityColumns)
	}
	pid, err := strconv.ParseUint(string(row[2]), 10, 32)
	if err != nil {
		return fmt.Errorf("activity: process id: %w", err)
	}
	var blockers []uint32
	for field := range strings.FieldsSeq(string(row[6])) {
		blocker, err := strconv.ParseUint(field, 10, 32)
		if err != nil {
			return fmt.Errorf("activity: blocking process: %w", err)
		}
		blockers = append(blockers, uint32(blocker))
	}
	a.HasSyncStandbyNames = string(row[0]) == "t"
	a.SyncStandbysConnected = string(row[1]) == "t"
	a.Processes = append(a.Processes, ServerProcess{
		PID:          uint32(pid),
		HasXID:       string(row[3]) == "t",
		WaitEvent:    string(row[4]),
		QueryStart:   string(row[5]),
		BlockingPIDs: blockers,
	})
	return nil
}
