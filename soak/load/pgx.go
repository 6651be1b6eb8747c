package load

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/raw"
	"fencepost/soak/writer"
)

// driver is a session with pgx, as applications have them.
type driver struct {
	*session
	ctx  context.Context // of the activity
	conn *pgx.Conn
}

var driverActivities = []choice[*driver]{
	{"pgx: query", 20, "tsm", (*driver).query},
	{"pgx: rows", 6, "tsm", (*driver).rows},
	{"pgx: batch", 10, "tsm", (*driver).batch},
	{"pgx: failing batch", 3, "tsm", (*driver).failingBatch},
	{"pgx: transaction", 10, "ts", (*driver).transaction},
	{"pgx: copy from", 5, "tsm", (*driver).copyFrom},
	{"pgx: failing query", 4, "tsm", (*driver).failing},
	{"pgx: time limit", 2, "tsm", (*driver).timeLimit},
	{"pgx: notification", 4, "s", (*driver).notification},
}

// pgxSession does some things with pgx.
func (w *worker) pgxSession() {
	db, user := w.anyDatabase()
	s := w.newSession(db, user)
	cfg, err := s.enter().Config(&w.r.meter)
	defer func() { s.own.leave(s.doing) }()
	if err != nil {
		w.r.violate(harness, "pgx: %v", err)
		return
	}
	// Names of prepared statements belong to a server connection: they are for session mode.
	modes := []pgx.QueryExecMode{pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeCacheStatement}
	if db.mode != "session" {
		modes = modes[:2]
	}
	cfg.DefaultQueryExecMode = modes[s.rng.IntN(len(modes))]
	if s.want["client_encoding"] != "UTF8" {
		cfg.DefaultQueryExecMode = pgx.QueryExecModeExec // pgx refuses the simple protocol in other encodings
	}
	began := time.Now()
	c, err := pgx.ConnectConfig(w.r.hard, cfg)
	if err != nil {
		w.r.judgeLogin(s.db, "pgx "+s.id.name(), began, err)
		return
	}
	d := &driver{session: s, conn: c}
	d.work(w)
}

// bounded runs an activity: what has no answer in time is a violation.
func (d *driver) bounded(do func(*driver) error) error {
	ctx, cancel := context.WithTimeout(d.r.hard, patience)
	defer cancel()
	d.ctx = ctx
	return do(d)
}

func (d *driver) work(w *worker) {
	for range 1 + min(int(d.rng.ExpFloat64()*10), 50) {
		if w.soft.Err() != nil {
			break
		}
		a := choose(d.session, driverActivities)
		d.does(a.name)
		began := time.Now()
		d.own.busy.Store(true)
		err := d.bounded(a.do)
		if d.conn.PgConn().TxStatus() == 'I' && !d.conn.IsClosed() {
			d.own.busy.Store(false)
		}
		over := d.judge(err)
		d.r.did(a.name, time.Since(began), err != nil)
		if over {
			break
		}
		w.wait(d.r.think(d.rng))
	}
	if d.rng.IntN(3) == 0 {
		// pgx would say goodbye; this one just goes.
		d.conn.PgConn().Conn().Close()
	}
	writer.HangUp(d.conn)
}

// judge notes an error that may not happen and reports whether the session is over.
func (d *driver) judge(err error) (over bool) {
	e := raw.ServerError(err)
	switch {
	case err == nil:
		return d.conn.IsClosed()
	case d.r.hard.Err() != nil, errors.Is(err, errLeft), errors.Is(err, errViolated):
		return true
	case e != nil:
		if d.r.refusal(d.db, e) || (e.Fatal() || e.Loss()) && d.r.mayEnd(e) {
			d.r.error(e.Code, e.Error())
			return e.Fatal() || e.Loss() || d.conn.IsClosed()
		}
		k := unexpected
		if e.Code == "57014" {
			k = foreignCancel
		}
		d.r.violate(k, "%s %s/%s %s: %v", d.id.name(), d.db.name, d.user, d.doing, e)
	case errors.Is(d.ctx.Err(), context.DeadlineExceeded):
		d.r.violate(noAnswer, "%s %s/%s %s: nothing within %v: %v; %s", d.id.name(), d.db.name, d.user, d.doing, patience, err, d.r.clientsNow())
	case (broken(err) || d.conn.IsClosed()) && (d.r.causes.harmed() || recent(&d.r.causes.lastKill)):
		// pgx does not always say what the other side said: a write that failed, or what it does next, is reported instead.
		d.r.error("connection lost (pgx)", err.Error())
	default:
		d.r.violate(wordless, "%s %s/%s %s: %v", d.id.name(), d.db.name, d.user, d.doing, err)
	}
	return true
}

// broken reports an error of the socket.
func broken(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
}

// expect notes a wrong answer.
func (d *driver) expect(got, want any) error {
	if got == want {
		return nil
	}
	text := fmt.Sprint(got)
	return d.violate(strange(d.id, text), "got %s, wanted %v", short(text, 300), want)
}
