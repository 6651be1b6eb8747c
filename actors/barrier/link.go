package barrier

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend"
	"fencepost/actors/barrier/catchup"
	"fencepost/internal/auth"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/wire"
)

const (
	// redial is the least time from one login at a host to the next.
	redial = time.Second
	// unanswered is after how long a question costs its connection.
	unanswered = 5 * time.Second
	maxMessage = 1 << 20
)

// The session has all other settings from its login. Its default isolation level stays as it is, because PositionQuery reads it.
var (
	askPosition = wire.AppendQuery(nil, ownsql.ReadCommitted+";"+role.PositionQuery)
	askReplay   = wire.AppendQuery(nil, ownsql.ReadCommitted+";"+role.ReplayQuery)
	terminate   = wire.AppendTerminate(nil)

	errUnanswered = fmt.Errorf("no answer for %v", unanswered)
	errPooled     = errors.New("another pooler is in between and could switch servers unnoticed")
	errSense      = errors.New("its answer is not one row")
)

// link is the barrier's connection to one host, or the lack of one.
type link struct {
	gate *gate
	host string
	// confirms says that the link serves package visible (confirmlink.go), and not package catchup.
	confirms bool

	dialled  time.Time
	stopDial context.CancelFunc // nil unless a login is under way
	dials    uint64

	conn     *eventloop.Conn // nil: there is none
	login    *backend.Login
	borrowed bool

	asked   time.Time // zero: no question waits for its answer
	primary bool      // what it asks for
	rows    int
	answer  catchup.Event
	// snapshot is that of the last answer which had one.
	snapshot role.Snapshot

	// Only a link that confirms uses these. request is the query that is under way.
	session confirmSession
	request []byte
}

// ask sends a question, behind a login if need be.
func (l *link) ask(now time.Time, primary bool) {
	l.asked, l.primary, l.rows = now, primary, 0
	switch {
	case l.conn != nil:
		l.send()
	case !l.dialled.IsZero() && now.Sub(l.dialled) < redial:
		l.fail(nil)
	default:
		l.dial(now)
	}
}

func (l *link) send() {
	if l.confirms {
		l.sendSnapshotQuery()
		return
	}
	counts, question := &l.gate.shard.Questions, askReplay
	switch {
	case l.primary:
		counts.Primary.Add(1)
		l.conn.Write(askPosition)
		return
	case l.login.Query != role.IdentityQuery:
		question = wire.AppendQuery(nil, ownsql.ReadCommitted+";"+role.ReplayQueryFor(l.login.Query))
	}
	counts.Standbys.Add(1)
	l.conn.Write(question)
}

// dial logs in on a goroutine, which ends with the login, at the Spec's Timeout, or when the link is closed.
func (l *link) dial(now time.Time) {
	g, spec := l.gate, l.gate.spec
	ctx, stop := context.WithTimeout(context.Background(), spec.Timeout)
	l.dials++
	l.dialled, l.stopDial = now, stop
	dial, mb := l.dials, g.mailbox()
	fail := func(p *guard.Panic) { g.Loop.Post(func() { mb.Fail(p) }) }
	guard.Go(fail, func() {
		defer stop()
		login, borrowed, err := logIn(ctx, g.Dialer, spec, l.host, "fencepost barrier")
		discard := func() {
			if err == nil {
				login.Conn.Close()
			}
		}
		if !g.Loop.Post(func() {
			mb.Run(func() {
				if dial != l.dials || l.stopDial == nil {
					discard()
					return
				}
				l.stopDial, l.borrowed = nil, borrowed
				l.opened(login, err)
			})
		}) {
			discard()
		}
	})
}

// logIn returns the first login that the server takes, or the first refusal.
func logIn(ctx context.Context, d backend.Dialer, spec *Spec, host, application string) (_ *backend.Login, borrowed bool, first error) {
	first = errors.New("there is no user to log in as")
	for i, as := range spec.Logins {
		login, err := d.Dial(ctx, backend.Target{Host: host, Name: spec.Shard.NameOf(host), User: as.User, Database: as.Database, Source: as.Source, Identify: true,
			Dedicated: true, Timeout: spec.Timeout, Tune: spec.Tune, TLS: spec.TLS, Params: map[string]string{"application_name": application},
			Refusals: &spec.Shard.Refusals, Need: auth.Optional})
		if err == nil {
			return login, as.Borrowed, nil
		}
		if i == 0 {
			first = err
		}
		if !errors.As(err, new(*pgconn.PgError)) && !errors.As(err, new(*pgerr.Error)) && !errors.As(err, new(*auth.UnavailableError)) {
			break // no other login would fare better
		}
	}
	return nil, false, first
}

func (l *link) opened(login *backend.Login, err error) {
	if err == nil {
		err = l.adopt(login)
	}
	if err != nil {
		l.lost(err)
		return
	}
	l.asked = time.Now()
	l.send()
}

func (l *link) adopt(login *backend.Login) error {
	if login.Proof.BackendPID != login.PID {
		login.Conn.Close()
		return errPooled
	}
	s, err := l.gate.Group.Socket(login.Conn)
	if err != nil {
		login.Conn.Close()
		return err
	}
	c, err := l.gate.Loop.Adopt(s, l, l.gate.mailbox())
	if err == nil {
		l.conn, l.login = c, login
	}
	return err
}

// OnData implements eventloop.Handler.
func (l *link) OnData(c *eventloop.Conn, p []byte) {
	for len(p) >= wire.HeaderSize && l.conn == c {
		n := 1 + int(binary.BigEndian.Uint32(p[1:]))
		if n < wire.HeaderSize || n > maxMessage {
			l.lost(errSense)
			return
		}
		if n > len(p) {
			break
		}
		if err := l.take(p[0], p[wire.HeaderSize:n]); err != nil {
			l.lost(err)
			return
		}
		p = p[n:]
	}
	if l.conn == c {
		c.Stash(p)
	}
}

// take takes one whole message.
func (l *link) take(typ byte, body []byte) (err error) {
	if l.confirms && (typ == wire.MsgDataRow || typ == wire.MsgReadyForQuery) {
		return l.takeSnapshot(typ, body)
	}
	switch typ {
	case wire.MsgParseComplete, wire.MsgBindComplete:
		return nil
	case wire.MsgRowDescription, wire.MsgCommandComplete, wire.MsgNoticeResponse, wire.MsgParameterStatus, wire.MsgNotificationResponse:
		return nil
	case wire.MsgErrorResponse:
		if e := wire.ParseError(body); e != nil {
			return e
		}
	case wire.MsgDataRow:
		var row [role.PositionColumns][]byte
		switch l.rows++; {
		case !wire.ColumnsInto(row[:], body):
			err = errSense
		case l.primary:
			l.answer.Kind = catchup.Positioned
			l.answer.Position, err = role.ParsePosition(&row)
			if err == nil {
				err = l.snapshot.Parse(row[role.SnapshotColumn])
			}
		default:
			l.answer.Kind = catchup.Replayed
			l.answer.Replay, err = role.ParseReplay(&row)
		}
		return err
	case wire.MsgReadyForQuery:
		if !l.asked.IsZero() && l.rows == 1 {
			l.asked, l.answer.Host, l.answer.Server = time.Time{}, l.host, l.login.Proof
			if l.answer.Kind == catchup.Positioned {
				l.gate.overhear(l)
			}
			l.gate.step(&l.answer)
			return nil
		}
	}
	return errSense
}

// OnDrained implements eventloop.Handler.
func (*link) OnDrained(*eventloop.Conn) {}

// OnClosed implements eventloop.Handler.
func (l *link) OnClosed(_ *eventloop.Conn, err error) { l.lost(err) }

// lost is fail outside of a step.
func (l *link) lost(err error) {
	l.fail(err)
	l.gate.reportFailedConfirmations(time.Now())
	l.gate.step(&catchup.Event{Kind: catchup.Tick})
}

// fail closes the link. The machine hears of it before its next event. err is nil if the log need not know.
func (l *link) fail(err error) {
	g := l.gate
	if err != nil {
		if count, due := g.line.Due(time.Now()); due {
			g.Log.Warn().Err(err).Str("shard", g.shard.Name).Str("host", l.host).Int("count", count).Msg("the barrier for fresh reads cannot ask a server")
		}
	}
	l.close()
	if l.confirms {
		g.confirmations.failed = append(g.confirmations.failed, l.host)
		return
	}
	g.failed = append(g.failed, l.host)
}

func (l *link) close() {
	l.session = confirmSession{}
	if l.stopDial != nil {
		l.stopDial()
	}
	if l.conn != nil {
		l.conn.Write(terminate)
		l.conn.Close()
	}
	l.stopDial, l.conn, l.login, l.borrowed, l.asked = nil, nil, nil, false, time.Time{}
}

// spent fails a link whose question is overdue, and reports whether there is nothing to remember of it.
func (l *link) spent(now time.Time) bool {
	if l.conn != nil && !l.asked.IsZero() && now.Sub(l.asked) >= unanswered {
		l.fail(errUnanswered)
	}
	return l.conn == nil && l.stopDial == nil && now.Sub(l.dialled) >= redial
}
