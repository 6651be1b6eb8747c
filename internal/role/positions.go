package role

import (
	"bytes"
	"fmt"
	"strconv"
)

// The questions of the barrier for fresh reads. Like the identity queries, each is one statement with one row that any role may ask.
const (
	// PositionQuery is for a primary, and fails in recovery. Its snapshot is taken before its functions run, so every commit in the snapshot
	// lies below the insert position.
	PositionQuery = `SELECT pg_catalog.pg_current_wal_insert_lsn(), pg_catalog.txid_current_snapshot(), pg_catalog.current_setting('wal_block_size'),` +
		` pg_catalog.pg_current_wal_flush_lsn(),` +
		` pg_catalog.concat(pg_catalog.current_setting('default_transaction_isolation'), ':', pg_catalog.current_setting('synchronous_standby_names'))`
	// SnapshotColumn is the index of its snapshot.
	SnapshotColumn = 1

	// ReplayQuery is for a standby. The timeline comes last: a standby that changes to another while the query runs must not show the position
	// of the new one under the number of the old.
	ReplayQuery = replayHead + `greatest(` + receivedTimeline + `, ` + controlTimeline + `)`

	// PositionColumns is how many columns each of them has.
	PositionColumns = 5

	replayHead = `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.pg_last_wal_replay_lsn(),` +
		` CASE WHEN ` + receiverPID + ` IS NOT NULL THEN pg_catalog.pg_last_wal_receive_lsn() END,` +
		` pg_catalog.txid_current_snapshot(), `
)

// Position is a primary's answer to PositionQuery.
type Position struct {
	// End is reached by a standby exactly when it has replayed the last record that was begun.
	End     uint64
	Flushed uint64
	// Xmax is above the ID of every transaction that has ended. Ended grows with each that has written.
	Xmax, Ended uint64
	// Serializable and RepeatableRead give the level at which transactions run that name none.
	Serializable, RepeatableRead bool
	// Synchronous says that synchronous_standby_names is set. Any session can then make its commits wait for a standby.
	Synchronous bool
}

// Replay is a standby's answer to ReplayQuery. What the server does not know or tell is 0.
type Replay struct {
	InRecovery bool
	Replayed   uint64
	Received   uint64 // 0 unless a WAL receiver runs
	Xmin       uint64 // the end of every transaction below it has been replayed
	Xmax       uint64 // above the ID of every transaction whose end has been replayed
	Timeline   uint32 // as Identity.Timeline
}

// longestHeader is that of a segment's first page, SizeOfXLogLongPHD in xlog_internal.h. The insert position on an empty page lies behind
// the header, and replay ends in front of it. No record begins and ends within so many bytes of a page: the shortest header has 20, the
// shortest record 24.
const longestHeader = 40

// ParsePosition reads the row of PositionQuery, in text format. It allocates only for an error.
func ParsePosition(row *[PositionColumns][]byte) (p Position, err error) {
	r := positionReader{}
	isolation, standbyNames, _ := bytes.Cut(row[4], []byte(":"))
	p.Synchronous = len(standbyNames) > 0
	p.End, p.Flushed, p.Serializable = r.lsn(row[0]), r.lsn(row[3]), string(isolation) == "serializable"
	p.RepeatableRead = string(isolation) == "repeatable read"
	_, rest, _ := bytes.Cut(row[1], []byte(":"))
	xmax, running, whole := bytes.Cut(rest, []byte(":"))
	p.Xmax = r.number(xmax)
	if p.Ended = p.Xmax; len(running) > 0 {
		p.Ended -= uint64(1 + bytes.Count(running, []byte(",")))
	}
	page := r.number(row[2])
	if r.failed || !whole || p.End == 0 || p.Flushed == 0 || p.Xmax == 0 || page <= longestHeader {
		return Position{}, senseless(row)
	}
	if offset := p.End % page; offset <= longestHeader {
		p.End -= offset
	}
	return p, nil
}

// ParseReplay is ParsePosition for ReplayQuery.
func ParseReplay(row *[PositionColumns][]byte) (Replay, error) {
	r := positionReader{}
	p := Replay{InRecovery: string(row[0]) == "t", Replayed: r.lsn(row[1]), Received: r.lsn(row[2])}
	xmin, rest, _ := bytes.Cut(row[3], []byte(":"))
	xmax, _, _ := bytes.Cut(rest, []byte(":"))
	p.Xmin = r.number(xmin)
	p.Xmax = r.number(xmax)
	timeline := r.number(row[4])
	if p.Timeline = uint32(timeline); r.failed || uint64(p.Timeline) != timeline || !p.InRecovery && string(row[0]) != "f" {
		return Replay{}, senseless(row)
	}
	return p, nil
}

func senseless(row *[PositionColumns][]byte) error {
	var text []byte
	for _, value := range row {
		text = append(append(text, ' '), clip(value)...)
	}
	return fmt.Errorf("position: the row %q is invalid", text[1:])
}

// positionReader reads values of which NULL is 0.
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

// minSegmentSize is PostgreSQL's lowest wal_segment_size, of which all others are multiples.
const minSegmentSize = 1 << 20

// IsAhead reports whether no follower of a primary can be at a position. One that replays a switch to a new WAL file, as in every
// base backup, jumps to the end of the old file while the primary may still be flushing it.
func IsAhead(position, flushed, inserted uint64) bool {
	isAtSwitch := position%minSegmentSize == 0 && position <= inserted
	return position > flushed && !isAtSwitch
}
