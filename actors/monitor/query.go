package monitor

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/guard"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/sideconn"
	"fencepost/internal/wire"
)

// askAgain is when a query that was refused for lack of privilege is tried again: the privilege may have been granted. The
// server logs each refusal.
const askAgain = 5 * time.Second

// maxMessages bounds how many messages a server may send in answer to one query.
const maxMessages = 100

// choose finds out which query the server needs. In the same round trip it gives the session the settings that the prepared probe
// and a mark rely on.
func (l *link) choose(getsMark bool) *failure {
	own := []ownsql.Setting{{Name: "default_transaction_isolation", Value: "read committed"}, {Name: "role", Value: "none"}}
	if getsMark {
		own = append(own, ownsql.LivenessLockKeepalives...)
	}
	settings := ownsql.SessionSetupQuery(l.pid, own...)
	row, sqlError, f := l.exec(settings + ";" + role.DetectAuroraQuery)
	if sqlError != nil && role.IsAuroraDetectionDenied(sqlError.Code, sqlError.Message) {
		row, sqlError, f = l.exec(settings)
	}
	switch {
	case f != nil:
		return f
	case sqlError != nil:
		return queryFailure(sqlError, settings)
	case len(row) == 1 && string(row[0]) == "t":
		l.query = role.AuroraIdentityQuery
	default:
		l.query = role.ProbeQuery
	}
	return nil
}

// ask sends the probe and waits for its answer, at the latest for the limit. With a nil lost the link goes on; then
// either the identity or senseless is the answer.
func (l *link) ask() (id role.Identity, senseless, lost *failure) {
	if l.better != "" && time.Since(l.refused) >= askAgain {
		l.query, l.better = l.better, ""
	}
	row, sqlError, f := l.probe()
	for f == nil && sqlError != nil {
		simpler := role.FallbackQuery(l.query, sqlError.Code, sqlError.Message)
		if simpler == "" || role.DeniedFunctionForElection(simpler) != "" {
			break
		}
		l.better = cmp.Or(l.better, l.query)
		l.refused = time.Now()
		l.query = simpler
		row, sqlError, f = l.exec(l.query)
	}
	switch {
	case f != nil:
		return id, nil, f
	case sqlError != nil:
		return id, queryFailure(sqlError, l.query), nil
	}
	id, err := role.ParseProbe(row)
	if err != nil {
		return id, &failure{kind: Senseless, err: err}, nil
	}
	if id.BackendPID == l.pid && !l.plain { // else another pooler is in between, whose server connections are not ours to leave anything on
		l.proved = l.query
	}
	return id, nil, nil
}

// queryFailure is the failure for a query that the server has refused.
func queryFailure(refusal *pgconn.PgError, query string) *failure {
	return &failure{kind: Senseless, code: refusal.Code, err: sideconn.WithGrantHint(refusal, ownsql.Prologue+query)}
}

// statement is the name of the prepared probe.
const statement = "fencepost_probe"

// probe runs the link's query, as a prepared statement once it has been answered: parsing and planning are most of what it costs the
// server. After an error it is a simple query for good, and a statement that was lost on the way does not speak against the host.
func (l *link) probe() (row [][]byte, sqlError *pgconn.PgError, lost *failure) {
	prepared := l.proved == l.query
	l.proved = ""
	if !prepared {
		return l.exec(l.query)
	}
	if l.parsed != l.query {
		l.fe.SendClose(&pgproto3.Close{ObjectType: wire.ObjectStatement, Name: statement})
		l.fe.SendParse(&pgproto3.Parse{Name: statement, Query: l.query})
		l.parsed = l.query
	}
	// If the statement were bound directly, log_statement would repeat its whole text each time.
	l.fe.SendParse(&pgproto3.Parse{Query: "EXECUTE " + statement})
	l.fe.SendBind(&pgproto3.Bind{})
	l.fe.SendExecute(&pgproto3.Execute{})
	l.fe.SendSync(&pgproto3.Sync{})
	if row, sqlError, lost = l.answer(); sqlError == nil {
		return row, nil, lost
	}
	if l.plain = true; sqlError.Code == pgerr.InvalidStatementName || sqlError.Code == pgerr.DuplicatePreparedStatement {
		return l.exec(l.query)
	}
	return nil, sqlError, nil
}

// exec runs one query that gives one row, and copies the row.
func (l *link) exec(query string) (row [][]byte, sqlError *pgconn.PgError, lost *failure) {
	l.fe.SendQuery(&pgproto3.Query{String: ownsql.Prologue + query})
	return l.answer()
}

// answer sends what is buffered, and reads up to the next ReadyForQuery.
func (l *link) answer() (row [][]byte, sqlError *pgconn.PgError, lost *failure) {
	if err := l.conn.SetDeadline(time.Now().Add(l.limit)); err != nil {
		return nil, nil, loss(err, l.warned)
	}
	defer l.conn.SetDeadline(time.Time{}) //nolint:errcheck // it fails on a closed connection, which the next read finds
	if err := l.fe.Flush(); err != nil {
		return nil, nil, l.drain(err)
	}
	for range maxMessages {
		msg, err := l.fe.Receive()
		if err != nil {
			return nil, nil, loss(err, l.warned)
		}
		switch msg := msg.(type) {
		case *pgproto3.DataRow:
			if row != nil {
				return nil, nil, loss(fmt.Errorf("more than one row: %w", errSense), "")
			}
			row = copyRow(msg.Values)
		case *pgproto3.ErrorResponse:
			if !goesOn(msg) {
				return nil, nil, farewell(msg)
			}
			sqlError = pgconn.ErrorResponseToPgError(msg)
		case *pgproto3.ReadyForQuery:
			if msg.TxStatus != wire.TxIdle {
				return nil, nil, loss(fmt.Errorf("transaction status %q: %w", msg.TxStatus, errSense), "")
			}
			return row, sqlError, nil
		case *pgproto3.RowDescription, *pgproto3.CommandComplete, *pgproto3.EmptyQueryResponse,
			*pgproto3.CloseComplete, *pgproto3.ParseComplete, *pgproto3.BindComplete:
		default:
			if f := l.unasked(msg); f != nil {
				return nil, nil, f
			}
		}
	}
	return nil, nil, loss(fmt.Errorf("more than %d messages: %w", maxMessages, errSense), "")
}

// drain gives a server that has closed its end a last word: what it said before is still to be read.
func (l *link) drain(writeError error) *failure {
	for range maxMessages {
		msg, err := l.fe.Receive()
		if err != nil {
			break
		}
		if f := l.unasked(msg); f != nil {
			return f
		}
	}
	return loss(writeError, l.warned)
}

func copyRow(values [][]byte) [][]byte {
	row := make([][]byte, len(values))
	for i, v := range values {
		if v != nil {
			row[i] = append([]byte{}, v...)
		}
	}
	return row
}

// goesOn reports whether the session lives on after the error.
func goesOn(m *pgproto3.ErrorResponse) bool {
	severity := m.SeverityUnlocalized
	if severity == "" {
		severity = m.Severity
	}
	return severity == "ERROR"
}

// watch reads what the server says unasked until hold is over (nil) or the link is lost.
func (l *link) watch(hold context.Context) *failure {
	interrupted := make(chan struct{})
	stop := guard.AfterContextDone(hold, guard.LogOnly, func() {
		l.conn.SetReadDeadline(past) //nolint:errcheck // it fails on a closed connection, whose reads end anyway
		close(interrupted)
	})
	defer func() {
		if !stop() {
			<-interrupted // so that it cannot hit the deadline of the probe that follows
		}
	}()
	for {
		msg, err := l.fe.Receive()
		switch {
		case err != nil && hold.Err() != nil && timedOut(err):
			return nil
		case err != nil:
			return loss(err, l.warned)
		}
		if f := l.unasked(msg); f != nil {
			return f
		}
	}
}

// unasked takes what a server may send at any time.
func (l *link) unasked(msg pgproto3.BackendMessage) *failure {
	switch msg := msg.(type) {
	case *pgproto3.NotificationResponse:
	case *pgproto3.ParameterStatus:
		l.trackHotStandbyParam(msg.Name, msg.Value)
	case *pgproto3.NoticeResponse:
		if msg.Code == pgerr.AdminShutdown || msg.Code == pgerr.CrashShutdown {
			l.warned = msg.Code
		}
	case *pgproto3.ErrorResponse:
		return farewell(msg)
	default:
		return loss(fmt.Errorf("%T: %w", msg, errSense), "")
	}
	return nil
}
