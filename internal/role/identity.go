package role

import (
	"errors"
	"fmt"
	"strconv"
	"time"
)

// IdentityQuery asks a server who it is and what it can do. Each identity query is one statement for the simple query protocol,
// gives exactly one row that ParseIdentity reads, and writes nothing. Probes and fences use the same text.
//
// What they rest on was tried on PostgreSQL 12 to 18: every function here may be called by a role without any privilege,
// unless it was revoked (see FallbackQuery). They read no view. A role that is not a member of pg_read_all_stats
// (or pg_monitor) sees only that a receiver exists, so the received timeline is unknown to it. pg_walfile_name and
// pg_current_wal_insert_lsn fail with 55000 in recovery, on all these versions: whether the server is in recovery is
// therefore asked once, in front of everything else (a server may be promoted while the query runs), and CASE keeps the
// two branches apart.
//
// Operators name their schema, as functions do. A role or a replication client chooses the search_path of its connections, and an
// operator of its own could call the primary read-only.
//
// The timeline of a server out of recovery is that of the file it writes to. The control file is not asked: after a
// promotion it shows the old timeline until the first checkpoint has ended.
const IdentityQuery = identityHead + systemIDColumn + identityWAL + identityTail

const (
	// default_transaction_read_only, and where its value comes from if it is on. The source is read only then: that lists
	// some 350 settings to find one.
	readOnlyColumns = ` pg_catalog.current_setting('default_transaction_read_only'),` +
		` CASE WHEN pg_catalog.current_setting('default_transaction_read_only') OPERATOR(pg_catalog.=) 'on'` +
		` THEN ` + readOnlySource + ` END,`
	readOnlySource = `(SELECT s.source FROM pg_catalog.pg_show_all_settings() AS s WHERE s.name OPERATOR(pg_catalog.=) 'default_transaction_read_only')`

	receiverPID      = `(pg_catalog.pg_stat_get_wal_receiver()).pid`
	receivedTimeline = `(pg_catalog.pg_stat_get_wal_receiver()).received_tli`
	senderCount      = `(SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_get_wal_senders())`
	senderCountIfAny = `(SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_get_wal_senders() HAVING pg_catalog.count(*) OPERATOR(pg_catalog.>) 0)`

	endedCount = `pg_catalog.txid_snapshot_xmax(pg_catalog.txid_current_snapshot())` +
		` OPERATOR(pg_catalog.-) (SELECT pg_catalog.count(*) FROM pg_catalog.txid_snapshot_xip(pg_catalog.txid_current_snapshot()))`

	replayAge = `(extract(epoch FROM pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) pg_catalog.pg_last_xact_replay_timestamp())` +
		` OPERATOR(pg_catalog.*) 1000000)::bigint`

	systemIDColumn = `(SELECT c.system_identifier FROM pg_catalog.pg_control_system() AS c)`

	startColumn = ` (extract(epoch FROM pg_catalog.pg_postmaster_start_time()) OPERATOR(pg_catalog.*) 1000000)::bigint`

	identityHead = `WITH self AS MATERIALIZED (SELECT pg_catalog.pg_is_in_recovery() AS in_recovery)` +
		` SELECT 'postgres', self.in_recovery,` + readOnlyColumns + ` `

	// The timeline that a server in recovery receives, which not everybody may see, or that of its control file, whichever is higher: the
	// latter is at least the highest one on which the server was out of recovery since its data came from another server.
	identityWAL = `,` +
		` CASE WHEN NOT self.in_recovery THEN pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()) END,` +
		` CASE WHEN self.in_recovery THEN greatest(` + receivedTimeline + `, ` + controlTimeline + `)`

	controlTimeline = `greatest((pg_catalog.pg_control_checkpoint()).timeline_id, (pg_catalog.pg_control_recovery()).min_recovery_end_timeline)`

	// What standbys and a successor are measured against. Of the transactions below a snapshot's xmax all have ended but those that it lists.
	// In recovery these two columns have the process of the WAL receiver and the number of WAL senders instead, which need no privilege.
	primaryColumns = `, CASE WHEN NOT self.in_recovery THEN pg_catalog.pg_current_wal_flush_lsn()::pg_catalog.text` +
		` ELSE ` + receiverPID + `::pg_catalog.text END,` +
		` CASE WHEN NOT self.in_recovery THEN ` + endedCount + ` ELSE ` + senderCountIfAny + ` END,` +
		` CASE WHEN pg_catalog.current_setting('synchronous_standby_names') OPERATOR(pg_catalog.=) '' THEN 'f'` +
		` WHEN pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) ANY ('{off,local}') THEN 'on request' ELSE 't' END`

	// Out of recovery, the column of the received timeline has the number of WAL senders instead.
	identityTail = ` ELSE ` + senderCount + ` END,` +
		` CASE WHEN self.in_recovery THEN wal.received ELSE pg_catalog.pg_current_wal_insert_lsn() END,` +
		` CASE WHEN NOT self.in_recovery THEN 0` +
		` WHEN wal.received OPERATOR(pg_catalog.>) wal.replayed THEN ` + replayAge +
		` WHEN ` + receiverPID + ` IS NOT NULL THEN 0 END,` +
		` wal.replayed,` +
		` pg_catalog.pg_backend_pid(),` + startColumn + primaryColumns +
		` FROM self, (SELECT greatest(pg_catalog.pg_last_wal_receive_lsn(), pg_catalog.pg_last_wal_replay_lsn()) AS received,` +
		` pg_catalog.pg_last_wal_replay_lsn() AS replayed) AS wal`
)

// columns of the identity queries.
const (
	colKind = iota
	colInRecovery
	colReadOnly
	colReadOnlySource
	colSystemID
	colWALFile
	colReceivedTimeline
	colLSN
	colLag
	colReplayed
	colBackendPID
	colStarted
	colFlushed
	colEnded
	colSynchronous
	columns

	colInstance, colInstances = colWALFile, colReceivedTimeline // on Aurora
	colSenders                = colEnded                        // in recovery
	colReceiver               = colFlushed                      // likewise
	colPrimarySenders         = colReceivedTimeline             // out of recovery
)

// Identity is what a server said of itself in answer to an identity query.
type Identity struct {
	InRecovery bool
	// ReadOnly: new transactions cannot write by the server's own settings, that is, default_transaction_read_only is on
	// and comes from the configuration file (ALTER SYSTEM included) or the command line. A value set for a role or a
	// database is the client's own wish and does not count; it also hides the server's own value, so a monitor's role
	// should have none.
	ReadOnly bool
	// ReadOnlySource is pg_settings.source of default_transaction_read_only if it is on for this session, else "".
	ReadOnlySource string
	SystemID       uint64 // 0: not known
	// Timeline is the one written to, or in recovery the one received, if the role may see it; 0: not known.
	Timeline uint32
	// LSN is where the next record goes; in recovery the furthest position received or replayed. 0: not known.
	LSN uint64
	// Replayed is the position up to which the server has replayed. Out of recovery it is where a promotion or a crash recovery
	// ended; 0: there was none since it started, or not known.
	Replayed uint64
	Writing
	// Senders is how many standbys and backup tools replicate from a server in recovery. It is 0 out of recovery.
	Senders int
	// Receiver is the process of the WAL receiver, or 0 if none is connected.
	Receiver uint32
	// Lag is how old what was replayed last is, while there is something to replay; 0 when all that was received is
	// replayed and a receiver runs. By the two servers' clocks; below zero is taken for zero.
	Lag      time.Duration
	LagKnown bool
	// NoTimelines: Aurora. Timeline and LSN are 0.
	NoTimelines bool
	Roster      AuroraInstances
	Outcomes    RecentCommitStatuses // only from ProbeQuery
	BackendPID  uint32               // of the session that was asked
	// Started is when the server's postmaster started, by its own clock: equal for two addresses of one server. Zero: not known.
	Started time.Time
}

// Writing is what a server out of recovery says of its WAL besides the insert position; zero in recovery.
type Writing struct {
	// Flushed is how far standbys can have received it; 0: not known.
	Flushed uint64
	// Ended grows whenever a transaction that has written commits or rolls back; 0: not known.
	Ended uint64
	// Synchronous: commits wait for a standby, in sessions with the settings of the one that was asked.
	Synchronous bool
	// SynchronousOnRequest: synchronous_standby_names is set, but commits wait only in sessions that raise their synchronous_commit.
	SynchronousOnRequest bool
	// NoSenders is set if the server has said that no standby or backup tool replicates from it.
	NoSenders bool
	// PrimarySenders is how many WAL senders it has, or 0 if that is not known.
	PrimarySenders int
	// Quorum is nil unless Synchronous is set and the query was ProbeQuery.
	Quorum *SyncQuorum
}

// Proof is what a server said of itself on a connection in answer to an identity query. It holds for the life of the
// connection, as far as it says that the server is out of recovery: recovery begins only when a server starts.
type Proof struct {
	Identity
	Asked, Answered time.Time
	Dialled         time.Time // see Observation
	Query           string    // the identity query that was answered
}

// Observation makes one of the proof, for a host.
func (p *Proof) Observation(h Host, source Source) Observation {
	o := p.Identity.Observation(h, source, p.Asked, p.Answered)
	o.Dialled = p.Dialled
	o.IsPartial = len(OmittedFunctions(p.Query)) > 0
	if DeniedFunctionForElection(p.Query) != "" || p.ReadOnlySource == omittedColumnValue {
		// Without an identifier, an answer can speak against a host but never for it.
		o.SystemID = 0
		o.Flushed = 0
	}
	return o
}

// ParseIdentity reads the row of an identity query, in text format, nil for NULL. A row that lacks what every server can
// say, or that contradicts itself, is an error: nothing is ever filled in.
func ParseIdentity(row [][]byte) (Identity, error) {
	if len(row) != columns {
		return Identity{}, fmt.Errorf("identity: %d columns instead of %d", len(row), columns)
	}
	p := identityParser{row: row}
	id := Identity{
		NoTimelines: p.word(colKind, "postgres", "aurora"),
		InRecovery:  p.word(colInRecovery, "f", "t"),
		BackendPID:  uint32(p.number(colBackendPID, 10, 32, true)),
	}
	if p.text(colStarted, true) != omittedColumnValue {
		id.Started = time.UnixMicro(int64(p.number(colStarted, 10, 63, true)))
	}
	if p.word(colReadOnly, "off", "on") {
		id.ReadOnlySource = p.text(colReadOnlySource, true)
		id.ReadOnly = id.ReadOnlySource == "configuration file" || id.ReadOnlySource == "command line"
	}
	id.SystemID = p.systemID()
	if id.NoTimelines {
		id.Roster = AuroraInstances{p.text(colInstance, false), p.text(colInstances, false)}
	} else {
		p.wal(&id)
	}
	if p.text(colLag, false) != "" {
		id.LagKnown = true
		id.Lag = p.lag()
	}
	if p.err != nil {
		return Identity{}, p.err
	}
	return id, nil
}

// wal reads what is about the write-ahead log.
func (p *identityParser) wal(id *Identity) {
	id.LSN = p.lsn(colLSN, !id.InRecovery)
	id.Replayed = p.lsn(colReplayed, false)
	if id.InRecovery {
		id.Timeline = uint32(p.number(colReceivedTimeline, 10, 32, false))
		id.Senders = int(p.number(colSenders, 10, 31, false))
		id.Receiver = uint32(p.number(colReceiver, 10, 32, false))
		return
	}
	id.Flushed = p.lsn(colFlushed, false)
	id.NoSenders = p.text(colPrimarySenders, false) == "0"
	if !id.NoSenders {
		id.PrimarySenders = int(p.number(colPrimarySenders, 10, 31, false))
	}
	id.Ended = p.number(colEnded, 10, 64, false)
	id.SynchronousOnRequest = p.text(colSynchronous, true) == "on request"
	id.Synchronous = !id.SynchronousOnRequest && p.word(colSynchronous, "f", "t")
	file := p.text(colWALFile, true)
	if len(file) != 24 && p.err == nil {
		p.fail(colWALFile, errors.New("not the name of a WAL file"))
		return
	}
	timeline, err := strconv.ParseUint(file[:min(8, len(file))], 16, 32)
	if err == nil && timeline == 0 {
		err = errors.New("timeline 0")
	}
	if err != nil {
		p.fail(colWALFile, err)
	}
	id.Timeline = uint32(timeline)
}

// identityParser keeps the first error.
type identityParser struct {
	row [][]byte
	err error
}

func (p *identityParser) fail(col int, err error) {
	if p.err == nil {
		p.err = fmt.Errorf("identity: column %d is %q: %w", col, clip(p.row[col]), err)
	}
}

// clip bounds what an error says of a value that a server made up.
func clip(b []byte) []byte { return b[:min(len(b), 64)] }

func (p *identityParser) text(col int, required bool) string {
	if required && len(p.row[col]) == 0 {
		p.fail(col, errors.New("missing"))
	}
	return string(p.row[col])
}

// word reads a value that is one of two.
func (p *identityParser) word(col int, no, yes string) bool {
	switch s := p.text(col, true); s {
	case yes:
		return true
	case no:
		return false
	}
	p.fail(col, errors.New("unknown value"))
	return false
}

func (p *identityParser) number(col, base, bits int, required bool) uint64 {
	s := p.text(col, required)
	if s == "" {
		return 0
	}
	n, err := strconv.ParseUint(s, base, bits)
	if err == nil && n == 0 {
		err = errors.New("zero")
	}
	if err != nil {
		p.fail(col, err)
	}
	return n
}

// systemID is shown as a signed number: those made from 2038 on are negative.
func (p *identityParser) systemID() uint64 {
	s := p.text(colSystemID, false)
	if s == "" {
		return 0
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err == nil && n == 0 {
		err = errors.New("zero")
	}
	if err != nil {
		p.fail(colSystemID, err)
	}
	return uint64(n)
}

func (p *identityParser) lag() time.Duration {
	const limit = int64(1) << 52 // microseconds; far below what overflows a Duration
	n, err := strconv.ParseInt(string(p.row[colLag]), 10, 64)
	if err != nil {
		p.fail(colLag, err)
	}
	return time.Duration(max(0, min(n, limit))) * time.Microsecond
}

func (p *identityParser) lsn(col int, required bool) uint64 {
	s := p.text(col, required)
	if s == "" {
		return 0
	}
	n, err := ParseLSN(s)
	if err != nil {
		p.fail(col, err)
	}
	return n
}

// ParseLSN reads a position in the write-ahead log as PostgreSQL writes it: two hexadecimal numbers with a slash between.
func ParseLSN(s string) (uint64, error) {
	i := 0
	for i < len(s) && s[i] != '/' {
		i++
	}
	if i == len(s) {
		return 0, fmt.Errorf("LSN %q has no slash", clip([]byte(s)))
	}
	high, err := strconv.ParseUint(s[:i], 16, 32)
	if err != nil {
		return 0, err
	}
	low, err := strconv.ParseUint(s[i+1:], 16, 32)
	return high<<32 | low, err
}
