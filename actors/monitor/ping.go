package monitor

import (
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/role"
)

// A ping is a lone Sync message. The server runs no statement for it and logs nothing. But from PostgreSQL 14 on, it checks before each
// ReadyForQuery whether recovery has ended, and then reports in_hot_standby (ReportChangedGUCOptions in guc.c).

const hotStandby = "in_hot_standby"

func (l *link) noteParameter(name, value string) {
	if name == hotStandby {
		l.isHotStandby = value == "on"
	}
}

// canPing reports whether a ping would show a promotion. A pooler in between may answer it by itself, and Aurora's behaviour is not known.
func (l *link) canPing() bool {
	isDirect := l.proved == l.query
	return l.isHotStandby && isDirect && l.query != role.AuroraQuery
}

// ping brings isHotStandby up to date. It blocks for the link's limit at most.
func (l *link) ping() (lost *failure) {
	l.fe.SendSync(&pgproto3.Sync{})
	_, _, lost = l.answer()
	return lost
}
