package role

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
)

// These queries find the commits that are visible on a standby but not yet on the primary. Any role may run them. Each returns one value,
// which Snapshot.Parse reads. They use the txid functions, because PostgreSQL 12 has no others.
const (
	// SnapshotQuery returns the current snapshot of a primary.
	SnapshotQuery = `SELECT pg_catalog.txid_current_snapshot()`

	// UncommittedOnStandbyQuery runs on a standby, whose own snapshots list no running transactions. $1 and $2 are Running and Xmax of a
	// snapshot of the primary. The query lists the transactions in $1 that have not committed on the standby. It also tests the standby's
	// last 64 transactions, as far as they are not below $2, which usually saves a second query. txid_status fails for an ID that the
	// standby does not know yet, and returns NULL for a very old ID.
	UncommittedOnStandbyQuery = `SELECT pg_catalog.concat('0:', bound, ':', pg_catalog.array_to_string(ARRAY(` +
		`SELECT id FROM (SELECT pg_catalog.unnest($1::pg_catalog.int8[]) UNION ALL SELECT pg_catalog.generate_series(` +
		`greatest($2::pg_catalog.int8, bound OPERATOR(pg_catalog.-) 64), bound)) AS candidates(id)` +
		` WHERE CASE WHEN id OPERATOR(pg_catalog.<) bound THEN pg_catalog.txid_status(id) OPERATOR(pg_catalog.<>) 'committed' END), ','))` +
		` FROM pg_catalog.txid_snapshot_xmax(pg_catalog.txid_current_snapshot()) AS bound`
)

// Snapshot says which transactions have ended on a server. In the zero value, no transaction has ended.
type Snapshot struct {
	// Xmax is above the ID of every transaction that has ended.
	Xmax uint64
	// Running lists the top-level transactions below Xmax that have not ended, in ascending order.
	Running []uint64
}

// HasEnded reports whether a top-level transaction has ended.
func (s Snapshot) HasEnded(id uint64) bool {
	_, isRunning := slices.BinarySearch(s.Running, id)
	return id < s.Xmax && !isRunning
}

// Parse reads the text form of a snapshot, such as "730:740:730,735". It reuses the memory of Running. After an error, s must not be used.
func (s *Snapshot) Parse(text []byte) error {
	var r positionReader
	_, rest, _ := bytes.Cut(text, []byte(":"))
	xmax, list, isWhole := bytes.Cut(rest, []byte(":"))
	s.Xmax = r.number(xmax)
	s.Running = s.Running[:0]
	for len(list) > 0 {
		var id []byte
		id, list, _ = bytes.Cut(list, []byte(","))
		s.Running = append(s.Running, r.number(id))
	}
	if r.failed || !isWhole || s.Xmax == 0 {
		return fmt.Errorf("snapshot: %q is invalid", clip(text))
	}
	slices.Sort(s.Running)
	return nil
}

// AppendRunning appends Running as the text of an array.
func (s Snapshot) AppendRunning(text []byte) []byte {
	text = append(text, '{')
	for i, id := range s.Running {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendUint(text, id, 10)
	}
	return append(text, '}')
}
