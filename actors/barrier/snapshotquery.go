package barrier

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/barrier/commitvisibility"
	"fencepost/internal/role"
	"fencepost/internal/wire"
)

// This file has the protocol of a hostConn that confirms answers. The connection runs one prepared statement, because planning the
// standby's query would cost several times as much as running it.

const snapshotStatement = "snapshot"

var (
	confirmSettingsQuery   = wire.AppendQuery(nil, "SET default_transaction_isolation = 'read committed'; SET plan_cache_mode = 'force_generic_plan'")
	preparePrimarySnapshot = wire.AppendMessages(nil, &pgproto3.Parse{Name: snapshotStatement, Query: role.SnapshotQuery})
	prepareStandbyCheck    = wire.AppendMessages(nil, &pgproto3.Parse{Name: snapshotStatement, Query: role.UncommittedOnStandbyQuery})
	executeAndSync         = wire.AppendSync(wire.AppendMessages(nil, &pgproto3.Execute{}))

	errNotPrimary = errors.New("it is not the elected primary")
)

// confirmSession is the state of the server session of a hostConn that queries snapshots. The snapshots confirm that the commits which a
// read has seen on a standby are visible on the primary too.
type confirmSession struct {
	isPrepared bool
	// awaitsSettings is set until confirmSettingsQuery is answered.
	awaitsSettings bool
}

func (l *hostConn) querySnapshot(now time.Time, e *commitvisibility.Effect) {
	bind := pgproto3.Bind{PreparedStatement: snapshotStatement}
	if e.Kind == commitvisibility.AskStandby {
		bind.Parameters = [][]byte{e.Snapshot.AppendRunning(nil), strconv.AppendUint(nil, e.Snapshot.Xmax, 10)}
	}
	l.request = append(wire.AppendMessages(l.request[:0], &bind), executeAndSync...)
	l.query(now, e.Kind == commitvisibility.AskPrimary)
}

func (l *hostConn) sendSnapshotQuery() {
	prepare := prepareStandbyCheck
	count := &l.owner.shard.Questions.Standbys
	if l.queriesPrimary {
		prepare = preparePrimarySnapshot
		count = &l.owner.shard.Questions.Primary
	}
	count.Add(1)
	if l.session.isPrepared {
		l.conn.Write(l.request)
		return
	}
	l.session = confirmSession{isPrepared: true, awaitsSettings: true}
	l.conn.Write(slices.Concat(confirmSettingsQuery, prepare, l.request))
}

// handleSnapshotMessage processes a DataRow or a ReadyForQuery on a connection that queries snapshots. The snapshots confirm that the
// commits which a read has seen on a standby are visible on the primary too.
func (l *hostConn) handleSnapshotMessage(typ byte, body []byte) error {
	g := l.owner
	switch {
	case typ == wire.MsgDataRow:
		l.rows++
		var row [1][]byte
		if !wire.ColumnsInto(row[:], body) {
			return errMalformedAnswer
		}
		return l.snapshot.Parse(row[0])
	case l.session.awaitsSettings:
		l.session.awaitsSettings = false
		return nil
	case l.querySentAt.IsZero() || l.rows != 1:
		return errMalformedAnswer
	case l.queriesPrimary && !g.isPrimary(l.login.Proof):
		return errNotPrimary
	}
	l.querySentAt = time.Time{}
	answer := commitvisibility.Event{Kind: commitvisibility.StandbyAnswered, Host: l.host, ServerStartedAt: l.login.Proof.Started, Snapshot: l.snapshot}
	if l.queriesPrimary {
		answer.Kind = commitvisibility.PrimaryAnswered
	}
	now := time.Now()
	g.stepConfirmations(now, &answer)
	g.armTimer(now)
	return nil
}
