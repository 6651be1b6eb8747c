package show

import (
	"errors"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/channels"
)

var errChannelsTimeout = errors.New("no answer in time from the listener for notifications")

var channelColumns = Columns[channels.Row]{
	{"database", Text, func(r *channels.Row) any { return r.Pool.Database }},
	{"user", Text, func(r *channels.Row) any { return r.Pool.ServerUser }},
	{"host", Text, func(r *channels.Row) any { return NullIfEmpty(r.Host) }},
	{"server_id", Int8, func(r *channels.Row) any { return NullIfZero(r.Backend) }},
	{"channels", Int4, func(r *channels.Row) any { return r.Channels }},
	{"clients", Int4, func(r *channels.Row) any { return r.Clients }},
	{"notifications", Int8, func(r *channels.Row) any { return r.Notifications }},
	{"delivered", Int8, func(r *channels.Row) any { return r.Delivered }},
}

// showChannels is SHOW CHANNELS, which PgBouncer does not have. It has a row for each pool whose clients use LISTEN on a shared connection.
func showChannels(x *Request) (*Table, error) {
	rows, ok := introspect.RequestChannelRows(x.Process).Await(x.Context)
	if !ok {
		return nil, errChannelsTimeout
	}
	return channelColumns.BuildTable(rows), nil
}
