package authquery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/side"
)

// Try runs the query once for a user, for check --connect.
func Try(ctx context.Context, conn *side.Conn, query, user string) (found bool, err error) {
	l := link{conn: conn}
	_, found, err = l.ask(ctx, query, user)
	return found, err
}

// ask runs the query. The connection is closed if ctx ends before the answer.
//
// The query is the operator's, so it keeps the search_path and the default role of auth_user: it may need them. If that role lacks a
// privilege, the query is tried with those of auth_user itself.
func (l *link) ask(ctx context.Context, query, user string) (secret string, found bool, err error) {
	secret, found, err = l.askOnce(ctx, query, user)
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	lacksPrivilege := refused && refusal.Code == pgerr.InsufficientPrivilege
	if lacksPrivilege && !l.asLogin && !l.conn.IsClosed() {
		l.asLogin = true
		secret, found, err = l.askOnce(ctx, query, user)
		l.asLogin = err == nil
	}
	return secret, found, err
}

// unconverted makes the server take a user's name byte for byte, as it does in a startup packet.
const unconverted = "SET LOCAL client_encoding = 'SQL_ASCII'"

func (l *link) askOnce(ctx context.Context, query, user string) (secret string, found bool, err error) {
	began := time.Now()
	q := side.Statement{SQL: query, Args: [][]byte{[]byte(user)}, Settings: []string{unconverted}}
	if l.asLogin {
		q.Settings = append(q.Settings, ownsql.LoginRole)
	}
	n := 0
	var fault error
	err = l.conn.Run(ctx, q, func(v [][]byte) error {
		n++
		switch {
		case n > 1:
			fault = errRows
		case len(v) != 2:
			fault = errColumns
		case v[0] == nil: // a function says so of a user it does not know
		case string(v[0]) != user:
			fault = errName
		default:
			secret, found = string(v[1]), true
		}
		return nil // A fault does not cost the connection.
	})
	l.took = time.Since(began)
	if err != nil {
		if ctx.Err() != nil {
			return "", false, fmt.Errorf("no answer to auth_query within %s: %w", l.took.Round(time.Second), context.DeadlineExceeded)
		}
		return "", false, err
	}
	if fault != nil {
		return "", false, fault
	}
	return secret, found, nil
}
