package barrier

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/barrier/visible"
	"fencepost/internal/role"
	"fencepost/internal/wire"
)

// This file is the protocol of a link that confirms answers. It runs one prepared statement, because planning the standby's query would
// cost several times as much as running it.

const snapshotStatement = "snapshot"

var (
	confirmSettings = wire.AppendQuery(nil, "SET default_transaction_isolation = 'read committed'; SET plan_cache_mode = 'force_generic_plan'")
	prepareSnapshot = wire.AppendMessages(nil, &pgproto3.Parse{Name: snapshotStatement, Query: role.SnapshotQuery})
	prepareCheck    = wire.AppendMessages(nil, &pgproto3.Parse{Name: snapshotStatement, Query: role.UncommittedQuery})
	executeAndSync  = wire.AppendSync(wire.AppendMessages(nil, &pgproto3.Execute{}))

	errNotPrimary = errors.New("it is not the elected primary")
)

// confirmSession is the state of such a link's connection.
type confirmSession struct {
	isPrepared bool
	// awaitsSettings is set until confirmSettings is answered.
	awaitsSettings bool
}

func (l *link) askForSnapshot(now time.Time, e *visible.Effect) {
	bind := pgproto3.Bind{PreparedStatement: snapshotStatement}
	if e.Kind == visible.AskStandby {
		bind.Parameters = [][]byte{e.Snapshot.AppendRunning(nil), strconv.AppendUint(nil, e.Snapshot.Xmax, 10)}
	}
	l.request = append(wire.AppendMessages(l.request[:0], &bind), executeAndSync...)
	l.ask(now, e.Kind == visible.AskPrimary)
}

func (l *link) sendSnapshotQuery() {
	prepare := prepareCheck
	count := &l.gate.shard.Questions.Standbys
	if l.primary {
		prepare = prepareSnapshot
		count = &l.gate.shard.Questions.Primary
	}
	count.Add(1)
	if l.session.isPrepared {
		l.conn.Write(l.request)
		return
	}
	l.session = confirmSession{isPrepared: true, awaitsSettings: true}
	l.conn.Write(slices.Concat(confirmSettings, prepare, l.request))
}

// takeSnapshot takes a DataRow or a ReadyForQuery.
func (l *link) takeSnapshot(typ byte, body []byte) error {
	g := l.gate
	switch {
	case typ == wire.MsgDataRow:
		l.rows++
		var row [1][]byte
		if !wire.ColumnsInto(row[:], body) {
			return errSense
		}
		return l.snapshot.Parse(row[0])
	case l.session.awaitsSettings:
		l.session.awaitsSettings = false
		return nil
	case l.asked.IsZero() || l.rows != 1:
		return errSense
	case l.primary && !g.isPrimary(l.login.Proof):
		return errNotPrimary
	}
	l.asked = time.Time{}
	answer := visible.Event{Kind: visible.Checked, Host: l.host, Started: l.login.Proof.Started, Snapshot: l.snapshot}
	if l.primary {
		answer.Kind = visible.Shown
	}
	now := time.Now()
	g.stepConfirmations(now, &answer)
	g.arm(now)
	return nil
}
