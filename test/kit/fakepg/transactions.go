package fakepg

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/commitoutcome"
)

// Transactions keeps a server's transaction IDs and WAL, from which it answers the queries of package commitoutcome. It is called on the
// goroutines of the sessions. Commits go to Server.Committed.
type Transactions interface {
	// Write gives a session's transaction an ID if it has none. A logged write also makes a WAL record.
	Write(pid uint32, text string, isLogged bool)
	// End says that a transaction which has written is over for other sessions. A commit has waited for its standby by then.
	End(pid uint32)
	// Receipt returns the ID of a session's transaction, or 0, and the insert position in the WAL.
	Receipt(pid uint32) (xid, position uint64)
	// Status is what a session sees of a transaction ID.
	Status(pid uint32, xid uint64) commitoutcome.XactStatus
	// HasUnloggedTable reports whether the table u exists.
	HasUnloggedTable() bool
}

const (
	loggedTable   = "w"
	unloggedTable = "u"
	// inquiryPause is how long commitoutcome.RetrySleepQuery takes.
	inquiryPause = 50 * time.Millisecond
)

var (
	limitsQuery      = commitoutcome.KeepalivesAndUserTimeout.SetLocalQuery()
	limitsAndReceipt = limitsQuery + ";" + commitoutcome.ReceiptQuery
)

// inquiryPattern captures the transaction ID and the table of an inquiry.
var inquiryPattern = patternOf(commitoutcome.StatusQueryFormat)

// orphanPattern captures whether the process that is to end may be committing, and that process.
var orphanPattern = patternOf(commitoutcome.TerminateOrphanFormat)

func patternOf(format string) *regexp.Regexp {
	verbs := strings.NewReplacer("%d", `(\d+)`, "%s", `([^']*)`, "%t", `(true|false)`, "%f", `[0-9.]+`)
	return regexp.MustCompile(verbs.Replace(regexp.QuoteMeta(format)))
}

func parseResolverQuery(sql string) (s statement, ok bool) {
	switch sql {
	case commitoutcome.ReceiptQuery:
		return statement{kind: receipt}, true
	case limitsQuery:
		return statement{kind: nothing, text: "SELECT 0"}, true
	case commitoutcome.DisableIdleTxnTimeoutSQL:
		return statement{kind: nothing, text: "SET"}, true
	case limitsAndReceipt:
		return statement{kind: receipt}, true
	case commitoutcome.ReceiptSupportQuery:
		return statement{kind: serverRun}, true
	case commitoutcome.LevelOn.StandbyWaitQuery():
		return statement{kind: confirmation}, true
	}
	orphan := orphanPattern.FindStringSubmatch(sql)
	if orphan != nil {
		pid, err := strconv.ParseUint(orphan[2], 10, 32)
		return statement{kind: endOrphan, pid: uint32(pid), sparesBusy: orphan[1] == "true"}, err == nil
	}
	match := inquiryPattern.FindStringSubmatch(sql)
	if match == nil {
		return statement{}, false
	}
	xid, err := strconv.ParseUint(match[1], 10, 64)
	s = statement{kind: inquiry, xid: xid, name: match[2]}
	if strings.Contains(sql, commitoutcome.RetrySleepQuery) {
		s.wait = inquiryPause
	}
	return s, err == nil
}

func (e *Engine) write(table, text string) {
	e.hasWritten = true
	if e.transactions != nil {
		e.transactions.Write(e.session.pid, text, table != unloggedTable)
	}
}

func (e *Engine) endWrites() {
	if e.hasWritten && e.transactions != nil {
		e.transactions.End(e.session.pid)
	}
	e.hasWritten = false
}

// answerResolver runs one of the queries of package commitoutcome.
func (e *Engine) answerResolver(s *statement) *Error {
	if e.transactions == nil {
		return fail("0A000", "this server has no transaction IDs")
	}
	if s.wait > 0 {
		err := e.Sleep(s.wait)
		if err != nil {
			return err
		}
	}
	id, pid := e.Identity()
	var row [][]byte
	switch {
	case s.kind == serverRun:
		row = append(id.runColumns(), fmt.Append(nil, pid), boolText(true), []byte("20000"))
	case s.kind == inquiry:
		row = e.findings(s)
	case id.InRecovery:
		return fail("55000", "recovery is in progress")
	case s.kind == receipt:
		row = receiptRow(e.transactions.Receipt(pid))
	case s.kind == confirmation:
		e.write(loggedTable, "")
		row = [][]byte{[]byte("1")}
	}
	e.Send(&pgproto3.DataRow{Values: row})
	return e.complete("SELECT 1")
}

// endOrphan terminates another session. It refuses for one process in four, as a server does on which that function is revoked.
func (e *Engine) endOrphan(s *statement) *Error {
	if s.pid%4 == 0 {
		return fail("42501", "permission denied for function pg_terminate_backend")
	}
	orphan := e.session.server.find(s.pid)
	if orphan != nil {
		orphan.signal(func() {
			if !s.sparesBusy || !orphan.busy {
				orphan.killed = true
			}
		})
	}
	return e.complete("SELECT 0")
}

func receiptRow(xid, position uint64) [][]byte {
	row := [][]byte{nil, lsnText(position), []byte("0"), []byte("on")}
	if xid != 0 {
		row[0] = fmt.Append(nil, xid)
	}
	return row
}

// findings answers an inquiry in a database without foreign tables, functions, extensions or rules.
func (e *Engine) findings(s *statement) [][]byte {
	id, pid := e.Identity()
	status := e.transactions.Status(pid, s.xid)
	return append(id.runColumns(), []byte(status), boolText(id.Synchronous), boolText(s.name == loggedTable),
		boolText(e.transactions.HasUnloggedTable()), boolText(false), boolText(false), boolText(false), boolText(false), []byte("off"),
		fmt.Append(nil, time.Since(id.UpSince).Microseconds()))
}

// runColumns are those of an commitoutcome.PrimaryRun.
func (id Identity) runColumns() [][]byte {
	started := fmt.Append(nil, id.Started)
	if id.InRecovery {
		return [][]byte{nil, started, lsnText(id.LSN)}
	}
	return [][]byte{fmt.Appendf(nil, "%08X", id.Timeline), started, lsnText(id.RecoveryEnd)}
}

func boolText(b bool) []byte {
	if b {
		return []byte("t")
	}
	return []byte("f")
}
