package commitoutcome

import (
	"bytes"
	"fmt"
	"strconv"

	"fencepost/internal/wire"
)

// ReceiptQuery takes a receipt, and runs inside the client's transaction. It uses txid_current_if_assigned because PostgreSQL 12 has no
// other function for that.
//
// An error would fail the client's transaction, so the query returns no row if the present role may not call one of its functions.
// PostgreSQL checks that privilege when it sets up an expression, even in a branch of CASE that is not taken. But it sets up the rows of a
// VALUES list only when it reads them, provided that the list has several rows.
var ReceiptQuery = `SELECT * FROM (VALUES` +
	` (pg_catalog.txid_current_if_assigned(), pg_catalog.pg_current_wal_insert_lsn(), pg_catalog.pg_my_temp_schema(),` +
	` pg_catalog.current_setting('synchronous_commit')), (NULL, NULL, NULL, NULL)) AS receipt` +
	` WHERE ` + hasExecutePrivilegeSQL("txid_current_if_assigned") + ` AND ` + hasExecutePrivilegeSQL("pg_current_wal_insert_lsn") + ` AND ` + hasExecutePrivilegeSQL("pg_my_temp_schema") +
	` LIMIT 1`

func hasExecutePrivilegeSQL(function string) string {
	return `pg_catalog.has_function_privilege('pg_catalog.` + function + `'::pg_catalog.regproc, 'execute')`
}

// Receipt is a server's answer to ReceiptQuery. It identifies an open transaction, so that its outcome can be checked if the connection is
// lost.
type Receipt struct {
	// XID is the transaction's ID, or 0 if it had none yet.
	XID uint64
	// InsertLSN is where the server's WAL ended. The commit record will begin there or later.
	InsertLSN uint64
	// HasTemporarySchema says that the session has, or once had, temporary objects.
	HasTemporarySchema bool
	// SyncLevel is the session's synchronous_commit at the time of the receipt.
	SyncLevel SyncCommitLevel
	// FollowsRowChange says that the statement just before the receipt has reported changed rows.
	FollowsRowChange bool
}

// InsertLSNText returns InsertLSN in the text format of pg_lsn.
func (r Receipt) InsertLSNText() string {
	return fmt.Sprintf("%X/%X", r.InsertLSN>>32, uint32(r.InsertLSN))
}

// parseReceipt reads the body of the DataRow that answers ReceiptQuery. It does not allocate.
func parseReceipt(body []byte) (receipt Receipt, ok bool) {
	var columns [4][]byte
	if !wire.ColumnsInto(columns[:], body) {
		return Receipt{}, false
	}
	var idErr error
	if len(columns[0]) > 0 {
		receipt.XID, idErr = strconv.ParseUint(string(columns[0]), 10, 64)
	}
	highText, lowText, _ := bytes.Cut(columns[1], []byte("/"))
	high, highErr := strconv.ParseUint(string(highText), 16, 32)
	low, lowErr := strconv.ParseUint(string(lowText), 16, 32)
	receipt.InsertLSN = high<<32 | low
	receipt.HasTemporarySchema = string(columns[2]) != "0"
	receipt.SyncLevel = parseLevel(columns[3])
	return receipt, idErr == nil && highErr == nil && lowErr == nil
}

// reportsChangedRows reports whether the body of a CommandComplete shows an INSERT, UPDATE, DELETE or MERGE of at least one row.
func reportsChangedRows(tag []byte) bool {
	command, _, _ := bytes.Cut(tag, []byte(" "))
	switch string(command) {
	case "INSERT", "UPDATE", "DELETE", "MERGE":
		return !bytes.HasSuffix(tag, []byte(" 0\x00"))
	}
	return false
}
