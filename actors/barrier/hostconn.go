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
	// minRedialInterval is the minimum time between two logins of a hostConn.
	minRedialInterval = time.Second
	// queryTimeout is how long a query may go unanswered before its connection is closed.
	queryTimeout    = 5 * time.Second
	maxMessageBytes = 1 << 20
)

// These queries set only the isolation level of their own transaction, and the session keeps all settings from its login. Its default
// isolation level must stay unchanged, because PrimaryPositionQuery reads it.
var (
	primaryPositionQuery = wire.AppendQuery(nil, ownsql.SetReadCommitted+";"+role.PrimaryPositionQuery)
	standbyReplayQuery   = wire.AppendQuery(nil, ownsql.SetReadCommitted+";"+role.StandbyPositionQuery)
	terminate            = wire.AppendTerminate(nil)

	errUnanswered      = fmt.Errorf("no answer for %v", queryTimeout)
	errBehindPooler    = errors.New("another pooler is in between and could switch servers unnoticed")
	errMalformedAnswer = errors.New("its answer is not one row")
)

// hostConn is the barrier's connection to one host. It also exists while it is not connected.
type hostConn struct {
	owner *shardBarrier
	host  string
	// isForConfirmation says that the connection serves package commitvisibility (snapshotquery.go), and not package catchup.
	isForConfirmation bool

	dialledAt time.Time
	stopDial  context.CancelFunc // nil unless a login is under way
	dialCount uint64

	conn               *eventloop.Conn // nil while not connected
	login              *backend.Login
	usesClientDatabase bool

	querySentAt    time.Time // zero if no query is unanswered
	queriesPrimary bool      // the query is the one for a primary, and not for a standby
	rows           int
	answer         catchup.Event
	// snapshot is from the last answer that contained a snapshot.
	snapshot role.Snapshot

	// These are used only if isForConfirmation is set. request holds the messages of the query that is under way.
	session confirmSession
	request []byte
}

// query sends the query for a primary or for a standby, and logs in first if necessary. If it would have to log in again within
// minRedialInterval, it calls fail instead.
func (l *hostConn) query(now time.Time, primary bool) {
	l.querySentAt = now
	l.queriesPrimary = primary
	l.rows = 0
	switch {
	case l.conn != nil:
		l.sendQuery()
	case !l.dialledAt.IsZero() && now.Sub(l.dialledAt) < minRedialInterval:
		l.fail(nil)
	default:
		l.dial(now)
	}
}

func (l *hostConn) sendQuery() {
	if l.isForConfirmation {
		l.sendSnapshotQuery()
		return
	}
	counts, question := &l.owner.shard.Questions, standbyReplayQuery
	switch {
	case l.queriesPrimary:
		counts.Primary.Add(1)
		l.conn.Write(primaryPositionQuery)
		return
	case l.login.Query != role.IdentityQuery:
		question = wire.AppendQuery(nil, ownsql.SetReadCommitted+";"+role.StandbyPositionQueryFor(l.login.Query))
	}
	counts.Standbys.Add(1)
	l.conn.Write(question)
}

// dial logs in on a goroutine. The goroutine ends when the login does, after RouteWaitAndLoginConfig.ConnectTimeout, or when l is closed.
func (l *hostConn) dial(now time.Time) {
	g, spec := l.owner, l.owner.spec
	ctx, stop := context.WithTimeout(context.Background(), spec.ConnectTimeout)
	l.dialCount++
	l.dialledAt = now
	l.stopDial = stop
	dial, mb := l.dialCount, g.mailbox()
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
				if dial != l.dialCount || l.stopDial == nil {
					discard()
					return
				}
				l.stopDial = nil
				l.usesClientDatabase = borrowed
				l.onDialResult(login, err)
			})
		}) {
			discard()
		}
	})
}

// logIn tries the logins of spec in order, and returns the first that the server accepts. It gives up early after an error that another
// login would get too, such as a network error. If none succeeds, it returns the first login's error. isClientDatabase says that the login
// is to a database that clients use.
func logIn(ctx context.Context, d backend.Dialer, spec *RouteWaitAndLoginConfig, host, application string) (_ *backend.Login, isClientDatabase bool, first error) {
	first = errors.New("there is no user to log in as")
	for i, as := range spec.Logins {
		login, err := d.Dial(ctx, backend.Target{Host: host, Name: spec.Shard.NameOf(host), User: as.User, Database: as.Database, Source: as.Source, Identify: true,
			Dedicated: true, Timeout: spec.ConnectTimeout, Tune: spec.TuneSocket, TLS: spec.TLS, Params: map[string]string{"application_name": application},
			Refusals: &spec.Shard.Refusals, Need: auth.OptionalLogin})
		if err == nil {
			return login, as.IsClientDatabase, nil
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

func (l *hostConn) onDialResult(login *backend.Login, err error) {
	if err == nil {
		err = l.adopt(login)
	}
	if err != nil {
		l.failAndReport(err)
		return
	}
	l.querySentAt = time.Now()
	l.sendQuery()
}

func (l *hostConn) adopt(login *backend.Login) error {
	if login.Proof.BackendPID != login.PID {
		login.Conn.Close()
		return errBehindPooler
	}
	s, err := l.owner.Group.Socket(login.Conn)
	if err != nil {
		login.Conn.Close()
		return err
	}
	c, err := l.owner.Loop.Adopt(s, l, l.owner.mailbox())
	if err == nil {
		l.conn = c
		l.login = login
	}
	return err
}

// OnData implements eventloop.Handler.
func (l *hostConn) OnData(c *eventloop.Conn, p []byte) {
	for len(p) >= wire.HeaderSize && l.conn == c {
		n := 1 + int(binary.BigEndian.Uint32(p[1:]))
		if n < wire.HeaderSize || n > maxMessageBytes {
			l.failAndReport(errMalformedAnswer)
			return
		}
		if n > len(p) {
			break
		}
		if err := l.handleMessage(p[0], p[wire.HeaderSize:n]); err != nil {
			l.failAndReport(err)
			return
		}
		p = p[n:]
	}
	if l.conn == c {
		c.Stash(p)
	}
}

// handleMessage processes one complete message from the server.
func (l *hostConn) handleMessage(typ byte, body []byte) (err error) {
	if l.isForConfirmation && (typ == wire.MsgDataRow || typ == wire.MsgReadyForQuery) {
		return l.handleSnapshotMessage(typ, body)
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
		var row [role.PositionColumnCount][]byte
		l.rows++
		switch {
		case !wire.ColumnsInto(row[:], body):
			err = errMalformedAnswer
		case l.queriesPrimary:
			l.answer.Kind = catchup.PrimaryAnswered
			l.answer.Position, err = role.ParsePrimaryPosition(&row)
			if err == nil {
				err = l.snapshot.Parse(row[role.SnapshotColumn])
			}
		default:
			l.answer.Kind = catchup.StandbyAnswered
			l.answer.Replay, err = role.ParseStandbyPosition(&row)
		}
		return err
	case wire.MsgReadyForQuery:
		if !l.querySentAt.IsZero() && l.rows == 1 {
			l.querySentAt = time.Time{}
			l.answer.Host = l.host
			l.answer.Proof = l.login.Proof
			if l.answer.Kind == catchup.PrimaryAnswered {
				l.owner.usePositionSnapshot(l)
			}
			l.owner.step(&l.answer)
			return nil
		}
	}
	return errMalformedAnswer
}

// OnDrained implements eventloop.Handler.
func (*hostConn) OnDrained(*eventloop.Conn) {}

// OnClosed implements eventloop.Handler.
func (l *hostConn) OnClosed(_ *eventloop.Conn, err error) { l.failAndReport(err) }

// failAndReport is like fail, but reports the failure to the barrier's state machines at once. It must not be called while one of them
// handles an event.
func (l *hostConn) failAndReport(err error) {
	l.fail(err)
	l.owner.reportFailedConfirmations(time.Now())
	l.owner.step(&catchup.Event{Kind: catchup.Tick})
}

// fail closes the connection, and queues the failure to be reported to the barrier's state machine before its next event. err is nil if
// nothing should be logged.
func (l *hostConn) fail(err error) {
	g := l.owner
	if err != nil {
		if count, due := g.logLimiter.ShouldLog(time.Now()); due {
			g.Log.Warn().Err(err).Str("shard", g.shard.Name).Str("host", l.host).Int("count", count).Msg("the barrier for fresh reads cannot ask a server")
		}
	}
	l.close()
	if l.isForConfirmation {
		g.confirmations.failedHosts = append(g.confirmations.failedHosts, l.host)
		return
	}
	g.failedHosts = append(g.failedHosts, l.host)
}

func (l *hostConn) close() {
	l.session = confirmSession{}
	if l.stopDial != nil {
		l.stopDial()
	}
	if l.conn != nil {
		l.conn.Write(terminate)
		l.conn.Close()
	}
	l.stopDial = nil
	l.conn = nil
	l.login = nil
	l.usesClientDatabase = false
	l.querySentAt = time.Time{}
}

// expireIfUnused fails the connection if its query is overdue. It reports whether l can be discarded, because it is neither connected nor
// dialling, and minRedialInterval has passed.
func (l *hostConn) expireIfUnused(now time.Time) bool {
	if l.conn != nil && !l.querySentAt.IsZero() && now.Sub(l.querySentAt) >= queryTimeout {
		l.fail(errUnanswered)
	}
	return l.conn == nil && l.stopDial == nil && now.Sub(l.dialledAt) >= minRedialInterval
}
