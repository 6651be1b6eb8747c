package authquery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
)

// ProbeUser runs an auth_query on conn, and reports whether it has found user. It is for check --connect.
func ProbeUser(ctx context.Context, conn *sideconn.Conn, query, user string) (found bool, err error) {
	l := link{conn: conn}
	_, found, err = l.lookUpSecret(ctx, query, user)
	return found, err
}

// lookUpSecret runs auth_query for user. The connection is closed if ctx ends before the answer.
//
// The operator has written the query, so it runs with the search_path and the default role of auth_user, which it may need. If the default
// role lacks a privilege, the query is tried again with the privileges of auth_user itself.
func (l *link) lookUpSecret(ctx context.Context, query, user string) (secret string, found bool, err error) {
	secret, found, err = l.runQuery(ctx, query, user)
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	lacksPrivilege := refused && refusal.Code == pgerr.InsufficientPrivilege
	if lacksPrivilege && !l.asLogin && !l.conn.IsClosed() {
		l.asLogin = true
		secret, found, err = l.runQuery(ctx, query, user)
		l.asLogin = err == nil
	}
	return secret, found, err
}

// setRawEncodingSQL makes the server take a user's name byte for byte, as it does in a startup packet.
const setRawEncodingSQL = "SET LOCAL client_encoding = 'SQL_ASCII'"

func (l *link) runQuery(ctx context.Context, query, user string) (secret string, found bool, err error) {
	began := time.Now()
	q := sideconn.Statement{SQL: query, Args: [][]byte{[]byte(user)}, Settings: []string{setRawEncodingSQL}}
	if l.asLogin {
		q.Settings = append(q.Settings, ownsql.SetLoginRole)
	}
	n := 0
	var fault error
	err = l.conn.RunInTransaction(ctx, q, func(v [][]byte) error {
		n++
		switch {
		case n > 1:
			fault = errRows
		case len(v) != 2:
			fault = errColumns
		case v[0] == nil: // A function returns NULL for an unknown user.
		case string(v[0]) != user:
			fault = errName
		default:
			secret, found = string(v[1]), true
		}
		return nil // A malformed result is no reason to close the connection.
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
