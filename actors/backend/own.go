package backend

import (
	"context"

	"fencepost/internal/room"
	"fencepost/internal/side"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// OpenSide opens a side connection to t. It blocks until the login has ended, or until ctx ends.
func OpenSide(ctx context.Context, d Dialer, t Target) (*side.Conn, error) {
	login, err := d.Dial(ctx, t)
	if err != nil {
		return nil, err
	}
	return login.Side()
}

// Side makes a side connection of the login's connection. It closes the connection if it fails.
func (l *Login) Side() (*side.Conn, error) {
	server := CancelTarget{Addr: cancelAddr(l.Conn), Name: l.serverName}
	if tlsconf.Secured(l.Conn) {
		server.TLS = l.keeper
	}
	key := wire.CancelKey{PID: l.PID, Secret: l.Secret}
	return side.Adopt(side.Session{Socket: l.Conn, Key: key, DialForCancel: server.dial, Timeout: l.timeout})
}

// OwnDialer opens connections of Fencepost's own, for which the pools make way at a server that is full. Its user repeats a refused login.
type OwnDialer struct {
	Dialer
	Room *room.Room
}

// Dial implements Dialer.
func (d OwnDialer) Dial(ctx context.Context, t Target) (*Login, error) {
	login, err := d.Dialer.Dial(ctx, t)
	d.Room.Note(t.asLogin(), err)
	return login, err
}

// InsistentDialer is OwnDialer for a check that is of use only now. It repeats a refused login by itself.
type InsistentDialer OwnDialer

// Dial implements Dialer.
func (d InsistentDialer) Dial(ctx context.Context, t Target) (login *Login, _ error) {
	failure := d.Room.Insist(ctx, t.asLogin(), func() (err error) {
		login, err = d.Dialer.Dial(ctx, t)
		return err
	})
	return login, failure
}

// asLogin is how a connection to t counts towards the server's limits.
func (t Target) asLogin() room.Login {
	return room.Login{Host: t.Host, User: t.User, Database: t.Database}
}
