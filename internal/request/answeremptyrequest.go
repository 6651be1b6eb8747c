package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// AnswerEmptyRequest returns the answer to the request at the beginning of p, if the request runs no statement and every server would
// answer it in the same way. Such a request is an empty Query, or a batch that only closes statements and uses empty statements. A lone
// Sync is the shortest such batch. For any other request it reports false.
func (r *Reader) AnswerEmptyRequest(p []byte, prepared PreparedStatements) (LocallyAnswered, bool) {
	if m, _ := FirstMessage(p); m.Type == wire.MsgBind && !mayBindEmpty(m, prepared) { // Most requests take this fast path.
		return LocallyAnswered{}, false
	}
	empty, isEmpty := r.AnswerLocally(p, prepared, emptyQueryAnswerer{})
	// The rest of an incomplete batch may go to a server, which would lack the portal.
	canEndHere := empty.IsComplete || empty.Len == len(p) && !empty.BindsPortal
	return empty, isEmpty && canEndHere && empty.Len > 0 && !empty.closesPortal
}

func mayBindEmpty(m Message, prepared PreparedStatements) bool {
	bind, _ := m.AsBind()
	return bind.hasNoParameters() && prepared != nil && prepared.Facts(TruncateName(bind.Statement)).Kind == sqltext.KindEmpty
}

// emptyQueryAnswerer is the LocalAnswerer for empty statements.
type emptyQueryAnswerer struct{}

func (emptyQueryAnswerer) MayHandle(facts sqltext.Facts) bool { return facts.Kind == sqltext.KindEmpty }

func (emptyQueryAnswerer) HandlesSQL(text []byte) bool {
	return sqltext.IsEmpty(text) && declaresNoParameters(text)
}

func (emptyQueryAnswerer) AcceptBind(text []byte, m Message) bool {
	if m.Type == wire.MsgQuery {
		return sqltext.IsEmpty(text)
	}
	bind, _ := m.AsBind()
	return len(bind.Portal) == 0 && bind.hasNoParameters()
}

func (emptyQueryAnswerer) AppendResult(out []byte) ([]byte, bool) {
	return appendHeader(out, wire.MsgEmptyQueryResponse, 0), true
}

func (emptyQueryAnswerer) AppendDescription(out, text []byte) []byte {
	if text != nil {
		out = append(appendHeader(out, wire.MsgParameterDescription, 2), 0, 0)
	}
	return appendHeader(out, wire.MsgNoData, 0)
}
