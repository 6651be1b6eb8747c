package backend

import (
	"context"

	"fencepost/internal/room"
)

// OwnDialer opens connections of Fencepost's own, for which the pools make way at a server that is full. Its user repeats a refused login.
type OwnDialer struct {
	Dialer
	Room *room.Room
}

// Dial implements Dialer.
func (d OwnDialer) Dial(ctx context.Context, t Target) (*Login, error) {
	login, err := d.Dialer.Dial(ctx, t)
	d.Room.Note(room.Login{Host: t.Host, User: t.User, Database: t.Database}, err)
	return login, err
}
