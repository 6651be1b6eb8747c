package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Ping says whether p is one request with which pools check a connection, and nothing more. A lone Sync counts as an empty text.
// preparedText returns the text of a statement from an earlier request, or nothing if that is not known.
func (r *Reader) Ping(p []byte, preparedText func(name []byte) []byte) sqltext.Ping {
	request := r.Read(p, nil, nil)
	switch {
	case !request.IsRegular() || request.Len != len(p):
		return sqltext.NoPing
	case p[0] == wire.MsgSync:
		return sqltext.EmptyPing
	case len(request.Statements) != 1:
		return sqltext.NoPing
	}
	statement := &request.Statements[0]
	text := statement.Text
	if text == nil {
		text = preparedText(statement.Name)
	}
	if len(text) == 0 {
		return sqltext.NoPing
	}
	return sqltext.PingOf(text)
}
