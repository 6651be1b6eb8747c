package outcome

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"fencepost/internal/sqltext"
)

// Transaction is what is known of a client's open transaction.
type Transaction struct {
	Risks Risks
	// Receipt is the last one, if there is any. Asked is when it was sent for.
	Receipt Receipt
	Asked   time.Time
	// IsComplete says that nothing that could write has run after the receipt.
	IsComplete bool
	// ChangedTable is a table in which the transaction had changed rows before the receipt, if one is known.
	ChangedTable sqltext.TableName

	// hasNewWrite is set if a statement that may write has run after the receipt, or without one.
	hasNewWrite bool
}

// isSettled reports whether a later receipt would add nothing, provided that ChangedTable is a logged table.
func (t *Transaction) isSettled() bool { return !t.ChangedTable.IsEmpty() }

func (t *Transaction) needsReceipt() bool {
	return t.hasNewWrite && (!t.isSettled() || t.mayHaveNewLevel())
}

func (t *Transaction) mayHaveNewLevel() bool { return t.Risks&MaySetLevel != 0 }

// needsLastReceipt is needsReceipt before the COMMIT, where a statement that only seemed to read counts too.
func (t *Transaction) needsLastReceipt() bool {
	mayLackWrite := !t.IsComplete && !t.isSettled()
	return t.Risks&MayWrite != 0 && (mayLackWrite || t.mayHaveNewLevel())
}

// readLog keeps the texts of a transaction that seems to only read. Such a transaction has no receipt. If its COMMIT is lost, the next
// server can prove from the texts that there was nothing to commit.
type readLog struct {
	// texts has each text after four bytes with its length.
	texts   []byte
	hasGaps bool
}

func (l *readLog) add(text []byte) {
	l.hasGaps = l.hasGaps || len(text) == 0 || len(l.texts)+len(text) > maxReadLog
	if !l.hasGaps {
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
