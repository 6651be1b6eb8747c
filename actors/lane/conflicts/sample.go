package conflicts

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
	"fencepost/internal/side"
)

// answerLimit bounds each query. A login that needs longer counts as a failure, but goes on.
const answerLimit = 5 * time.Second

// query needs no privilege, but shows the startup process only to members of pg_read_all_stats. On a standby, no other process can ask
// for an AccessExclusiveLock on a relation. The lock_timeout is for a replayed lock on a system catalog, since the query has a snapshot too.
const query = ownsql.ReadCommitted + ";" + ownsql.CatalogOnly + `; SET LOCAL lock_timeout = 200;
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

// sample is a server's answer to query.
type sample struct {
	asked time.Time

	InRecovery         bool
	Received, Replayed uint64
	PageBytes          uint64
	Version            int
	IsPaused           bool
	Delay              time.Duration // recovery_min_apply_delay
	// EndsReadsItself says that the standby waits for a conflicting read no longer than Fencepost would.
	EndsReadsItself bool
	// ReplayWait is the wait event of the startup process. It is empty if that runs, and nil if the role may not see it.
	ReplayWait *string
	// WithSnapshot are the processes that have a snapshot, and LockBlockers those that hold a lock for which replay waits.
	WithSnapshot, LockBlockers []uint32
	LockWaits                  []lockWait
	// Locked are the relations that a read would have to wait for on a primary.
	Locked []int64
}

// lockWait is a read that waits for a lock.
type lockWait struct {
	PID      uint32
	Relation int64 // the OIDs of the database and of the relation
}

// link is a connection that is opened when it is needed.
type link struct {
	dialer backend.Dialer
	host   string
	stamp  uint64     // of the TLS settings
	conn   *side.Conn // nil: there is none
}

// sample queries a host. It blocks for the time limit of a login and answerLimit at most. It calls onLate each time that the login
// has needed another answerLimit.
func (l *link) sample(ctx context.Context, spec *barrier.Spec, host string, onLate func()) (*sample, error) {
	if l.host != host || l.stamp != spec.Stamp {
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

func (l *link) open(ctx context.Context, spec *barrier.Spec, host string, onLate func()) error {
	ctx, stop := context.WithTimeout(ctx, max(answerLimit, spec.Timeout))
	defer stop()
	l.host, l.stamp = host, spec.Stamp
	done := make(chan error, 1)
	guard.Go(func(p *guard.Panic) { done <- p }, func() { // It ends with ctx.
		var err error
		l.conn, err = spec.OpenSide(ctx, l.dialer, host, "fencepost conflicts")
		done <- err
	})
	for late := time.Tick(answerLimit); ; {
		select {
		case <-late:
			onLate()
		case err := <-done:
			return err
		}
	}
}

func (l *link) runQuery(ctx context.Context) (*sample, error) {
	ctx, stop := context.WithTimeout(ctx, answerLimit)
	defer stop()
	s := &sample{asked: time.Now()}
	if err := l.conn.Query(ctx, query, s.read); err != nil {
		return nil, err
	}
	if s.PageBytes == 0 {
		return nil, errors.New("the answer has no row")
	}
	return s, nil
}

func (s *sample) read(columns [][]byte) error {
	if len(columns) != 1 {
		return fmt.Errorf("%d columns instead of one", len(columns))
	}
	return json.Unmarshal(columns[0], s)
}

func (l *link) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}
