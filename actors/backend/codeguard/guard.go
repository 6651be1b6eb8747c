// Package codeguard finds out whether a server process may have run code that Fencepost's catalog lacks, whatever DDL has created that code
// and wherever the DDL came from. It is pure.
//
// The guard is a small request that follows each of a client's transactions. New code can run only after two events, and the guard sees both
// (docs/dev/decisions/0140-a-guard-against-unseen-code.md):
//
//	a change  DDL has changed a function, a relation, or one of the rarer objects in checksumSQL
//	a load    the process has read a system catalog since, instead of its caches
//
// Cold caches cause loads without a change, and a temporary table of another session is a change without a load. Neither alone matters.
//
// The invariant is that the process has run no code that is newer than CatalogNeededSince, if IsDecided is true and the last run of the
// guard has followed all of the client's messages.
package codeguard

import (
	"bytes"
	"strconv"
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A server process moves its counts of scans to the shared statistics at the end of a transaction, if it has not done so for an interval
// (PGSTAT_MIN_INTERVAL in pgstat.c). The loads of that transaction are then unknown.
const (
	flushInterval         = time.Second
	flushIntervalBefore15 = 500 * time.Millisecond
	// flushLead is how long before the end of the interval a flush is expected, because the request before the guard takes time too.
	flushLead = 50 * time.Millisecond
)

// Clock gives the time of the connection's event loop.
type Clock interface{ Now() monotime.Time }

// Guard is the guard of one server connection. Bind must be called first. It does not work before Start.
type Guard struct {
	clock Clock

	works         bool
	flushInterval time.Duration
	isPrepared    [statementCount]bool

	// last and checksum are the latest results. flushedAt is when the counts were last found flushed.
	last      counts
	checksum  []byte
	flushedAt monotime.Time
	// needsChecksum is set while one of the rarer objects may have been loaded since the last checksum.
	needsChecksum bool
	// changedAt is when the latest change was noticed. loadedChangeAt is the value that it had at the latest load.
	changedAt, loadedChangeAt monotime.Time

	run runProgress
}

// runProgress records what the server has answered to the oldest unanswered run.
type runProgress struct {
	hasChecksum, hasCounts bool
	// followsFailedBlock says that the server has refused the run, because the client's transaction has failed instead of ending.
	followsFailedBlock bool
}

// counts are a process's numbers of scans since it has last flushed them.
type counts struct {
	// checksums counts the scans of pg_cast. Hardly anything but checksumSQL scans it, so an unexpected number shows a flush.
	checksums int64
	// commonLoads counts the loads of functions and relations, and rareLoads those of the objects in checksumSQL.
	commonLoads, rareLoads int64
}

func parseCounts(columns [][]byte) (found counts, hasChanged bool) {
	number := func(column int) int64 {
		n, _ := strconv.ParseInt(string(columns[column]), 10, 64) // The columns are of the type bigint, and never NULL.
		return n
	}
	return counts{checksums: number(0), commonLoads: number(1), rareLoads: number(2)}, number(3) != number(6)
}

// Bind gives the guard its clock. It is called again when an idle connection has moved to another event loop.
func (g *Guard) Bind(clock Clock) { g.clock = clock }

// Start takes the rows of LoginQuery. pid and majorVersion are as the server has reported them at the login. The guard does not work if
// rows are missing, or if another proxy can give this connection to other processes.
func (g *Guard) Start(rows [][][]byte, pid uint32, majorVersion int) {
	isComplete := len(rows) == 3 && len(rows[0]) == 1 && len(rows[1]) == 1 && len(rows[2]) == countsColumns
	if !isComplete || string(rows[0][0]) != strconv.FormatUint(uint64(pid), 10) {
		return
	}
	g.works = true
	g.flushInterval = flushInterval
	if majorVersion < 15 {
		g.flushInterval = flushIntervalBefore15
	}
	g.flushedAt = g.clock.Now() // A process flushes its counts at the end of its login.
	g.checksum = rows[1][0]
	g.last, _ = parseCounts(rows[2])
	g.assumeNewCode() // A process hears of no change from before its login.
}

// Works reports whether the guard can run on this connection. Once it is false, it stays false.
func (g *Guard) Works() bool { return g.works }

// CatalogNeededSince returns the time from which a catalog has all the code that the process may have run. The catalog's read or its last
// check must have begun no earlier.
func (g *Guard) CatalogNeededSince() monotime.Time { return g.loadedChangeAt }

// IsDecided reports whether the answers so far say all about the statements before them. If not, one more run of the guard does.
func (g *Guard) IsDecided() bool { return !g.needsChecksum }

// InvalidatePrepared must be called if the server may have dropped its prepared statements.
func (g *Guard) InvalidatePrepared() { g.isPrepared = [statementCount]bool{} }

// TakePreparedNames returns the names of the guard's prepared statements, for a caller that closes them.
func (g *Guard) TakePreparedNames() (names []string) {
	for id, isPrepared := range g.isPrepared {
		if isPrepared {
			names = append(names, statements[id].name)
		}
	}
	g.InvalidatePrepared()
	return names
}

// Options say what one run of the guard must take into account.
type Options struct {
	// HasDomains says that the database's catalog has a domain that is not built in.
	HasDomains bool
	// MayBeSerializable says that the session's transactions may be SERIALIZABLE by default. A standby would then refuse the guard, and a
	// DEFERRABLE session would make it wait for other transactions.
	MayBeSerializable bool
}

// AppendRun appends the messages for one run to out. They must reach the server outside a transaction block, or in a failed one.
func (g *Guard) AppendRun(out []byte, options Options) []byte {
	if options.MayBeSerializable {
		out = g.appendStatement(out, readCommittedStatement)
	}
	// The checksum travels along if it is likely to be needed, because it would otherwise cost a round trip.
	expectsFlush := g.clock.Now().Sub(g.flushedAt) >= g.flushInterval-flushLead
	switch {
	case !g.needsChecksum && !expectsFlush:
	case options.HasDomains:
		out = g.appendStatement(out, domainChecksumStatement)
	default:
		out = g.appendStatement(out, checksumStatement)
	}
	return wire.AppendSync(g.appendStatement(out, countsStatement))
}

func (g *Guard) appendStatement(out []byte, id statementID) []byte {
	if !g.isPrepared[id] {
		g.isPrepared[id] = true
		out = append(out, statements[id].prepare...)
	}
	return append(out, statements[id].run...)
}

// Answered implements conversation.AnswerHandler.
func (g *Guard) Answered(a *conversation.Answer) {
	switch a.Type {
	case wire.MsgDataRow:
		g.noteRow(a.Body())
	case wire.MsgCommandComplete:
		if string(a.Body()) == "SELECT 0\x00" { // track_counts has been switched off.
			g.works = false
		}
	case wire.MsgErrorResponse:
		g.noteError(string(a.ErrorFields().Code))
	case wire.MsgReadyForQuery:
		g.endRun()
	}
}

func (g *Guard) noteRow(body []byte) {
	var columns [countsColumns][]byte
	switch {
	case wire.ColumnsInto(columns[:], body):
		g.noteCounts(parseCounts(columns[:]))
	case wire.ColumnsInto(columns[:1], body):
		g.run.hasChecksum = true
		if !bytes.Equal(columns[0], g.checksum) {
			g.checksum = bytes.Clone(columns[0])
			g.changedAt = g.clock.Now()
		}
	}
}

func (g *Guard) noteCounts(found counts, hasChanged bool) {
	g.run.hasCounts = true
	expected := g.last
	if g.run.hasChecksum {
		expected.checksums++
	}
	g.last = found
	if found.checksums < expected.checksums {
		g.flushedAt = g.clock.Now()
	}
	if hasChanged {
		g.changedAt = g.clock.Now()
	}
	mayBeFlushed := found.checksums != expected.checksums || found.checksums == 0
	mayHaveRareLoad := g.needsChecksum || mayBeFlushed || found.rareLoads != expected.rareLoads
	if mayHaveRareLoad || found.commonLoads != expected.commonLoads {
		g.loadedChangeAt = g.changedAt
	}
	g.needsChecksum = mayHaveRareLoad && !g.run.hasChecksum
}

func (g *Guard) noteError(code string) {
	switch code {
	case pgerr.InFailedTransaction:
		g.run.followsFailedBlock = true
	case pgerr.InsufficientPrivilege:
		g.works = false
	}
}

func (g *Guard) endRun() {
	if !g.run.hasCounts {
		g.InvalidatePrepared()
	}
	// A run that has failed halfway, for example by a late cancel, may have used up the sign of a change.
	if !g.run.hasCounts && !g.run.followsFailedBlock {
		g.assumeNewCode()
	}
	g.run = runProgress{}
}

func (g *Guard) assumeNewCode() {
	g.changedAt = g.clock.Now()
	g.loadedChangeAt = g.changedAt
}
