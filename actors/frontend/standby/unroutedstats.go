package standby

import (
	"fencepost/actors/frontend/relay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// CountUnroutedRead counts a Query or Bind on its way to the primary, if it is a read. The Router counts most reads, but it usually does
// not see a statement that arrives while the client already holds a connection.
func CountUnroutedRead(l *relay.Lease, m request.Message, facts sqltext.Facts) {
	if !MayUseStandbys(l.Client, l.Session) {
		return
	}
	if facts.Kind == sqltext.KindSelect || beginsReadOnly(l, m, facts) {
		l.Stats.Reads.CountOnPrimary(l.UnroutedReadReason)
	}
}

func beginsReadOnly(l *relay.Lease, m request.Message, facts sqltext.Facts) bool {
	statement := request.Statement{Facts: facts}
	if !statement.MayOpenTransaction() || facts.MayAffectSession(sqltext.TooLong) {
		return false
	}
	text := m.Body
	if m.Type == wire.MsgBind {
		bind, _ := m.AsBind()
		text = l.Reader.PreparedText(l.Session.PreparedLookup(), request.TruncateName(bind.Statement))
	}
	course := sqltext.AnalyzeReadOnlyTxn(text, facts)
	return course.StartsWithBegin && course.BeginOptions.ReadOnly
}
