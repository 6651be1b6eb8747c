package role

import (
	"strings"

	"fencepost/internal/pgerr"
)

// ProbeQuery is the query that a monitor runs. It returns the columns of IdentityQuery, followed by those for Identity.Outcomes and
// Identity.Quorum. Like IdentityQuery, it needs no privilege. A primary lists the statuses of its last 500 transactions. A standby lists
// only the transactions since its oldest running one, which are usually few. Fences leave out the extra columns, because a client waits for
// each fence.
const ProbeQuery = probeSelect + quorumColumns + probeFrom

// probeWithoutQuorum replaces ProbeQuery for a role that may not use pg_stat_get_activity() or pg_db_role_setting.
const probeWithoutQuorum = probeSelect + `, NULL, NULL` + probeFrom

const probeSelect = `SELECT server.*, ids.xmin, ids.xmax,` +
	` (SELECT pg_catalog.string_agg(pg_catalog.left(coalesce(pg_catalog.txid_status(id), '?'), 1), '' ORDER BY id)` +
	` FROM pg_catalog.generate_series(greatest(3, ids.xmax OPERATOR(pg_catalog.-) 500, CASE WHEN server.in_recovery THEN ids.xmin END),` +
	` ids.xmax OPERATOR(pg_catalog.-) 1) AS id)`

const probeFrom = ` FROM (` + IdentityQuery + `) AS server,` +
	` (SELECT pg_catalog.txid_snapshot_xmin(s) AS xmin, pg_catalog.txid_snapshot_xmax(s) AS xmax FROM pg_catalog.txid_current_snapshot() AS s) AS ids`

// isFileError reports whether an SQLSTATE may mean that txid_status found a file of pg_xact missing or too short, as after pg_resetwal.
func isFileError(code string) bool {
	return strings.HasPrefix(code, pgerr.SystemError[:2]) || code == pgerr.InternalError
}

// The columns that ProbeQuery adds.
const (
	colXmin = columns + iota
	colXmax
	colStatuses
	colStandbyNames
	colSenderList
	probeColumns
)

// The first letters of what txid_status returns.
const (
	statusCommitted  = 'c'
	statusAborted    = 'a'
	statusInProgress = 'i'
)

// RecentCommitStatuses says which of a server's latest transactions have committed. The zero value means that nothing is known.
type RecentCommitStatuses struct {
	// All transactions below Xmin have ended. No transaction at or above Xmax has ended.
	Xmin, Xmax uint64
	// Statuses has a letter, such as statusCommitted, for each of the last transactions below Xmax, the oldest first.
	Statuses string
}

// Known reports whether the server was asked for the statuses of its transactions.
func (o RecentCommitStatuses) Known() bool { return o.Xmax != 0 }

// status returns the letter in Statuses for a transaction, or 0 if the transaction is not listed.
func (o RecentCommitStatuses) status(id uint64) byte {
	listed := uint64(len(o.Statuses))
	if id >= o.Xmax || o.Xmax-id > listed {
		return 0
	}
	return o.Statuses[listed-(o.Xmax-id)]
}

// HasAllCommitsOf reports whether a standby is known to have replayed every commit of its primary. o must have been read while the standby
// was in recovery, because a promoted server reuses the IDs of the transactions that it lacks.
func (o RecentCommitStatuses) HasAllCommitsOf(primary RecentCommitStatuses) bool {
	if !o.Known() || !primary.Known() {
		return false
	}
	for id := o.Xmin; id < primary.Xmax; id++ {
		status := primary.status(id)
		mayHaveCommitted := status != statusAborted && status != statusInProgress
		if mayHaveCommitted && o.status(id) != statusCommitted {
			return false
		}
	}
	return true
}

// ParseProbe parses the row of ProbeQuery. Like ParseIdentity, it also accepts the row of any identity query.
func ParseProbe(row [][]byte) (Identity, error) {
	if len(row) != probeColumns {
		return ParseIdentity(row)
	}
	id, err := ParseIdentity(row[:columns])
	if err != nil {
		return Identity{}, err
	}
	p := identityParser{row: row}
	id.Outcomes = RecentCommitStatuses{
		Xmin:     p.number(colXmin, 10, 64, false),
		Xmax:     p.number(colXmax, 10, 64, false),
		Statuses: p.text(colStatuses, false),
	}
	if names := p.text(colStandbyNames, false); id.Synchronous && names != "" && p.err == nil {
		id.Quorum, p.err = parseQuorum(names, p.text(colSenderList, false))
	}
	if p.err != nil {
		return Identity{}, p.err
	}
	return id, nil
}
