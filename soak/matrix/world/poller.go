package world

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
)

// How often the observer does what it does, and how long without an answer is silence.
const (
	pollPause   = 12 * time.Millisecond
	writePause  = 20 * time.Millisecond
	silentAfter = 400 * time.Millisecond
)

// pollQuery: whether the server is in recovery is asked once, since the functions of the primary are errors on a standby.
// OFFSET 0 keeps the planner from asking twice.
const pollQuery = `SELECT recovering, current_setting('default_transaction_read_only') = 'on',
	CASE WHEN recovering THEN coalesce((SELECT received_tli FROM pg_stat_wal_receiver), 0)
	ELSE ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int END
	FROM (SELECT pg_is_in_recovery() AS recovering OFFSET 0) AS s`

// repeat does something on a session with the server itself, again and again until ctx ends.
func repeat(ctx context.Context, s *Server, pause time.Duration, do func(context.Context, *Server, *pgcluster.Session)) {
	session := &pgcluster.Session{URL: s.Node.URL(pgcluster.Superuser, "", "postgres") + "&application_name=observer"}
	defer session.Close()
	poll.Each(ctx, pause, func() { do(ctx, s, session) })
}

// poll asks once. The question is never given up: a server that was frozen answers it when it goes on, and meanwhile it is
// noted to be silent.
func (o *Observer) poll(ctx context.Context, s *Server, session *pgcluster.Session) {
	asked := time.Now()
	stop := poll.Start(silentAfter, pollPause, func(context.Context) { o.note(s.Name, State{Reason: "silent"}, time.Now(), time.Now()) })
	state := State{Answers: true}
	if err := session.QueryRow(ctx, pollQuery, &state.InRecovery, &state.ReadOnly, &state.Timeline); err != nil {
		state = State{Reason: reason(err)}
	}
	answered := time.Now()
	stop()
	if ctx.Err() == nil {
		o.note(s.Name, state, asked, answered)
	}
}

// reason of a server that does not answer, the same for the same cause.
func reason(err error) string {
	var pg *pgconn.PgError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused"
	case errors.As(err, &pg):
		return pg.Code
	case errors.Is(err, syscall.ECONNRESET):
		return "reset"
	default:
		return "closed"
	}
}

// layTable makes the table that the observer writes to.
func layTable(ctx context.Context, primary *pgcluster.Node) error {
	return primary.Exec(ctx, "CREATE TABLE IF NOT EXISTS observer (n bigint NOT NULL) WITH (fillfactor = 10)",
		"INSERT INTO observer SELECT 0 WHERE NOT EXISTS (SELECT FROM observer)")
}

// write writes once, if the server was last seen to take writes. It has no time limit: with synchronous replication it waits for a standby.
func (o *Observer) write(ctx context.Context, s *Server, session *pgcluster.Session) {
	if !o.last(s.Name).Writable() {
		return
	}
	if _, err := session.Conn(ctx); err != nil { // the login is no part of the write
		return
	}
	done := Write{Server: s.Name, Asked: time.Now(), CutOff: s.cutOff.Load()}
	err := session.QueryRow(ctx, `UPDATE observer SET n = n + 1
		RETURNING ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int`, &done.Timeline)
	if err == nil {
		done.Acked = time.Now()
		o.writes.Add(done)
	}
}
