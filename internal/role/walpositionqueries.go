package role

import (
	"bytes"
	"fmt"
	"strconv"
)

// The queries that the barrier runs for fresh reads. Like the identity queries, each is one statement that returns one row, and any role
// may run it.
const (
	// PrimaryPositionQuery returns the WAL positions of a primary, and fails in recovery. Its snapshot is taken before its functions run,
	// so every commit in the snapshot lies below the insert position.
	PrimaryPositionQuery = `SELECT pg_catalog.pg_current_wal_insert_lsn(), pg_catalog.txid_current_snapshot(), pg_catalog.current_setting('wal_block_size'),` +
		` pg_catalog.pg_current_wal_flush_lsn(),` +
		` pg_catalog.concat(pg_catalog.current_setting('default_transaction_isolation'), ':', pg_catalog.current_setting('synchronous_standby_names'))`
	// SnapshotColumn is the index of the snapshot among the columns of PrimaryPositionQuery.
	SnapshotColumn = 1

	// StandbyPositionQuery returns the WAL positions of a standby. The timeline is read last. Otherwise a standby that switches timelines
	// during the query could report a position on the new timeline together with the number of the old timeline.
	StandbyPositionQuery = standbyPositionHead + `greatest(` + receivedTimeline + `, ` + controlTimeline + `)`

	// PositionColumnCount is the number of columns of both PrimaryPositionQuery and StandbyPositionQuery.
	PositionColumnCount = 5

	standbyPositionHead = `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.pg_last_wal_replay_lsn(),` +
		` CASE WHEN ` + receiverPID + ` IS NOT NULL THEN pg_catalog.pg_last_wal_receive_lsn() END,` +
		` pg_catalog.txid_current_snapshot(), `
)

// PrimaryPosition is a primary's answer to PrimaryPositionQuery.
type PrimaryPosition struct {
	// InsertLSN is the primary's insert position. A standby reaches it exactly when it has replayed the last record that the primary had
	// begun.
	InsertLSN uint64
	FlushLSN  uint64
	// Xmax is above the ID of every transaction that has ended. EndedTransactions grows whenever a transaction that has written ends.
	Xmax, EndedTransactions uint64
	// DefaultsToSerializable and DefaultsToRepeatableRead reflect default_transaction_isolation, the level of transactions that name no
	// level.
	DefaultsToSerializable, DefaultsToRepeatableRead bool
	// HasSyncStandbyNames says that synchronous_standby_names is set. Any session can then make its commits wait for a standby.
	HasSyncStandbyNames bool
}

// StandbyPosition is a standby's answer to StandbyPositionQuery. A value that the server does not know or does not report is 0.
type StandbyPosition struct {
	InRecovery bool
	ReplayLSN  uint64
	ReceiveLSN uint64 // 0 unless a WAL receiver runs
	Xmin       uint64 // the end of every transaction below it has been replayed
	Xmax       uint64 // above the ID of every transaction whose end has been replayed
	Timeline   uint32 // as Identity.Timeline
}

// longPageHeaderSize is the size of the header on the first page of a WAL segment (SizeOfXLogLongPHD in xlog_internal.h). On an empty page
// the insert position lies after the header, but replay ends before the header. No record both begins and ends within this many bytes from
// the start of a page, because the shortest header has 20 bytes and the shortest record 24.
const longPageHeaderSize = 40

// ParsePrimaryPosition reads the row of PrimaryPositionQuery, in text format. It allocates only for an error.
func ParsePrimaryPosition(row *[PositionColumnCount][]byte) (p PrimaryPosition, err error) {
	r := positionReader{}
	isolation, standbyNames, _ := bytes.Cut(row[4], []byte(":"))
	p.HasSyncStandbyNames = len(standbyNames) > 0
	p.InsertLSN = r.lsn(row[0])
	p.FlushLSN = r.lsn(row[3])
	p.DefaultsToSerializable = string(isolation) == "serializable"
	p.DefaultsToRepeatableRead = string(isolation) == "repeatable read"
	_, rest, _ := bytes.Cut(row[1], []byte(":"))
	xmax, running, whole := bytes.Cut(rest, []byte(":"))
	p.Xmax = r.number(xmax)
	p.EndedTransactions = p.Xmax
	if len(running) > 0 {
		p.EndedTransactions -= uint64(1 + bytes.Count(running, []byte(",")))
	}
	page := r.number(row[2])
	if r.failed || !whole || p.InsertLSN == 0 || p.FlushLSN == 0 || p.Xmax == 0 || page <= longPageHeaderSize {
		return PrimaryPosition{}, invalidRowError(row)
	}
	if offset := p.InsertLSN % page; offset <= longPageHeaderSize {
		p.InsertLSN -= offset
	}
	return p, nil
}

// ParseStandbyPosition reads the row of StandbyPositionQuery, in text format. It allocates only for an error.
func ParseStandbyPosition(row *[PositionColumnCount][]byte) (StandbyPosition, error) {
	r := positionReader{}
	p := StandbyPosition{InRecovery: string(row[0]) == "t", ReplayLSN: r.lsn(row[1]), ReceiveLSN: r.lsn(row[2])}
	xmin, rest, _ := bytes.Cut(row[3], []byte(":"))
	xmax, _, _ := bytes.Cut(rest, []byte(":"))
	p.Xmin = r.number(xmin)
	p.Xmax = r.number(xmax)
	timeline := r.number(row[4])
	p.Timeline = uint32(timeline)
	if r.failed || uint64(p.Timeline) != timeline || !p.InRecovery && string(row[0]) != "f" {
		return StandbyPosition{}, invalidRowError(row)
	}
	return p, nil
}

func invalidRowError(row *[PositionColumnCount][]byte) error {
	var text []byte
	for _, value := range row {
		text = append(append(text, ' '), clip(value)...)
	}
	return fmt.Errorf("position: the row %q is invalid", text[1:])
}

// positionReader parses numbers and LSNs from column values, and reads NULL as 0. failed is set once any value was invalid.
type positionReader struct{ failed bool }

func (r *positionReader) number(value []byte) uint64 {
	if value == nil {
		return 0
	}
	n, err := strconv.ParseUint(string(value), 10, 64)
	r.failed = r.failed || err != nil
	return n
}

func (r *positionReader) lsn(value []byte) uint64 {
	if value == nil {
		return 0
	}
	n, err := ParseLSN(string(value))
	r.failed = r.failed || err != nil
	return n
}

// minSegmentSize is PostgreSQL's lowest wal_segment_size. All other segment sizes are multiples of it.
const minSegmentSize = 1 << 20

// IsAheadOfPrimary reports whether position is impossible for a standby that follows a primary with the given flush and insert positions.
// The end of a WAL file may be ahead of the flush position. A standby that replays a switch to a new WAL file, as in every base backup,
// jumps to the end of the old file while the primary may still be flushing that file.
func IsAheadOfPrimary(position, flushed, inserted uint64) bool {
	isAtSwitch := position%minSegmentSize == 0 && position <= inserted
	return position > flushed && !isAtSwitch
}
