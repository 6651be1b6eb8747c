package standby

import (
	"fencepost/actors/frontend/relay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// CountUnplanned counts a Query or Bind on its way to the primary, if it is a read. The planner counts most reads, but never sees a
// statement that arrives when its client already has a connection.
func CountUnplanned(l *relay.Lease, m request.Message, facts sqltext.Facts) {
	if !MayUseStandbys(l.Client, l.Session) {
		return
	}
	if facts.Kind == sqltext.Select || beginsReadOnly(l, m, facts) {
		l.Stats.Reads.Stays(l.WhyUnplanned)
	}
}

func beginsReadOnly(l *relay.Lease, m request.Message, facts sqltext.Facts) bool {
	statement := request.Statement{Facts: facts}
	if !statement.MayOpenTransaction() || facts.May(sqltext.TooLong) {
		return false
	}
	text := m.Body
	if m.Type == wire.MsgBind {
		bind, _ := m.Bind()
		text = l.Reader.PreparedText(l.Session.Prepared(), request.Significant(bind.Statement))
	}
	course := sqltext.ReadCourse(text, facts)
	return course.Begins && course.Beginning.ReadOnly
}
