package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// DetectPing reports whether p is exactly one request of a kind with which clients' pools check a connection, and returns the kind. A lone
// Sync counts as an empty query. preparedText returns the text of a statement that an earlier request has prepared, or nothing if the text
// is not known.
func (r *Reader) DetectPing(p []byte, preparedText func(name []byte) []byte) sqltext.PingKind {
	request := r.Read(p, nil, nil)
	switch {
	case !request.IsCompleteAndWellFormed() || request.Len != len(p):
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
	return sqltext.ClassifyPing(text)
}
