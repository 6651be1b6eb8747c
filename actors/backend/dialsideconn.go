package backend

import (
	"context"

	"fencepost/internal/connreserve"
	"fencepost/internal/sideconn"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// OpenSideConn opens a side connection to t: a connection outside the pools, for blocking internal queries. It blocks until the login has
// ended, or until ctx ends.
func OpenSideConn(ctx context.Context, d Dialer, t Target) (*sideconn.Conn, error) {
	login, err := d.Dial(ctx, t)
	if err != nil {
		return nil, err
	}
	return login.IntoSideConn()
}

// IntoSideConn turns the login's connection into a side connection, which runs blocking internal queries outside the pools. On failure it
// closes the connection.
func (l *Login) IntoSideConn() (*sideconn.Conn, error) {
	server := CancelTarget{Addr: cancelAddr(l.Conn), Name: l.serverName}
	if tlsconf.Secured(l.Conn) {
		server.TLS = l.keeper
	}
	key := wire.CancelKey{PID: l.PID, Secret: l.Secret}
	return sideconn.Adopt(sideconn.LoggedInSocket{Socket: l.Conn, CancelKey: key, DialForCancel: server.dial, Timeout: l.timeout})
}

// SlotReclaimingDialer opens internal connections, and reports the result of each login to Reserve. If the server is full, Reserve may then
// ask the pools to give up a connection. The caller must retry a refused login.
type SlotReclaimingDialer struct {
	Dialer
	Reserve *connreserve.SlotRequests
}

// Dial implements Dialer.
func (d SlotReclaimingDialer) Dial(ctx context.Context, t Target) (*Login, error) {
	login, err := d.Dialer.Dial(ctx, t)
	d.Reserve.RecordInternalLoginResult(t.reserveLogin(), err)
	return login, err
}

// RetryingReclaimDialer is a SlotReclaimingDialer that retries a refused login by itself. It is for checks that cannot be put off, because
// a later result would be useless.
type RetryingReclaimDialer SlotReclaimingDialer

// Dial implements Dialer.
func (d RetryingReclaimDialer) Dial(ctx context.Context, t Target) (login *Login, _ error) {
	failure := d.Reserve.LoginWithRetry(ctx, t.reserveLogin(), func() (err error) {
		login, err = d.Dialer.Dial(ctx, t)
		return err
	})
	return login, failure
}

// reserveLogin returns the host, user and database under which a connection to t counts towards the server's connection limits.
func (t Target) reserveLogin() connreserve.Login {
	return connreserve.Login{Host: t.Host, User: t.User, Database: t.Database}
}
