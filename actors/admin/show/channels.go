package show

import (
	"errors"

	"fencepost/actors/admin/survey"
)

var errSilentChannels = errors.New("no answer in time from the listener for notifications")

// showChannels is SHOW CHANNELS, which PgBouncer has not: a row for each pool whose clients listen.
func showChannels(x *Request) (*Table, error) {
	t := &Table{Columns: "sssqiiqq", Names: []string{"database", "user", "host", "server_id", "channels", "clients", "notifications", "delivered"}}
	rows, ok := survey.AskChannels(x.Process).Rows(x.Context)
	if !ok {
		return t, errSilentChannels
	}
	for i := range rows {
		r := &rows[i]
		t.Add(r.Pool.Database, r.Pool.ServerUser, OrNull(r.Host), OrNone(r.Backend), r.Channels, r.Clients, r.Notifications, r.Delivered)
	}
	return t, nil
}
