package outcome

import (
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/ownsql"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Form is the way in which an Exchange puts a receipt among the client's messages.
type Form uint8

// The forms. In their descriptions, what follows a bar is sent only when the receipt has arrived.
const (
	// NoExchange leaves the client's message alone.
	NoExchange Form = iota
	// AfterQuery is for a write inside a transaction: the client's Query, the receipt.
	AfterQuery
	// BeforeSync is the same in the extended protocol: the receipt, the client's Sync.
	BeforeSync
	// AroundQuery is for a write outside a transaction: BEGIN, the client's Query, the receipt | COMMIT.
	AroundQuery
	// HoldSync is the same in the extended protocol: the receipt, Flush | the client's Sync.
	HoldSync
	// HoldCommitQuery is for a COMMIT that has no receipt yet: the receipt | the client's Query.
	HoldCommitQuery
	// HoldCommitExecute is the same in the extended protocol: the receipt, Flush | the client's Execute.
	HoldCommitExecute
	// PlainCommit is for a COMMIT that needs no further receipt. Nothing is added, and only its answer is followed.
	PlainCommit
)

// Commits reports whether an exchange of this form ends the transaction.
func (f Form) Commits() bool { return f >= AroundQuery }

// IsAutocommit reports whether the client's statements run outside a transaction block.
func (f Form) IsAutocommit() bool { return f == AroundQuery || f == HoldSync }

// usesQuery reports whether the client has sent a Query, so that the receipt is a request of its own. Otherwise it is a part of the client's batch.
func (f Form) usesQuery() bool { return f == AfterQuery || f == AroundQuery || f == HoldCommitQuery }

// receiptName is that of the receipt's statement and portal, because the unnamed ones belong to the client.
const receiptName = state.OwnPrefix + "receipt"

// receiptMessages are a way to ask for a receipt: as a request of its own, or inside a batch. batchCount is the number of messages in batch.
type receiptMessages struct {
	request, batch []byte
	batchCount     int
}

var (
	closeReceipt = encode(&pgproto3.Close{ObjectType: wire.ObjectStatement, Name: receiptName})
	// parseReceiptAnew begins with a Close, in case a cancelled receipt has left its statement.
	parseReceiptAnew = slices.Concat(closeReceipt, encode(&pgproto3.Parse{Name: receiptName, Query: ReceiptQuery}))
	runReceipt       = encode(
		&pgproto3.Bind{DestinationPortal: receiptName, PreparedStatement: receiptName},
		&pgproto3.Execute{Portal: receiptName},
		&pgproto3.Close{ObjectType: wire.ObjectPortal, Name: receiptName})

	unpreparedReceipt = receiptMessages{wire.AppendQuery(nil, ReceiptQuery), slices.Concat(parseReceiptAnew, runReceipt, closeReceipt), 6}
	preparedReceipt   = receiptMessages{slices.Concat(runReceipt, syncMessage), runReceipt, 3}

	// Preparation is a request of its own that leaves ReceiptQuery prepared, which saves the server most of its cost.
	Preparation = slices.Concat(
		encode(&pgproto3.Parse{Query: ownsql.ReadCommitted}, &pgproto3.Bind{}, &pgproto3.Execute{}), parseReceiptAnew, syncMessage)

	// beginWithoutSync makes the server skip the client's Query if the BEGIN fails. That Query would otherwise commit by itself.
	beginWithoutSync = encode(&pgproto3.Parse{Query: "BEGIN"}, &pgproto3.Bind{}, &pgproto3.Execute{})

	commitQuery   = wire.AppendQuery(nil, "COMMIT")
	rollbackQuery = wire.AppendQuery(nil, "ROLLBACK")
	flushMessage  = encode(&pgproto3.Flush{})
	syncMessage   = wire.AppendSync(nil)
)

func encode(messages ...pgproto3.FrontendMessage) (out []byte) {
	for _, m := range messages {
		var err error
		out, err = m.Encode(out)
		if err != nil {
			panic(err) // only a message of a gigabyte can fail
		}
	}
	return out
}

// EndsAnswer reports whether a server's message is the last one of a successful answer to Parse, Bind, Describe, Close or Execute.
func EndsAnswer(messageType byte) bool {
	switch messageType {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgRowDescription, wire.MsgNoData,
		wire.MsgCommandComplete, wire.MsgEmptyQueryResponse, wire.MsgPortalSuspended:
		return true
	}
	return false
}
