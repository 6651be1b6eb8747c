package commitoutcome

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"fencepost/internal/sqltext"
)

// OpenTxnFacts is what is known of a client's open transaction.
type OpenTxnFacts struct {
	Risks ReceiptRisks
	// Receipt is the transaction's last receipt, if there is any. ReceiptRequestedAt is when that receipt was requested.
	Receipt            Receipt
	ReceiptRequestedAt time.Time
	// ReceiptCoversAllWrites says that nothing that could write has run after the receipt.
	ReceiptCoversAllWrites bool
	// ChangedTable is a table in which the transaction had changed rows before the receipt, if one is known.
	ChangedTable sqltext.TableName

	// hasNewWrite is set if a statement that may write has run after the receipt, or without one.
	hasNewWrite bool
}

// hasChangedTable reports whether a table is known in which the transaction had changed rows before its receipt. A later receipt then adds
// no proof, provided that the table is logged.
func (t *OpenTxnFacts) hasChangedTable() bool { return !t.ChangedTable.IsEmpty() }

func (t *OpenTxnFacts) needsReceipt() bool {
	return t.hasNewWrite && (!t.hasChangedTable() || t.mayHaveNewLevel())
}

func (t *OpenTxnFacts) mayHaveNewLevel() bool { return t.Risks&MaySetSyncCommit != 0 }

// needsReceiptBeforeCommit reports whether a new receipt (the transaction's ID and WAL position) must be taken just before the COMMIT. It
// differs from needsReceipt if the transaction may have written at all: a statement after the last receipt then counts as a possible write,
// even if it only seemed to read.
func (t *OpenTxnFacts) needsReceiptBeforeCommit() bool {
	mayLackWrite := !t.ReceiptCoversAllWrites && !t.hasChangedTable()
	return t.Risks&MayWrite != 0 && (mayLackWrite || t.mayHaveNewLevel())
}

// readLog keeps the statement texts of a transaction that seems to only read. Such a transaction has no receipt. If the answer to its
// COMMIT is lost, the next server can prove from the texts that there was nothing to commit.
type readLog struct {
	// texts has the texts one after the other, each preceded by its length in four bytes.
	texts        []byte
	isIncomplete bool
}

func (l *readLog) add(text []byte) {
	l.isIncomplete = l.isIncomplete || len(text) == 0 || len(l.texts)+len(text) > maxReadLog
	if !l.isIncomplete {
		l.texts = binary.BigEndian.AppendUint32(l.texts, uint32(len(text)))
		l.texts = append(l.texts, text...)
	}
}

const maxReadLog = 16 << 10

// all returns copies of the texts in the form that they have in a Parse.
func (l *readLog) all() (texts [][]byte) {
	for rest := l.texts; len(rest) > 0; {
		end := 4 + binary.BigEndian.Uint32(rest)
		text := slices.Clone(rest[4:end])
		if isQuery := bytes.IndexByte(text, 0) == len(text)-1; isQuery {
			text = append(text, 0, 0) // the number of parameter types
		}
		texts = append(texts, text)
		rest = rest[end:]
	}
	return texts
}
