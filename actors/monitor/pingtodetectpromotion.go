package monitor

import (
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/role"
)

// A ping is a lone Sync message. The server runs no statement for it and logs nothing. But from PostgreSQL 14 on, it checks before each
// ReadyForQuery whether recovery has ended, and then reports in_hot_standby (ReportChangedGUCOptions in guc.c).

const inHotStandbyParam = "in_hot_standby"

func (l *link) trackHotStandbyParam(name, value string) {
	if name == inHotStandbyParam {
		l.isHotStandby = value == "on"
	}
}

// canPing reports whether a ping, which is a lone Sync message, would show a promotion. It would not with a pooler in between, which may
// answer the ping itself. Aurora is excluded because its behaviour is not known.
func (l *link) canPing() bool {
	isDirect := l.proved == l.query
	return l.isHotStandby && isDirect && l.query != role.AuroraIdentityQuery
}

// ping sends a lone Sync message, which brings isHotStandby up to date. It blocks for the link's time limit at most.
func (l *link) ping() (lost *failure) {
	l.fe.SendSync(&pgproto3.Sync{})
	_, _, lost = l.answer()
	return lost
}
