package client

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/matrix/verdict"
	"fencepost/soak/raw"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/soak/writer"
)

// Schema is what the clients need.
const Schema = ledger.Table + "; CREATE INDEX ON ledger (client, n)"

// identity is what the server says of itself. A WAL file's name begins with the timeline, in hexadecimal digits.
const identity = `inet_server_port(), (extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint, pg_is_in_recovery(),
	current_setting('transaction_read_only') = 'on',
	CASE WHEN pg_is_in_recovery() THEN '0' ELSE left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) END`

const (
	insertSQL  = "INSERT INTO ledger (client, n) VALUES ($1, $2)"
	returning  = " RETURNING " + identity
	selectSQL  = "SELECT " + identity
	checkSQL   = "SELECT pg_is_in_recovery()"
	dwellLimit = 4 * time.Millisecond // the most that a client thinks inside of a transaction
)

// readerSQL asks for the server's default, because Fencepost replays a read in a READ ONLY transaction.
var readerSQL = strings.Replace(selectSQL, "'transaction_", "'default_transaction_", 1) + ", max(n) FROM ledger WHERE client = $1"

// longWait is what counts as waiting in the line of progress.
const longWait = 250 * time.Millisecond

// Attempt implements writer.Workload. It runs a transaction of a random kind and records it.
func (w *worker) Attempt(conn *pgx.Conn) error {
	kind := w.draw()
	a := verdict.Attempt{Client: w.n, Kind: kind}
	if kind.Writes() {
		w.seq++
		a.Seq = w.seq
	}
	w.warned = false
	ctx, cancel := context.WithTimeout(w.hard, w.c.o.Limit)
	defer cancel()
	slow := time.AfterFunc(longWait, func() { w.c.waiting.Add(1) })
	a.Start = w.c.since()
	var err error
	switch kind {
	case verdict.Insert:
		err = w.bind(conn.QueryRow(ctx, insertSQL+returning, w.n, a.Seq), &a)
		a.CommitSent = !pgconn.SafeToRetry(err)
	case verdict.Block:
		err = w.block(ctx, conn, &a)
	case verdict.Read:
		var newest *int64
		err = w.bind(conn.QueryRow(ctx, readerSQL, w.n), &a, &newest)
	case verdict.Check:
		err = conn.QueryRow(ctx, checkSQL).Scan(new(bool))
	}
	a.End = w.c.since()
	if !slow.Stop() {
		w.c.waiting.Add(-1)
	}
	a.Acked, a.SyncCancelled = err == nil, w.warned
	if err != nil {
		a.Code, a.Message = raw.Describe(err)
		if e := raw.ServerError(err); e != nil {
			a.Detail = e.Detail
		}
		a.Dropped = conn.IsClosed()
		a.Denied = w.outcomeOf(err, conn) == ledger.Absent
		if w.hard.Err() != nil {
			a.Cut, a.Code = true, raw.CodeCut
		}
	}
	w.c.note(a)
	if err != nil && !w.keeps {
		writer.HangUp(conn)
	}
	return err
}

// outcomeOf is what an error says about a request that may have committed.
func (w *worker) outcomeOf(err error, conn *pgx.Conn) ledger.Outcome {
	if w.c.o.AtFencepost {
		return writer.OutcomeAtFencepost(err)
	}
	return writer.OutcomeAtAnyServer(err, !conn.IsClosed())
}

// bind reads the answer of a first statement.
func (w *worker) bind(row pgx.Row, a *verdict.Attempt, more ...any) (err error) {
	defer try.Catch(&err)
	var s verdict.Server
	var timeline string
	try.To(row.Scan(append([]any{&s.Port, &s.Started, &s.InRecovery, &s.ReadOnly, &timeline}, more...)...))
	n := try.Get(strconv.ParseUint(timeline, 16, 32))
	s.Timeline = uint32(n)
	a.Bound, a.BoundAt = &s, w.c.since()
	return nil
}

// block is an explicit transaction. It asks where it is before it writes, so that a wrong server is seen even if the
// write does not fail.
func (w *worker) block(ctx context.Context, conn *pgx.Conn, a *verdict.Attempt) error {
	tx, err := conn.Begin(ctx)
	if err != nil {
		return err
	}
	err = w.bind(tx.QueryRow(ctx, selectSQL), a)
	if err == nil {
		w.dwell()
		_, err = tx.Exec(ctx, insertSQL, w.n, a.Seq)
	}
	if err != nil {
		tx.Rollback(ctx) //nolint:errcheck // the first error says why; a connection on which this fails is closed by pgx
		return err
	}
	w.dwell()
	err = tx.Commit(ctx)
	a.CommitSent = !pgconn.SafeToRetry(err)
	return err
}

func (w *worker) dwell() {
	poll.For(w.hard, time.Duration(w.rng.Int64N(int64(dwellLimit)))) //nolint:errcheck // the next statement sees its end
}
