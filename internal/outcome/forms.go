package outcome

import (
	"encoding/binary"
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
	// HoldSync is for a batch that writes outside a transaction: the receipt, Flush | the client's Sync.
	HoldSync
	// QueryAsBatch is for a single statement in a Query: its Parse, Bind, Describe and Execute, the receipt, Flush | Sync. The statement
	// stays outside a transaction block, which some extensions insist on.
	QueryAsBatch
	// AroundQuery is for a Query that no Parse can stand for: BEGIN, the client's Query, the receipt | COMMIT. That is one with several
	// statements, or a write to which a rule may add rows. A statement that refuses the transaction block is sent again by itself.
	AroundQuery
	// HoldCommitQuery is for a COMMIT that has no receipt yet: the receipt | the client's Query.
	HoldCommitQuery
	// HoldCommitExecute is the same in the extended protocol: the receipt, Flush | the client's Execute.
	HoldCommitExecute
	// PlainCommit is for a COMMIT that needs no further receipt. Nothing is added, and only its answer is followed.
	PlainCommit
)

// Commits reports whether an exchange of this form ends the transaction.
func (f Form) Commits() bool { return f >= HoldSync }

// IsAutocommit reports whether the client's statements run outside a transaction block.
func (f Form) IsAutocommit() bool { return f == HoldSync || f.isAutocommitQuery() }

func (f Form) isAutocommitQuery() bool { return f == QueryAsBatch || f == AroundQuery }

// answersQuery reports whether the client has sent a Query.
func (f Form) answersQuery() bool { return f.usesQuery() || f == QueryAsBatch }

// usesQuery reports whether the server gets the client's Query, so that the receipt is a request of its own. Otherwise it is a part of a batch.
func (f Form) usesQuery() bool { return f == AfterQuery || f == AroundQuery || f == HoldCommitQuery }

// These name our statements and their portals, because the unnamed ones belong to the client.
const (
	receiptName = state.OwnPrefix + "receipt"
	limitsName  = state.OwnPrefix + "limits"
)

// receiptMessages are a way to ask for a receipt: as a request of its own, or inside a batch. batchCount is the number of messages in batch.
type receiptMessages struct {
	request, batch []byte
	batchCount     int
}

func newReceiptMessages(request, batch []byte) *receiptMessages {
	r := &receiptMessages{request: request, batch: batch}
	for range wire.Messages(batch) {
		r.batchCount++
	}
	return r
}

// receiptFor returns the messages for a form. A receipt that holds back a commit comes after the limits.
func receiptFor(form Form, limits Limits, isPrepared bool) *receiptMessages {
	switch {
	case form.Commits() && isPrepared:
		return preparedLimitsAndReceipt
	case form.Commits():
		return limitsAndReceipt[limits]
	case isPrepared:
		return preparedReceipt
	}
	return unpreparedReceipt
}

func (l Limits) beforeReceipt() *receiptMessages {
	request := wire.AppendQuery(nil, l.Query()+";"+ReceiptQuery)
	return newReceiptMessages(request, slices.Concat(runOnce(limitsName, l.Query()), runOnce(receiptName, ReceiptQuery)))
}

// Preparation is a request of its own that leaves our two queries prepared, which saves the server most of their cost.
func Preparation(limits Limits) []byte {
	isolation := wire.AppendRun(nil, "", ownsql.ReadCommitted)
	return slices.Concat(isolation, parseAnew(limitsName, limits.Query()), parseAnew(receiptName, ReceiptQuery), syncMessage)
}

// parseAnew begins with a Close, in case a cancelled receipt has left its statement.
func parseAnew(name, sql string) []byte {
	return wire.AppendMessages(wire.AppendClose(nil, wire.ObjectStatement, name), &pgproto3.Parse{Name: name, Query: sql})
}

func runPrepared(name string) []byte {
	return wire.AppendMessages(nil,
		&pgproto3.Bind{DestinationPortal: name, PreparedStatement: name},
		&pgproto3.Execute{Portal: name},
		&pgproto3.Close{ObjectType: wire.ObjectPortal, Name: name})
}

func runOnce(name, sql string) []byte {
	return wire.AppendRunOnce(wire.AppendClose(nil, wire.ObjectStatement, name), name, sql)
}

// appendAsBatch appends the batchOfQueryCount messages that run the single statement of a Query.
func appendAsBatch(out, query []byte) []byte {
	text := query[wire.HeaderSize:]
	const otherFields = 4 + 1 + 2 // the length, the empty name and the number of parameter types
	out = append(out, wire.MsgParse)
	out = binary.BigEndian.AppendUint32(out, uint32(len(text)+otherFields))
	out = append(out, 0)
	out = append(out, text...)
	out = append(out, 0, 0)
	return append(out, afterParseOfQuery...)
}

const batchOfQueryCount = 5

// NoIdleLimit follows our BEGIN, because a client that has begun no transaction must not be ended for being idle in one.
const NoIdleLimit = "SET LOCAL idle_in_transaction_session_timeout = 0"

// beginningCount is the number of statements in beginWithoutSync.
const beginningCount = 2

var (
	runReceipt          = runPrepared(receiptName)
	runLimitsAndReceipt = slices.Concat(runPrepared(limitsName), runReceipt)

	unpreparedReceipt = newReceiptMessages(wire.AppendQuery(nil, ReceiptQuery), runOnce(receiptName, ReceiptQuery))
	preparedReceipt   = newReceiptMessages(slices.Concat(runReceipt, syncMessage), runReceipt)

	limitsAndReceipt         = [...]*receiptMessages{AllLimits: AllLimits.beforeReceipt(), OnlyKeepalives: OnlyKeepalives.beforeReceipt()}
	preparedLimitsAndReceipt = newReceiptMessages(slices.Concat(runLimitsAndReceipt, syncMessage), runLimitsAndReceipt)

	// afterParseOfQuery closes the unnamed statement, because a Query leaves none.
	afterParseOfQuery = wire.AppendMessages(nil,
		&pgproto3.Bind{}, &pgproto3.Close{ObjectType: wire.ObjectStatement}, &pgproto3.Describe{ObjectType: wire.ObjectPortal}, &pgproto3.Execute{})

	// beginWithoutSync makes the server skip the client's Query if the BEGIN fails. That Query would otherwise commit by itself.
	beginWithoutSync = wire.AppendRun(wire.AppendRun(nil, "", "BEGIN"), "", NoIdleLimit)

	commitQuery   = wire.AppendQuery(nil, "COMMIT")
	rollbackQuery = wire.AppendQuery(nil, "ROLLBACK")
	flushMessage  = wire.AppendFlush(nil)
	syncMessage   = wire.AppendSync(nil)
)

// EndsAnswer reports whether a server's message is the last one of a successful answer to Parse, Bind, Describe, Close or Execute.
func EndsAnswer(messageType byte) bool {
	switch messageType {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgRowDescription, wire.MsgNoData,
		wire.MsgCommandComplete, wire.MsgEmptyQueryResponse, wire.MsgPortalSuspended:
		return true
	}
	return false
}
