package lockgraph

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend"
	"fencepost/internal/ownsql"
	"fencepost/internal/sideconn"
)

const (
	// Each call of pg_blocking_pids briefly locks the server's whole lock table. ReadFromServer therefore starts from at most maxStartPIDs
	// processes, follows their chains for at most maxChainDepth steps, and reads at most maxProcesses processes in all.
	maxStartPIDs  = 256
	maxProcesses  = 512
	maxChainDepth = 32
	maxRowBytes   = 64 << 10
)

// queryTimeout is longer than the statement_timeout in queryPrologue, so the server has sent a result or an error by then.
const queryTimeout = 3 * time.Second

// errNoAnswer says that the login has worked, but the answer to a query has not arrived.
var errNoAnswer = errors.New("the server's answer has not arrived")

// queryPrologue precedes each query. It sets a statement_timeout, because the queries could themselves wait for a lock on a system catalog.
var queryPrologue = ownsql.Prologue + ownsql.SetSafeSearchPath + "; SET LOCAL statement_timeout = '2s';"

// processesQuery takes a list of PIDs, and the PID that the server reported at login. If a different process runs the query, another pooler
// is in between, whose PIDs mean nothing to the server, and the query returns no rows. Only the first few blockers are read: in a long lock
// queue every process ahead is a blocker, and the first few lead to the root.
const processesQuery = `SELECT json_build_object('PID', pid, 'User', usename, 'Database', datname, 'Application', application_name,
  'Blockers', (pg_blocking_pids(pid))[1:8], 'State', state, 'WaitEvent', wait_event, 'Addr', host(client_addr), 'Port', greatest(client_port, 0),
  'Query', CASE WHEN pg_encoding_to_char((SELECT encoding FROM pg_database WHERE oid = datid)) = getdatabaseencoding() THEN left(query, 2048) END,
  'InTransaction', (extract(epoch FROM clock_timestamp() - xact_start) * 1e9)::int8,
  'InState', (extract(epoch FROM clock_timestamp() - state_change) * 1e9)::int8)
FROM pg_stat_activity WHERE pid IN (%s) AND pg_backend_pid() = %d`

// preparedBlockersQuery takes a list of PIDs, and finds the oldest prepared transaction that blocks each. The locks of a prepared
// transaction have no pid, and one of them is on its own transaction ID. The condition on strength encodes the table "Conflicting Lock
// Modes" in PostgreSQL's manual.
const preparedBlockersQuery = `WITH locks AS MATERIALIZED (SELECT pid, granted, virtualtransaction, transactionid,
    (locktype, database, relation, page, tuple, virtualxid, transactionid, classid, objid, objsubid)::text AS object,
    array_position(ARRAY['AccessShareLock', 'RowShareLock', 'RowExclusiveLock', 'ShareUpdateExclusiveLock', 'ShareLock',
      'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock'], mode) AS strength
  FROM pg_locks WHERE pid IS NULL OR NOT granted AND pid IN (%s))
SELECT DISTINCT ON (wanted.pid) json_build_object('PID', wanted.pid, 'GID', x.gid, 'User', x.owner, 'Database', x.database,
  'InTransaction', (extract(epoch FROM clock_timestamp() - x.prepared) * 1e9)::int8)
FROM locks wanted JOIN locks held ON held.granted AND held.object = wanted.object
  JOIN locks own ON own.granted AND own.virtualtransaction = held.virtualtransaction
  JOIN pg_prepared_xacts x ON x.transaction = own.transactionid
WHERE NOT wanted.granted AND (wanted.strength, held.strength) <> (5, 5)
  AND wanted.strength + held.strength >= CASE WHEN least(wanted.strength, held.strength) >= 3 THEN 8 ELSE 9 END
ORDER BY wanted.pid, x.prepared`

// strongLocksQuery takes a list of PIDs, and finds the strong locks on relations that they wait for. Every role may read pg_locks, so the
// query also covers processes whose statements are hidden.
const strongLocksQuery = `SELECT json_build_object('PID', pid, 'StrongLock', mode) FROM pg_locks
WHERE pid IN (%s) AND NOT granted AND locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')`

// ReadFromServer finds out which processes block pids, using a short-lived connection of its own. It tries the next login only if the
// earlier logins have failed, or are not allowed to see a blocker's activity. Neither logins nor pids may be empty.
//
// A root blocker is the process at the end of a chain of lock waits. If it is a client's process, it is watched for confirmDelay, unless it
// has already been idle for that long. Before this wait, ReadFromServer calls interim with the graph so far, which is valid only during
// that call. ReadFromServer blocks at most until ctx ends.
func ReadFromServer(ctx context.Context, dialer backend.Dialer, logins []backend.Target, pids []uint32, interim func(*Graph)) (*Graph, error) {
	pids = pids[:min(len(pids), maxStartPIDs)]
	var partial *Graph
	var firstErr error
	for _, login := range logins {
		graph, err := readWithLogin(ctx, dialer, login, pids, interim)
		if err == nil && !graph.hasHiddenBlocker(pids) {
			return graph, nil
		}
		partial = cmp.Or(partial, graph)
		firstErr = cmp.Or(firstErr, err)
	}
	if partial == nil {
		return nil, firstErr
	}
	return partial, nil
}

func readWithLogin(ctx context.Context, dialer backend.Dialer, target backend.Target, pids []uint32, interim func(*Graph)) (*Graph, error) {
	// With SQL_ASCII the server converts no text, so no character in another session's statement can make the query fail.
	target.Params = map[string]string{"application_name": "fencepost locks", "client_encoding": "SQL_ASCII"}
	conn, err := backend.OpenSideConn(ctx, dialer, target)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	conn.SetMaxMessageSize(maxRowBytes)

	graph := &Graph{Processes: map[uint32]*ServerProcess{}, preparedTxnByWaiter: map[uint32]*ServerProcess{}}
	if err := followChains(ctx, conn, graph, pids); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	if err := findPreparedBlockers(ctx, conn, graph); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	findStrongLocks(ctx, conn, graph)
	if err := confirmRootBlockers(ctx, conn, graph, pids, interim); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return graph, nil
}

// followChains adds the processes to the graph, then their blockers, and so on.
func followChains(ctx context.Context, conn *sideconn.Conn, graph *Graph, pids []uint32) error {
	asked := slices.Clone(pids)
	for round := 0; round < maxChainDepth && len(pids) > 0; round++ {
		found, err := queryProcesses(ctx, conn, fmt.Sprintf(processesQuery, sqlList(pids), conn.PID()))
		if err != nil {
			return err
		}
		pids = nil
		for _, p := range found {
			graph.Processes[p.PID] = p
			for _, blocker := range p.Blockers {
				if blocker != 0 && len(asked) < maxProcesses && !slices.Contains(asked, blocker) {
					asked = append(asked, blocker)
					pids = append(pids, blocker)
				}
			}
		}
	}
	if len(graph.Processes) == 0 {
		return errors.New("the server does not list these processes; another pooler may be in between")
	}
	return nil
}

func findPreparedBlockers(ctx context.Context, conn *sideconn.Conn, graph *Graph) error {
	var waiting []uint32
	for pid, p := range graph.Processes {
		if slices.Contains(p.Blockers, 0) {
			waiting = append(waiting, pid)
		}
	}
	if waiting == nil {
		return nil
	}
	found, err := queryProcesses(ctx, conn, fmt.Sprintf(preparedBlockersQuery, sqlList(waiting)))
	byName := map[string]*ServerProcess{}
	for _, p := range found {
		if byName[p.GID] == nil {
			byName[p.GID] = &ServerProcess{GID: p.GID, User: p.User, Database: p.Database, InTransaction: p.InTransaction, InState: p.InTransaction}
		}
		graph.preparedTxnByWaiter[p.PID] = byName[p.GID]
	}
	return err
}

func findStrongLocks(ctx context.Context, conn *sideconn.Conn, graph *Graph) {
	var waiting []uint32
	for pid, p := range graph.Processes {
		if len(p.Blockers) > 0 {
			waiting = append(waiting, pid)
		}
	}
	if waiting == nil {
		return
	}
	// The error is ignored: if a DBA has revoked access to pg_locks, the root blockers are still worth knowing.
	found, _ := queryProcesses(ctx, conn, fmt.Sprintf(strongLocksQuery, sqlList(waiting)))
	for _, p := range found {
		if known := graph.Processes[p.PID]; known != nil {
			known.StrongLock = p.StrongLock
		}
	}
}

// queryProcesses runs a statement whose rows are processes in JSON.
func queryProcesses(ctx context.Context, conn *sideconn.Conn, sql string) (found []*ServerProcess, _ error) {
	ctx, cancel := context.WithTimeoutCause(ctx, queryTimeout, errNoAnswer)
	defer cancel()
	err := conn.Query(ctx, queryPrologue+sql, func(columns [][]byte) error {
		p := &ServerProcess{}
		if len(columns) != 1 || len(found) == maxProcesses || json.Unmarshal(columns[0], p) != nil {
			return errors.New("the server has sent an unexpected row")
		}
		found = append(found, p)
		return nil
	})
	if refusal, isRefusal := errors.AsType[*pgconn.PgError](err); isRefusal {
		return nil, errors.New(refusal.Message) // The bare message becomes part of a sentence for the operator.
	}
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return found, err
}

func sqlList(pids []uint32) string {
	words := make([]string, len(pids))
	for i, pid := range pids {
		words[i] = strconv.FormatUint(uint64(pid), 10)
	}
	return strings.Join(words, ", ")
}
