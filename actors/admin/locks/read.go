package locks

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
	"fencepost/internal/side"
)

const (
	// Each call of pg_blocking_pids briefly locks the server's whole lock table. So a Read starts from at most maxStarts processes,
	// and follows their chains for maxRounds steps and up to maxProcesses in all.
	maxStarts    = 256
	maxProcesses = 512
	maxRounds    = 32
	maxRowBytes  = 64 << 10
)

// answerLimit is longer than the statement_timeout of prologue, so the server has sent a result or an error by then.
const answerLimit = 3 * time.Second

// errNoAnswer says that the login has worked, but the answer to a query has not arrived.
var errNoAnswer = errors.New("the server's answer has not arrived")

// prologue has a time limit, because the queries could themselves wait for a lock on a system catalog.
var prologue = ownsql.Prologue + ownsql.CatalogOnly + "; SET LOCAL statement_timeout = '2s';"

// processesQuery takes a list of processes, and the process that the server named at login. If another one runs the query, a pooler is
// in between, whose process ids mean nothing to the server. In a long queue everybody ahead is a blocker, and the first few lead to the root.
const processesQuery = `SELECT json_build_object('PID', pid, 'User', usename, 'Database', datname, 'Application', application_name,
  'Blockers', (pg_blocking_pids(pid))[1:8], 'State', state, 'WaitEvent', wait_event, 'Addr', host(client_addr), 'Port', greatest(client_port, 0),
  'Query', CASE WHEN pg_encoding_to_char((SELECT encoding FROM pg_database WHERE oid = datid)) = getdatabaseencoding() THEN left(query, 2048) END,
  'InTransaction', (extract(epoch FROM clock_timestamp() - xact_start) * 1e9)::int8,
  'InState', (extract(epoch FROM clock_timestamp() - state_change) * 1e9)::int8)
FROM pg_stat_activity WHERE pid IN (%s) AND pg_backend_pid() = %d`

// preparedQuery finds the oldest prepared transaction that blocks each of a list of processes. The locks of a prepared transaction have
// no pid, and one of them is on its own transaction id. The condition on strength is the table "Conflicting Lock Modes" of the manual.
const preparedQuery = `WITH locks AS MATERIALIZED (SELECT pid, granted, virtualtransaction, transactionid,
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

// strongLocksQuery takes a list of processes. Every role may read pg_locks, so it also covers those whose statements are hidden.
const strongLocksQuery = `SELECT json_build_object('PID', pid, 'StrongLock', mode) FROM pg_locks
WHERE pid IN (%s) AND NOT granted AND locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')`

// Read finds out who blocks the given processes, on a short connection of its own. It tries a further login only if those before have
// failed, or may not see what a root does. Neither list may be empty. A root is watched for a second, unless it has been idle for
// that long. Before that, Read calls interim with what it knows so far, which is valid only during the call.
// Read blocks until ctx ends at most.
func Read(ctx context.Context, dialer backend.Dialer, logins []backend.Target, pids []uint32, interim func(*Graph)) (*Graph, error) {
	pids = pids[:min(len(pids), maxStarts)]
	var partial *Graph
	var firstErr error
	for _, login := range logins {
		graph, err := readAs(ctx, dialer, login, pids, interim)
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

func readAs(ctx context.Context, dialer backend.Dialer, target backend.Target, pids []uint32, interim func(*Graph)) (*Graph, error) {
	// With SQL_ASCII the server converts nothing, so no character in somebody's statement can fail the query.
	target.Params = map[string]string{"application_name": "fencepost locks", "client_encoding": "SQL_ASCII"}
	conn, err := backend.OpenSide(ctx, dialer, target)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	conn.LimitMessages(maxRowBytes)

	graph := &Graph{Processes: map[uint32]*Process{}, prepared: map[uint32]*Process{}}
	if err := followChains(ctx, conn, graph, pids); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	if err := findPrepared(ctx, conn, graph); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	findStrongLocks(ctx, conn, graph)
	if err := watchRoots(ctx, conn, graph, pids, interim); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return graph, nil
}

// followChains adds the processes to the graph, then their blockers, and so on.
func followChains(ctx context.Context, conn *side.Conn, graph *Graph, pids []uint32) error {
	asked := slices.Clone(pids)
	for round := 0; round < maxRounds && len(pids) > 0; round++ {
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

func findPrepared(ctx context.Context, conn *side.Conn, graph *Graph) error {
	var waiting []uint32
	for pid, p := range graph.Processes {
		if slices.Contains(p.Blockers, 0) {
			waiting = append(waiting, pid)
		}
	}
	if waiting == nil {
		return nil
	}
	found, err := queryProcesses(ctx, conn, fmt.Sprintf(preparedQuery, sqlList(waiting)))
	byName := map[string]*Process{}
	for _, p := range found {
		if byName[p.GID] == nil {
			byName[p.GID] = &Process{GID: p.GID, User: p.User, Database: p.Database, InTransaction: p.InTransaction, InState: p.InTransaction}
		}
		graph.prepared[p.PID] = byName[p.GID]
	}
	return err
}

func findStrongLocks(ctx context.Context, conn *side.Conn, graph *Graph) {
	var waiting []uint32
	for pid, p := range graph.Processes {
		if len(p.Blockers) > 0 {
			waiting = append(waiting, pid)
		}
	}
	if waiting == nil {
		return
	}
	// If a DBA has revoked pg_locks, the roots are still worth knowing.
	found, _ := queryProcesses(ctx, conn, fmt.Sprintf(strongLocksQuery, sqlList(waiting)))
	for _, p := range found {
		if known := graph.Processes[p.PID]; known != nil {
			known.StrongLock = p.StrongLock
		}
	}
}

// queryProcesses runs a statement whose rows are processes in JSON.
func queryProcesses(ctx context.Context, conn *side.Conn, sql string) (found []*Process, _ error) {
	ctx, cancel := context.WithTimeoutCause(ctx, answerLimit, errNoAnswer)
	defer cancel()
	err := conn.Query(ctx, prologue+sql, func(columns [][]byte) error {
		p := &Process{}
		if len(columns) != 1 || len(found) == maxProcesses || json.Unmarshal(columns[0], p) != nil {
			return errors.New("the server has sent an unexpected row")
		}
		found = append(found, p)
		return nil
	})
	if refusal, isRefusal := errors.AsType[*pgconn.PgError](err); isRefusal {
		return nil, errors.New(refusal.Message) // It becomes part of a sentence for the operator.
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
