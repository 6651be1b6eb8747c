package commitoutcome

import (
	"fmt"
	"strconv"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// InDoubtTransaction is a transaction that has lost its server connection.
type InDoubtTransaction struct {
	OpenTxnFacts
	LostRun PrimaryRun
	// CommitWasSent says that the server may have received a message that commits the transaction.
	CommitWasSent bool
	// MayUseTemporaryTables says that a table which the transaction has named may have been temporary.
	MayUseTemporaryTables bool
}

// XactStatus is what a server says about a transaction ID.
type XactStatus string

// The values of an XactStatus. The status is empty for an ID that is too old.
const (
	StatusCommitted XactStatus = "committed"
	StatusAborted   XactStatus = "aborted"
	// StatusInProgress is for a transaction that other sessions do not see as ended, and for an ID that the server has not assigned yet.
	StatusInProgress XactStatus = "in progress"
)

// StatusReport is the present primary's answer to InDoubtTransaction.StatusQuery.
type StatusReport struct {
	Run PrimaryRun
	// PostmasterStart is when the primary's postmaster started, by the clock of this process. It is zero if the server did not report it.
	PostmasterStart time.Time
	Status          XactStatus
	// HasSyncStandbys says that synchronous_standby_names is set.
	HasSyncStandbys bool
	// TableIsLogged says that every table with the name in OpenTxnFacts.ChangedTable writes WAL for each row that is changed.
	TableIsLogged bool
	// HasUnloggedTables says that a table of the database is unlogged, or has another access method than the heap. It is checked only if
	// Status is StatusCommitted and TableIsLogged is false.
	HasUnloggedTables bool
	// HasForeignTables and HasExternalCode say that some statements in this database may act outside their transaction. HasExternalCode is
	// also true if the query has not searched the code (see StatusQueryFormat).
	HasForeignTables, HasExternalCode bool
	// HasUnknownExtension says that the database has an extension that Fencepost does not know, so that any statement may act outside its
	// transaction.
	HasUnknownExtension bool
	// HasRules says that a rule may add statements, such as NOTIFY, to a write.
	HasRules bool
	// MaxFunctionSyncLevel is the highest synchronous_commit that a function of the database may set. It is checked only if the verdict may
	// depend on it.
	MaxFunctionSyncLevel SyncCommitLevel
}

// StatusQueryFormat is the format string of InDoubtTransaction.StatusQuery. Its arguments are the transaction ID, the name in
// OpenTxnFacts.ChangedTable, and whether to search the database's code for external effects. That search is expensive. So if a catalog has
// ruled out such effects for the transaction, the catalog is checked for changes instead.
//
// txid_status() fails for an ID that is not assigned yet, and in older versions it shows a commit that still waits for its standby. The
// query therefore consults the snapshot first. Users' objects have OIDs from 16384 on, and access method 2 is the heap.
var StatusQueryFormat = `WITH RECURSIVE given AS (SELECT %d::bigint AS id, '%s'::name AS changed),
family AS (SELECT oid FROM pg_class, given WHERE relname = changed UNION SELECT inhrelid FROM pg_inherits, family WHERE inhparent = family.oid),
facts AS MATERIALIZED (SELECT
  CASE WHEN txid_visible_in_snapshot(id, txid_current_snapshot()) THEN txid_status(id) ELSE 'in progress' END AS status,
  coalesce((SELECT bool_and(relpersistence = 'p' AND NOT relhasrules AND (relkind = 'p' OR relkind = 'r' AND relam = 2))
    FROM pg_class WHERE oid = ANY (ARRAY(SELECT oid FROM family))), false) AS logged FROM given)
SELECT ` + primaryRunColumns + `, status, current_setting('synchronous_standby_names') <> '', logged,
  CASE WHEN status = 'committed' AND NOT logged
    THEN EXISTS (SELECT FROM pg_class WHERE relkind = 'r' AND (relpersistence = 'u' OR relam <> 2)) END,
  EXISTS (SELECT FROM pg_foreign_table),
  CASE WHEN %t THEN ` + catalog.HasExternalCodeSQL + ` ELSE true END,
  ` + catalog.HasUnknownExtensionSQL + `,
  EXISTS (SELECT FROM pg_rewrite WHERE oid >= 16384 AND ev_type <> '1'),
  (SELECT coalesce(max(CASE WHEN prosrc ~* 'remote_apply' THEN 'remote_apply' ELSE 'on' END), 'off') FROM pg_proc
    WHERE status = 'committed' AND current_setting('synchronous_standby_names') <> ''
      AND oid >= 16384 AND prosrc ~* '` + raisesSyncCommitPattern + `'),
  (extract(epoch FROM CURRENT_TIMESTAMP - pg_postmaster_start_time()) * 1000000)::bigint
FROM facts`

// raisesSyncCommitPattern is a regular expression that matches the source of a function that may raise synchronous_commit. It also matches
// EXECUTE and a set_config() without a constant name, because the setting's name may be computed.
const raisesSyncCommitPattern = `synchronous_commit(?![^a-z]*(to[^a-z]+)?(off|local))` +
	`|set_config(?![[:space:](]*''[a-z0-9_.]*''[[:space:]]*,)|[[:<:]]execute[[:>:]]`

const statusColumnCount = primaryRunColumnCount + 10

// RetrySleepQuery goes in front of a repeated status query, to delay it. It returns no row.
const RetrySleepQuery = `SELECT WHERE pg_sleep(0.05) IS NULL`

// StatusQuery returns the Query message that asks the present primary about the transaction. ParseStatusReport parses its answers.
// afterPause makes the server sleep briefly first.
func (c *InDoubtTransaction) StatusQuery(afterPause bool) []byte {
	sql := ownsql.Prologue + ownsql.SetSafeSearchPath + ";"
	if afterPause {
		sql += RetrySleepQuery + ";"
	}
	sql += fmt.Sprintf(StatusQueryFormat, c.Receipt.XID, c.ChangedTable, c.Risks&MayReachExternalCode != 0)
	return wire.AppendQuery(nil, sql)
}

// MayHaveOrphanProcess reports whether the lost connection's process may still hold the transaction and its locks.
func (c *InDoubtTransaction) MayHaveOrphanProcess(f StatusReport) bool {
	return f.Run == c.LostRun && (!c.CommitWasSent || f.Status == StatusInProgress)
}

// ParseStatusReport parses the server's answers to InDoubtTransaction.StatusQuery. If they contain no report, problem says why.
func ParseStatusReport(answers []byte, now time.Time) (findings StatusReport, problem string) {
	problem = "the server that was queried is not a primary"
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgErrorResponse {
			return StatusReport{}, "the query about the transaction failed with SQLSTATE " + wire.ParseError(m.Body).Code
		}
		if m.Type != wire.MsgDataRow {
			continue
		}
		row, isWhole := wire.Columns(m.Body, statusColumnCount)
		if !isWhole {
			continue
		}
		server, isPrimary := parsePrimaryRun(row)
		if isPrimary {
			findings = statusReportFromRow(server, row[primaryRunColumnCount:], now)
			problem = ""
		}
	}
	return findings, problem
}

func statusReportFromRow(server PrimaryRun, row [][]byte, now time.Time) StatusReport {
	return StatusReport{
		Run:                  server,
		Status:               XactStatus(row[0]),
		HasSyncStandbys:      string(row[1]) == "t",
		TableIsLogged:        string(row[2]) == "t",
		HasUnloggedTables:    string(row[3]) == "t",
		HasForeignTables:     string(row[4]) == "t",
		HasExternalCode:      string(row[5]) == "t",
		HasUnknownExtension:  string(row[6]) == "t",
		HasRules:             string(row[7]) == "t",
		MaxFunctionSyncLevel: parseLevel(row[8]),
		PostmasterStart:      startTimeFromUptime(row[9], now),
	}
}

func startTimeFromUptime(uptimeMicros []byte, now time.Time) time.Time {
	uptime, err := strconv.ParseInt(string(uptimeMicros), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return now.Add(-time.Duration(uptime) * time.Microsecond)
}
