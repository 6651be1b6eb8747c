package recoveryconflict

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/internal/guard"
	"fencepost/internal/ownsql"
	"fencepost/internal/sideconn"
)

// queryTimeout bounds each query. A login that takes longer counts as a failed sample, but goes on until RouteWaitAndLoginConfig.ConnectTimeout.
const queryTimeout = 5 * time.Second

// sampleQuery reads a server's replay state and locks. It needs no privilege, but shows the startup process only to members of
// pg_read_all_stats. On a standby, only the startup process can ask for an AccessExclusiveLock on a relation. The lock_timeout guards
// against a replayed lock on a system catalog, because this query holds a snapshot too.
const sampleQuery = ownsql.SetReadCommitted + ";" + ownsql.SetSafeSearchPath + `; SET LOCAL lock_timeout = 200;
WITH locks AS (SELECT pid, granted, database::int8 << 32 | relation::int8 AS relation, mode = 'AccessExclusiveLock' AS exclusive
    FROM pg_locks WHERE locktype = 'relation'),
  processes AS (SELECT pid, backend_type, backend_xmin, wait_event FROM pg_stat_get_activity(NULL))
SELECT json_build_object(
  'InRecovery', pg_is_in_recovery(),
  'Received', pg_last_wal_receive_lsn() - '0/0'::pg_lsn,
  'Replayed', pg_last_wal_replay_lsn() - '0/0'::pg_lsn,
  'PageBytes', current_setting('wal_block_size')::int,
  'Version', current_setting('server_version_num')::int,
  'IsPaused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END,
  'Delay', (extract(epoch FROM current_setting('recovery_min_apply_delay')::interval) * 1e9)::int8,
  'EndsReadsItself', current_setting('max_standby_streaming_delay')::interval BETWEEN '0' AND '500ms',
  'ReplayWait', (SELECT max(coalesce(wait_event, '')) FROM processes WHERE backend_type = 'startup'),
  'WithSnapshot', ARRAY(SELECT pid FROM processes WHERE backend_xmin IS NOT NULL),
  'LockBlockers', ARRAY(SELECT pid FROM locks WHERE granted AND relation IN (SELECT relation FROM locks WHERE exclusive AND NOT granted)),
  'LockWaits', (SELECT json_agg(w) FROM (SELECT pid, relation FROM locks WHERE NOT granted AND NOT exclusive) AS w),
  'Locked', ARRAY(SELECT relation FROM locks WHERE exclusive AND NOT pg_is_in_recovery()))`

// serverSample is a server's answer to sampleQuery.
type serverSample struct {
	queriedAt time.Time

	InRecovery         bool
	Received, Replayed uint64
	PageBytes          uint64
	Version            int
	IsPaused           bool
	Delay              time.Duration // recovery_min_apply_delay
	// EndsReadsItself is true if the standby itself cancels a conflicting read at least as soon as Fencepost would
	// (max_standby_streaming_delay).
	EndsReadsItself bool
	// ReplayWait is the wait event of the startup process. It is empty if that process is running, and nil if the role may not see it.
	ReplayWait *string
	// WithSnapshot lists the processes that have a snapshot. LockBlockers lists the processes that hold a lock for which replay waits.
	WithSnapshot, LockBlockers []uint32
	LockWaits                  []lockWait
	// Locked lists the relations that are locked exclusively, so that a read would have to wait for them. It is filled only on a primary.
	Locked []int64
}

// lockWait is a read that waits for a lock.
type lockWait struct {
	PID      uint32
	Relation int64 // the OIDs of the database and of the relation
}

// lazyConn is a connection that is opened when it is needed.
type lazyConn struct {
	dialer   backend.Dialer
	host     string
	tlsStamp uint64         // identifies the TLS settings with which conn was opened
	conn     *sideconn.Conn // nil: there is none
}

// takeSample queries a host, and logs in first if necessary. It blocks at most for the time limit of a login plus queryTimeout. It calls
// onLate each time that the login has taken another queryTimeout.
func (l *lazyConn) takeSample(ctx context.Context, spec *barrier.RouteWaitAndLoginConfig, host string, onLate func()) (*serverSample, error) {
	if l.host != host || l.tlsStamp != spec.TLSStamp {
		l.close()
	}
	if l.conn == nil {
		if err := l.open(ctx, spec, host, onLate); err != nil {
			return nil, err
		}
	}
	s, err := l.runQuery(ctx)
	if err != nil {
		l.close()
		return nil, fmt.Errorf("query locks and replay: %w", err)
	}
	return s, nil
}

func (l *lazyConn) open(ctx context.Context, spec *barrier.RouteWaitAndLoginConfig, host string, onLate func()) error {
	ctx, stop := context.WithTimeout(ctx, max(queryTimeout, spec.ConnectTimeout))
	defer stop()
	l.host = host
	l.tlsStamp = spec.TLSStamp
	done := make(chan error, 1)
	guard.Go(func(p *guard.Panic) { done <- p }, func() { // The goroutine ends with ctx.
		var err error
		l.conn, err = spec.OpenSideConn(ctx, l.dialer, host, "fencepost conflicts")
		done <- err
	})
	for late := time.Tick(queryTimeout); ; {
		select {
		case <-late:
			onLate()
		case err := <-done:
			return err
		}
	}
}

func (l *lazyConn) runQuery(ctx context.Context) (*serverSample, error) {
	ctx, stop := context.WithTimeout(ctx, queryTimeout)
	defer stop()
	s := &serverSample{queriedAt: time.Now()}
	if err := l.conn.Query(ctx, sampleQuery, s.parseRow); err != nil {
		return nil, err
	}
	if s.PageBytes == 0 {
		return nil, errors.New("the answer has no row")
	}
	return s, nil
}

func (s *serverSample) parseRow(columns [][]byte) error {
	if len(columns) != 1 {
		return fmt.Errorf("%d columns instead of one", len(columns))
	}
	return json.Unmarshal(columns[0], s)
}

func (l *lazyConn) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}
