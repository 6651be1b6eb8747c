package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// IsPing reports whether p is one request with which pools check a connection, and nothing more. That is a lone Sync, or a request that
// runs one text for which sqltext.IsPing holds. preparedText returns the text of a statement from an earlier request, or nothing if that
// is not known.
func (r *Reader) IsPing(p []byte, preparedText func(name []byte) []byte) bool {
	request := r.Read(p, nil, nil)
	if !request.IsRegular() || request.Len != len(p) {
		return false
	}
	if len(request.Statements) != 1 {
		return p[0] == wire.MsgSync
	}
	statement := &request.Statements[0]
	text := statement.Text
	if text == nil {
		text = preparedText(statement.Name)
	}
	return len(text) > 0 && sqltext.IsPing(text)
}
