package backend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// Commits finds out how near a server's processes are to a wait for a synchronous standby. It is called on goroutines.
type Commits interface {
	// Activity returns what t's server does at a moment after the call. It blocks until it knows, or until ctx ends. With an error only
	// StandbysNamed is set, from the server's last answer. Callers share the result and must not change it.
	Activity(ctx context.Context, t Target) (Activity, error)
}

// Activity is what a server says of its synchronous standbys and its processes.
type Activity struct {
	StandbysNamed    bool // synchronous_standby_names is set, and the server is not in recovery
	StandbyConnected bool // one of these standbys is connected
	Processes        []Process
}

// Process is a row of pg_stat_activity. Its strings are empty for a process of another role.
type Process struct {
	PID        uint32
	HasXID     bool // its transaction has written
	WaitType   string
	WaitEvent  string
	QueryStart string
}

func (p Process) waitsForStandby() bool { return p.WaitEvent == "SyncRep" }

func (p Process) waitsForLock() bool { return p.WaitType == "Lock" }

// writesWAL ignores case because PostgreSQL 17 has renamed WALWrite to WalWrite.
func (p Process) writesWAL() bool {
	return p.HasXID && strings.HasPrefix(strings.ToLower(p.WaitEvent), "wal")
}

func (a Activity) has(condition func(Process) bool) bool {
	return slices.ContainsFunc(a.Processes, condition)
}

// process finds a process by its id. Behind another pooler the id is that pooler's own, so any process that waits for a standby may be ours.
func (a Activity) process(pid uint32) Process {
	at := slices.IndexFunc(a.Processes, func(p Process) bool { return p.PID == pid })
	if at < 0 {
		at = slices.IndexFunc(a.Processes, Process.waitsForStandby)
	}
	if at < 0 {
		return Process{}
	}
	return a.Processes[at]
}

// stalledSince reports whether a commit that waited for a standby in an earlier Activity still does.
func (a Activity) stalledSince(earlier Activity) bool {
	return a.has(func(p Process) bool { return p.waitsForStandby() && slices.Contains(earlier.Processes, p) })
}

// ActivityQuery has a row for each process. It needs no privilege, and sets what it depends on, because a role or a database can have
// defaults of its own. A standby's name is only searched for in synchronous_standby_names: sync_state is hidden from ordinary roles.
var ActivityQuery = ownsql.Prologue + ownsql.CatalogOnly + `;
SELECT names <> '' AND NOT pg_is_in_recovery(),
  EXISTS (SELECT FROM pg_stat_replication r WHERE strpos(names, '*') > 0 OR r.application_name <> '' AND strpos(names, lower(r.application_name)) > 0),
  a.pid, a.backend_xid IS NOT NULL, a.wait_event_type, a.wait_event, a.query_start
FROM lower(current_setting('synchronous_standby_names')) AS names, pg_stat_get_activity(NULL) AS a`

const activityColumns = 7

// maxCheckConnections bounds the connections of ServerCommits to one host, which no pool counts.
const maxCheckConnections = 2

// ServerCommits implements Commits with short connections of the pool's own login, which may see the wait events of its own processes.
// All callers who arrive while such a connection logs in share its query, so a crowd of them costs about as much as one.
type ServerCommits struct {
	Dialer Dialer

	mu    sync.Mutex // guards the maps; nothing blocks while it is held
	hosts map[string]*checkedHost
	// next has a key for as long as a goroutine serves that login. The value is nil while nobody waits for a further query.
	next map[checkLogin]*sharedQuery
}

type checkedHost struct {
	connections   chan struct{} // a semaphore with room for maxCheckConnections
	standbysNamed atomic.Bool   // by the host's last answer
}

type checkLogin struct{ host, addr, database, user string }

// sharedQuery is one run of ActivityQuery. Its other fields may be read once done is closed.
type sharedQuery struct {
	done     chan struct{}
	activity Activity
	err      error
}

// Activity implements Commits.
func (s *ServerCommits) Activity(ctx context.Context, t Target) (Activity, error) {
	host, query := s.join(t)
	var err error
	select {
	case <-query.done:
		if query.err == nil {
			return query.activity, nil
		}
		err = query.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	return Activity{StandbysNamed: host.standbysNamed.Load()}, err
}

// join returns the next query for t's login, which has not been sent yet.
func (s *ServerCommits) join(t Target) (*checkedHost, *sharedQuery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hosts == nil {
		s.hosts = map[string]*checkedHost{}
		s.next = map[checkLogin]*sharedQuery{}
	}
	host := s.hosts[t.Host]
	if host == nil {
		host = &checkedHost{connections: make(chan struct{}, maxCheckConnections)}
		s.hosts[t.Host] = host
	}
	login := checkLogin{t.Host, t.Addr, t.Database, t.User}
	query, served := s.next[login]
	if query == nil {
		query = &sharedQuery{done: make(chan struct{})}
		s.next[login] = query
	}
	if !served {
		go s.serve(host, login, t)
	}
	return host, query
}

// serve runs one query after the other for a login, each within checkLimit. It ends when nobody waits for another.
func (s *ServerCommits) serve(host *checkedHost, login checkLogin, t Target) {
	for {
		s.runQuery(host, login, t)
		if s.retire(login) {
			return
		}
	}
}

// retire forgets a login for which nobody waits, and reports whether it did.
func (s *ServerCommits) retire(login checkLogin) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next[login] != nil {
		return false
	}
	delete(s.next, login)
	return true
}

// take returns the next query of a login. Callers who come later wait for another one.
func (s *ServerCommits) take(login checkLogin) *sharedQuery {
	s.mu.Lock()
	defer s.mu.Unlock()
	query := s.next[login]
	s.next[login] = nil
	return query
}

func (s *ServerCommits) runQuery(host *checkedHost, login checkLogin, t Target) {
	ctx, stop := context.WithTimeout(context.Background(), checkLimit)
	defer stop()
	select {
	case host.connections <- struct{}{}:
		defer func() { <-host.connections }()
	case <-ctx.Done():
		s.take(login).finish(Activity{}, ctx.Err())
		return
	}
	server, err := s.Dialer.Dial(ctx, t)
	query := s.take(login)
	if err != nil {
		query.finish(Activity{}, err)
		return
	}
	defer server.discard()
	defer context.AfterFunc(ctx, server.discard)()

	activity, err := queryActivity(server.Conn)
	if err == nil {
		host.standbysNamed.Store(activity.StandbysNamed)
	}
	query.finish(activity, err)

	// The process counts against a connection limit until the server closes the socket, and the next query may need its place.
	if _, err := server.Conn.Write(terminate); err == nil {
		_, _ = io.Copy(io.Discard, server.Conn)
	}
}

func (q *sharedQuery) finish(activity Activity, err error) {
	q.activity, q.err = activity, err
	close(q.done)
}

// queryActivity runs ActivityQuery on an idle connection.
func queryActivity(c net.Conn) (Activity, error) {
	if _, err := c.Write(wire.AppendQuery(nil, ActivityQuery)); err != nil {
		return Activity{}, err
	}
	var activity Activity
	answers := pgproto3.NewFrontend(c, c)
	for {
		m, err := answers.Receive()
		if err != nil {
			return Activity{}, err
		}
		switch m := m.(type) {
		case *pgproto3.DataRow:
			if err := activity.addRow(m.Values); err != nil {
				return Activity{}, err
			}
		case *pgproto3.ErrorResponse:
			return Activity{}, errors.New(m.Message)
		case *pgproto3.ReadyForQuery:
			if len(activity.Processes) == 0 {
				return Activity{}, errors.New("activity: the server lists no process")
			}
			return activity, nil
		}
	}
}

func (a *Activity) addRow(row [][]byte) error {
	if len(row) != activityColumns {
		return fmt.Errorf("activity: %d columns instead of %d", len(row), activityColumns)
	}
	pid, err := strconv.ParseUint(string(row[2]), 10, 32)
	if err != nil {
		return fmt.Errorf("activity: process id: %w", err)
	}
	a.StandbysNamed = string(row[0]) == "t"
	a.StandbyConnected = string(row[1]) == "t"
	a.Processes = append(a.Processes, Process{
		PID:        uint32(pid),
		HasXID:     string(row[3]) == "t",
		WaitType:   string(row[4]),
		WaitEvent:  string(row[5]),
		QueryStart: string(row[6]),
	})
	return nil
}
