package commitoutcome

import (
	"encoding/binary"
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/ownsql"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// ReceiptPlacement says where a ReceiptExchange puts the receipt query among the client's messages.
type ReceiptPlacement uint8

// The placements. Each description lists the messages that the server gets. The messages after a | are sent only when the receipt has
// arrived.
const (
	// NoExchange leaves the client's message alone.
	NoExchange ReceiptPlacement = iota
	// ReceiptAfterQuery is for a write inside a transaction: the client's Query, the receipt.
	ReceiptAfterQuery
	// ReceiptBeforeSync is for a write inside a transaction in the extended protocol: the receipt, the client's Sync.
	ReceiptBeforeSync
	// HoldSync is for a batch that writes outside a transaction: the receipt, Flush | the client's Sync.
	HoldSync
	// QueryAsExtended is for a single statement in a Query: its Parse, Bind, Describe and Execute, the receipt, Flush | Sync. The statement
	// stays outside a transaction block, which some extensions insist on.
	QueryAsExtended
	// WrapQueryInTxn is for a Query that cannot be turned into a Parse: BEGIN, the client's Query, the receipt | COMMIT. Such a Query may
	// have several statements or a parameter such as $1, or is a write to which a rule may add rows. A statement that cannot run in a
	// transaction block is sent again by itself.
	WrapQueryInTxn
	// HoldCommitQuery is for a COMMIT in a Query that needs a receipt first: the receipt | the client's Query.
	HoldCommitQuery
	// HoldCommitExecute is for a COMMIT in the extended protocol that needs a receipt first: the receipt, Flush | the client's Execute.
	HoldCommitExecute
	// CommitWithoutReceipt is for a COMMIT that needs no further receipt. The exchange only follows the answer. It adds nothing but a
	// Flush after an Execute that has no Sync.
	CommitWithoutReceipt
)

// Commits reports whether an exchange with this placement ends the transaction.
func (f ReceiptPlacement) Commits() bool { return f >= HoldSync }

// IsAutocommit reports whether the client has sent its statements outside a transaction block.
func (f ReceiptPlacement) IsAutocommit() bool { return f == HoldSync || f.isAutocommitQuery() }

func (f ReceiptPlacement) isAutocommitQuery() bool {
	return f == QueryAsExtended || f == WrapQueryInTxn
}

// clientSentQuery reports whether the placement is for a request that the client sent as a Query message, and not in the extended protocol.
// It is false for CommitWithoutReceipt, which serves both protocols.
func (f ReceiptPlacement) clientSentQuery() bool { return f.serverGetsQuery() || f == QueryAsExtended }

// serverGetsQuery reports whether the server gets the client's Query unchanged, and the receipt query as a request of its own. Otherwise
// the receipt query, if there is one, is part of a batch in the extended protocol.
func (f ReceiptPlacement) serverGetsQuery() bool {
	return f == ReceiptAfterQuery || f == WrapQueryInTxn || f == HoldCommitQuery
}

// These are the names of Fencepost's own statements and of their portals. The unnamed statement and portal belong to the client.
const (
	receiptName  = state.InternalStatementPrefix + "receipt"
	timeoutsName = state.InternalStatementPrefix + "limits"
)

// receiptMessages has two encodings of the receipt query. request is a request of its own, and batch goes inside a batch in the extended
// protocol. batchCount is the number of messages in batch.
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

// receiptMessagesFor returns the messages for a placement. If the exchange holds back a commit, the messages set the HeldCommitTCPTimeouts
// before they take the receipt.
func receiptMessagesFor(form ReceiptPlacement, limits HeldCommitTCPTimeouts, isPrepared bool) *receiptMessages {
	switch {
	case form.Commits() && isPrepared:
		return preparedTimeoutsAndReceipt
	case form.Commits():
		return timeoutsAndReceipt[limits]
	case isPrepared:
		return preparedReceipt
	}
	return unpreparedReceipt
}

func (l HeldCommitTCPTimeouts) messagesWithReceipt() *receiptMessages {
	request := wire.AppendQuery(nil, l.SetLocalQuery()+";"+ReceiptQuery)
	return newReceiptMessages(request, slices.Concat(runOnce(timeoutsName, l.SetLocalQuery()), runOnce(receiptName, ReceiptQuery)))
}

// PrepareReceiptMessages returns a complete request that prepares two statements: the one that sets the TCP timeouts in limits, and the
// receipt query. Preparing them saves the server most of their cost.
func PrepareReceiptMessages(limits HeldCommitTCPTimeouts) []byte {
	isolation := wire.AppendParseBindExecute(nil, "", ownsql.SetReadCommitted)
	return slices.Concat(isolation, closeAndParse(timeoutsName, limits.SetLocalQuery()), closeAndParse(receiptName, ReceiptQuery), syncMessage)
}

// closeAndParse returns the messages that prepare a named statement. They begin with a Close, in case a cancelled receipt query has left a
// statement with that name.
func closeAndParse(name, sql string) []byte {
	return wire.AppendMessages(wire.AppendClose(nil, wire.ObjectStatement, name), &pgproto3.Parse{Name: name, Query: sql})
}

func runPrepared(name string) []byte {
	return wire.AppendMessages(nil,
		&pgproto3.Bind{DestinationPortal: name, PreparedStatement: name},
		&pgproto3.Execute{Portal: name},
		&pgproto3.Close{ObjectType: wire.ObjectPortal, Name: name})
}

func runOnce(name, sql string) []byte {
	return wire.AppendExecuteAndClose(wire.AppendClose(nil, wire.ObjectStatement, name), name, sql)
}

// appendQueryAsExtended appends the extendedQueryMessageCount messages that run the single statement of a Query.
func appendQueryAsExtended(out, query []byte) []byte {
	text := query[wire.HeaderSize:]
	const otherFields = 4 + 1 + 2 // the length, the empty name and the number of parameter types
	out = append(out, wire.MsgParse)
	out = binary.BigEndian.AppendUint32(out, uint32(len(text)+otherFields))
	out = append(out, 0)
	out = append(out, text...)
	out = append(out, 0, 0)
	return append(out, afterParseOfQuery...)
}

const extendedQueryMessageCount = 5

// DisableIdleTxnTimeoutSQL follows an injected BEGIN, because a client that has begun no transaction must not be disconnected for being
// idle in one.
const DisableIdleTxnTimeoutSQL = "SET LOCAL idle_in_transaction_session_timeout = 0"

// injectedBeginStatements is the number of statements in beginWithoutSync.
const injectedBeginStatements = 2

var (
	runReceipt            = runPrepared(receiptName)
	runTimeoutsAndReceipt = slices.Concat(runPrepared(timeoutsName), runReceipt)

	unpreparedReceipt = newReceiptMessages(wire.AppendQuery(nil, ReceiptQuery), runOnce(receiptName, ReceiptQuery))
	preparedReceipt   = newReceiptMessages(slices.Concat(runReceipt, syncMessage), runReceipt)

	timeoutsAndReceipt         = [...]*receiptMessages{KeepalivesAndUserTimeout: KeepalivesAndUserTimeout.messagesWithReceipt(), OnlyKeepalives: OnlyKeepalives.messagesWithReceipt()}
	preparedTimeoutsAndReceipt = newReceiptMessages(slices.Concat(runTimeoutsAndReceipt, syncMessage), runTimeoutsAndReceipt)

	// afterParseOfQuery has the messages that follow the Parse in appendQueryAsExtended. They close the unnamed statement, because a Query
	// leaves none.
	afterParseOfQuery = wire.AppendMessages(nil,
		&pgproto3.Bind{}, &pgproto3.Close{ObjectType: wire.ObjectStatement}, &pgproto3.Describe{ObjectType: wire.ObjectPortal}, &pgproto3.Execute{})

	// beginWithoutSync is the injected BEGIN. It has no Sync, so that the server skips the client's Query if the BEGIN fails. That Query
	// would otherwise commit by itself.
	beginWithoutSync = wire.AppendParseBindExecute(wire.AppendParseBindExecute(nil, "", "BEGIN"), "", DisableIdleTxnTimeoutSQL)

	commitQuery   = wire.AppendQuery(nil, "COMMIT")
	rollbackQuery = wire.AppendQuery(nil, "ROLLBACK")
	flushMessage  = wire.AppendFlush(nil)
	syncMessage   = wire.AppendSync(nil)
)

// CompletesExtendedAnswer reports whether a server's message is the last one of a successful answer to Parse, Bind, Describe, Close or Execute.
func CompletesExtendedAnswer(messageType byte) bool {
	switch messageType {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgRowDescription, wire.MsgNoData,
		wire.MsgCommandComplete, wire.MsgEmptyQueryResponse, wire.MsgPortalSuspended:
		return true
	}
	return false
}
