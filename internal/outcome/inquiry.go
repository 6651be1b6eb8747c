package outcome

import (
	"fmt"
	"strconv"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// Case is a transaction that has lost its server connection.
type Case struct {
	Transaction
	Server Server
	// CommitWasSent says that the server may have got a message that commits it.
	CommitWasSent bool
	// MayUseTemporaryTables says that a table which it has named may have been a temporary one.
	MayUseTemporaryTables bool
}

// Status is what a server says about a transaction ID.
type Status string

// The values of a Status. It is empty for an ID that is too old.
const (
	StatusCommitted Status = "committed"
	StatusAborted   Status = "aborted"
	// StatusOpen is that of an ID which has not ended for other sessions, or which the server has not given out yet.
	StatusOpen Status = "in progress"
)

// Findings are the present primary's answer to an inquiry.
type Findings struct {
	Server Server
	// Started is when its postmaster started, by the clock of this process. It is zero if the server did not say.
	Started time.Time
	Status  Status
	// NamesStandbys says that synchronous_standby_names is set.
	NamesStandbys bool
	// TableIsLogged says that every table with the name of ChangedTable writes WAL for each row that it changes.
	TableIsLogged bool
	// HasUnloggedTables is checked only if the verdict may depend on it.
	HasUnloggedTables bool
	// HasForeignTables and HasExternalCode say that some statements in this database may act outside their transaction.
	HasForeignTables, HasExternalCode bool
	// HasUnknownExtension says that every statement may.
	HasUnknownExtension bool
	// HasRules says that a rule may add statements, such as NOTIFY, to a write.
	HasRules bool
	// LevelOfCode is the highest level that a function of the database may set. It is checked only if the verdict may depend on it.
	LevelOfCode Level
}

// InquiryFormat is the SQL of an inquiry. Its arguments are the transaction ID, the name of ChangedTable, and whether to search
// the database's code. That search is expensive, so a transaction that a catalog has judged gets a check of the catalog instead.
// txid_status() fails for an ID that is not given out yet, and in older versions it shows a commit that still waits for its
// standby, so the snapshot is consulted first. Users' objects have OIDs from 16384 on, and access method 2 is the heap.
var InquiryFormat = `WITH RECURSIVE given AS (SELECT %d::bigint AS id, '%s'::name AS changed),
family AS (SELECT oid FROM pg_class, given WHERE relname = changed UNION SELECT inhrelid FROM pg_inherits, family WHERE inhparent = family.oid),
facts AS MATERIALIZED (SELECT
  CASE WHEN txid_visible_in_snapshot(id, txid_current_snapshot()) THEN txid_status(id) ELSE 'in progress' END AS status,
  coalesce((SELECT bool_and(relpersistence = 'p' AND NOT relhasrules AND (relkind = 'p' OR relkind = 'r' AND relam = 2))
    FROM pg_class WHERE oid = ANY (ARRAY(SELECT oid FROM family))), false) AS logged FROM given)
SELECT ` + serverColumns + `, status, current_setting('synchronous_standby_names') <> '', logged,
  CASE WHEN status = 'committed' AND NOT logged
    THEN EXISTS (SELECT FROM pg_class WHERE relkind = 'r' AND (relpersistence = 'u' OR relam <> 2)) END,
  EXISTS (SELECT FROM pg_foreign_table),
  CASE WHEN %t THEN ` + catalog.ExternalCodeTest + ` ELSE true END,
  ` + catalog.UnknownExtensionTest + `,
  EXISTS (SELECT FROM pg_rewrite WHERE oid >= 16384 AND ev_type <> '1'),
  (SELECT coalesce(max(CASE WHEN prosrc ~* 'remote_apply' THEN 'remote_apply' ELSE 'on' END), 'off') FROM pg_proc
    WHERE status = 'committed' AND current_setting('synchronous_standby_names') <> ''
      AND oid >= 16384 AND prosrc ~* '` + raisesLevel + `'),
  (extract(epoch FROM CURRENT_TIMESTAMP - pg_postmaster_start_time()) * 1000000)::bigint
FROM facts`

// raisesLevel is a pattern for the source of a function that may raise synchronous_commit. The setting's name may also be computed,
// for set_config() or for EXECUTE.
const raisesLevel = `synchronous_commit(?![^a-z]*(to[^a-z]+)?(off|local))` +
	`|set_config(?![[:space:](]*''[a-z0-9_.]*''[[:space:]]*,)|[[:<:]]execute[[:>:]]`

const inquiryColumnCount = serverColumnCount + 10

// PauseQuery goes in front of an inquiry that is repeated. It returns no row.
const PauseQuery = `SELECT WHERE pg_sleep(0.05) IS NULL`

// Inquiry returns the Query whose answers ReadFindings takes.
func (c *Case) Inquiry(afterPause bool) []byte {
	sql := ownsql.Prologue + ownsql.CatalogOnly + ";"
	if afterPause {
		sql += PauseQuery + ";"
	}
	sql += fmt.Sprintf(InquiryFormat, c.Receipt.ID, c.ChangedTable, c.Risks&MayActOutside != 0)
	return wire.AppendQuery(nil, sql)
}

// MayHaveOrphan reports whether the lost connection's process may still hold the transaction and its locks.
func (c *Case) MayHaveOrphan(f Findings) bool {
	return f.Server == c.Server && (!c.CommitWasSent || f.Status == StatusOpen)
}

// ReadFindings takes the answers to an Inquiry. If they have no findings, the problem says why.
func ReadFindings(answers []byte, now time.Time) (findings Findings, problem string) {
	problem = "the server that was queried is not a primary"
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgErrorResponse {
			return Findings{}, "the query about the transaction failed with SQLSTATE " + wire.ParseError(m.Body).Code
		}
		if m.Type != wire.MsgDataRow {
			continue
		}
		row, isWhole := wire.Columns(m.Body, inquiryColumnCount)
		if !isWhole {
			continue
		}
		server, isPrimary := parseServer(row)
		if isPrimary {
			findings = findingsOf(server, row[serverColumnCount:], now)
			problem = ""
		}
	}
	return findings, problem
}

func findingsOf(server Server, row [][]byte, now time.Time) Findings {
	return Findings{
		Server:              server,
		Status:              Status(row[0]),
		NamesStandbys:       string(row[1]) == "t",
		TableIsLogged:       string(row[2]) == "t",
		HasUnloggedTables:   string(row[3]) == "t",
		HasForeignTables:    string(row[4]) == "t",
		HasExternalCode:     string(row[5]) == "t",
		HasUnknownExtension: string(row[6]) == "t",
		HasRules:            string(row[7]) == "t",
		LevelOfCode:         parseLevel(row[8]),
		Started:             startOf(row[9], now),
	}
}

func startOf(uptimeMicros []byte, now time.Time) time.Time {
	uptime, err := strconv.ParseInt(string(uptimeMicros), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return now.Add(-time.Duration(uptime) * time.Microsecond)
}
