package authquery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend"
	"fencepost/internal/ownquery"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// Try runs the query once, for auth_user itself, on a connection that it then closes: for check --connect.
func Try(ctx context.Context, t backend.Target, login *backend.Login, query string) error {
	l, err := newLink(t, login)
	if err != nil {
		return err
	}
	defer l.close()
	_, _, err = l.ask(ctx, query, t.User)
	return err
}

// ReadRow runs a query that has one row, and closes the login's connection. If the query fails, scan is not called.
func ReadRow(ctx context.Context, t backend.Target, login *backend.Login, query string, scan func(values [][]byte)) {
	l, err := newLink(t, login)
	if err != nil {
		return
	}
	defer l.close()
	_ = ownquery.Run(ctx, l.conn, ownquery.Query{SQL: query, Settings: []string{ownsql.LoginRole, ownsql.CatalogOnly}}, scan)
}

// newLink takes over the connection of a login.
func newLink(t backend.Target, login *backend.Login) (*link, error) {
	cfg, err := pgconn.ParseConfig("host=localhost port=5432 user=x dbname=x password=x sslmode=disable") // nothing of the environment
	if err != nil {
		login.Conn.Close()
		return nil, err
	}
	if dial := cfg.DialFunc; tlsconf.Secured(login.Conn) { // pgconn dials to cancel a query that takes too long
		cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			name := cmp.Or(login.Name, t.Name)
			secured, err := t.TLS.For(name, cmp.Or(login.Host, t.Host)).Secure(ctx, c, name, tlsconf.Require)
			if err != nil {
				c.Close()
			}
			return secured, err
		}
	}
	conn, err := pgconn.Construct(&pgconn.HijackedConn{Conn: login.Conn, PID: login.PID, SecretKey: login.Secret, ParameterStatuses: login.Params,
		TxStatus: wire.TxIdle, Config: cfg})
	if err != nil {
		login.Conn.Close()
		return nil, err
	}
	return &link{place: place{t.Host, t.Database}, conn: conn}, nil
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
	q := ownquery.Query{SQL: query, Args: [][]byte{[]byte(user)}, Settings: []string{unconverted}}
	if l.asLogin {
		q.Settings = append(q.Settings, ownsql.LoginRole)
	}
	n := 0
	var fault error
	err = ownquery.Run(ctx, l.conn, q, func(v [][]byte) {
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
