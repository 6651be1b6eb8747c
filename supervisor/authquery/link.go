package authquery

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend"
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

// Denies runs a query for one boolean on a connection that it then closes, and reports whether the server said false: for check --connect.
func Denies(ctx context.Context, t backend.Target, login *backend.Login, query string) bool {
	l, err := newLink(t, login)
	if err != nil {
		return false
	}
	defer l.close()
	r := l.conn.ExecParams(ctx, query, nil, nil, nil, nil).Read()
	return len(r.Rows) == 1 && len(r.Rows[0]) == 1 && string(r.Rows[0][0]) == "f"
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

// ask runs the query. The connection is closed if the answer did not come in time.
func (l *link) ask(ctx context.Context, query, user string) (secret string, found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	rows := l.conn.ExecParams(ctx, query, [][]byte{[]byte(user)}, nil, nil, nil)
	n := 0
	var fault error
	for rows.NextRow() {
		n++
		v := rows.Values()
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
	}
	if _, err := rows.Close(); err != nil {
		if ctx.Err() != nil {
			return "", false, fmt.Errorf("no answer to auth_query within %s: %w", patience, context.DeadlineExceeded)
		}
		return "", false, err
	}
	if fault != nil {
		return "", false, fault
	}
	return secret, found, nil
}
