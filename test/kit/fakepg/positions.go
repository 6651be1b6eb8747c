package fakepg

import (
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/role"
)

// The questions of the barrier for fresh reads. Each transaction takes WALStep of the WAL, so a position also counts them.

// WALStep is by how much Identity.LSN grows with a commit.
const WALStep = 0x100

var positionColumns = &pgproto3.RowDescription{Fields: slices.Repeat([]pgproto3.FieldDescription{column("?column?")}, role.PositionColumnCount)}

func lsnText(lsn uint64) []byte { return fmt.Appendf(nil, "%X/%X", lsn>>32, lsn&0xFFFFFFFF) }

func (id Identity) xmax() uint64 { return id.LSN/WALStep + id.ExtraXIDs }

// tellPosition answers role.PrimaryPositionQuery. Behind every eighth commit lies a record that commits nothing, and is not flushed.
func (e *Engine) tellPosition() *Error {
	id, _ := e.Identity()
	switch {
	case id.Trouble != nil:
		return id.Trouble
	case id.InRecovery:
		return fail("55000", "recovery is in progress")
	}
	xid, insert := id.xmax(), id.LSN
	if xid%8 == 0 {
		insert += WALStep / 4
	}
	e.Send(&pgproto3.DataRow{Values: [][]byte{lsnText(insert), fmt.Appendf(nil, "%d:%[1]d:", xid), []byte("8192"), lsnText(id.LSN), []byte("read committed")}})
	return e.complete("SELECT 1")
}

// tellSnapshot answers role.SnapshotQuery and role.UncommittedOnStandbyQuery.
func (e *Engine) tellSnapshot() *Error {
	id, _ := e.Identity()
	if id.Trouble != nil {
		return id.Trouble
	}
	e.Send(&pgproto3.DataRow{Values: [][]byte{fmt.Appendf(nil, "0:%d:", id.xmax())}})
	return e.complete("SELECT 1")
}

// tellReplay answers role.StandbyPositionQuery.
func (e *Engine) tellReplay() *Error {
	id, _ := e.Identity()
	if id.Trouble != nil {
		return id.Trouble
	}
	recovery := map[bool]string{false: "f", true: "t"}[id.InRecovery]
	var received []byte
	if !id.Disconnected {
		received = lsnText(max(id.LSN, id.Received))
	}
	e.Send(&pgproto3.DataRow{Values: [][]byte{[]byte(recovery), lsnText(id.LSN), received,
		fmt.Appendf(nil, "%d:%[1]d:", id.xmax()), fmt.Append(nil, id.Timeline)}})
	return e.complete("SELECT 1")
}
