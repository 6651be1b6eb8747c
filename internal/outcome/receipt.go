package outcome

import (
	"bytes"
	"fmt"
	"strconv"

	"fencepost/internal/wire"
)

// ReceiptQuery runs inside the client's transaction. It uses the txid function because PostgreSQL 12 has no other.
//
// An error would fail that transaction, so the query returns no row if the present role may not call one of its functions. PostgreSQL
// checks that privilege when it sets up an expression, even in a branch of CASE that is not taken. But it sets up the rows of a VALUES
// list only when it reads them, provided that there are several.
var ReceiptQuery = `SELECT * FROM (VALUES` +
	` (pg_catalog.txid_current_if_assigned(), pg_catalog.pg_current_wal_insert_lsn(), pg_catalog.pg_my_temp_schema(),` +
	` pg_catalog.current_setting('synchronous_commit')), (NULL, NULL, NULL, NULL)) AS receipt` +
	` WHERE ` + mayCall("txid_current_if_assigned") + ` AND ` + mayCall("pg_current_wal_insert_lsn") + ` AND ` + mayCall("pg_my_temp_schema") +
	` LIMIT 1`

func mayCall(function string) string {
	return `pg_catalog.has_function_privilege('pg_catalog.` + function + `'::pg_catalog.regproc, 'execute')`
}

// Receipt is what a server has said about an open transaction.
type Receipt struct {
	// ID is 0 if the transaction had none yet.
	ID uint64
	// Position is where the server's WAL ended. The commit record will begin there or later.
	Position uint64
	// HasTemporarySchema says that the session has, or once had, temporary objects.
	HasTemporarySchema bool
	// Level is that of the session at this moment.
	Level Level
	// FollowsChange says that the statement just before the receipt has reported changed rows.
	FollowsChange bool
}

// PositionText is the Position as PostgreSQL writes it.
func (r Receipt) PositionText() string {
	return fmt.Sprintf("%X/%X", r.Position>>32, uint32(r.Position))
}

// parseReceipt reads the body of the DataRow that answers ReceiptQuery. It does not allocate.
func parseReceipt(body []byte) (receipt Receipt, ok bool) {
	var columns [4][]byte
	if !wire.ColumnsInto(columns[:], body) {
		return Receipt{}, false
	}
	var idErr error
	if len(columns[0]) > 0 {
		receipt.ID, idErr = strconv.ParseUint(string(columns[0]), 10, 64)
	}
	highText, lowText, _ := bytes.Cut(columns[1], []byte("/"))
	high, highErr := strconv.ParseUint(string(highText), 16, 32)
	low, lowErr := strconv.ParseUint(string(lowText), 16, 32)
	receipt.Position = high<<32 | low
	receipt.HasTemporarySchema = string(columns[2]) != "0"
	receipt.Level = parseLevel(columns[3])
	return receipt, idErr == nil && highErr == nil && lowErr == nil
}

// reportsChangedRows reads the body of a CommandComplete.
func reportsChangedRows(tag []byte) bool {
	command, _, _ := bytes.Cut(tag, []byte(" "))
	switch string(command) {
	case "INSERT", "UPDATE", "DELETE", "MERGE":
		return !bytes.HasSuffix(tag, []byte(" 0\x00"))
	}
	return false
}
