// Package conversation tracks the protocol state of one server connection. It is the only place that splits a server's bytes into messages
// (splitstream.go). It knows which messages are unanswered, and who gets each answer (answerowners.go). From this it can tell whether the
// transaction is over, so that the connection may go to another client.
//
// The package is pure. The caller reports every message that it sends, and every answer that it consumes. An unanswered message is called
// pending. These answers complete a message:
//
//	Parse    -> ParseComplete                         Query        -> ReadyForQuery
//	Bind     -> BindComplete                          Sync         -> ReadyForQuery
//	Close    -> CloseComplete                         FunctionCall -> ReadyForQuery
//	Describe -> RowDescription | NoData
//	Execute  -> CommandComplete | EmptyQueryResponse | PortalSuspended
//
// An ErrorResponse to a message of the extended protocol removes all pending messages up to the next Sync, even a Query, because the server
// skips them (PostgreSQL manual, "Extended Query"). During COPY FROM STDIN the server ignores Sync and Flush (CopyGetData in
// copyfromparse.c), so these are removed too. An answer that does not match the oldest pending message ends the connection.
//
// The states of a conversation, from the weakest to the strongest:
//
//	!IsRunningStatement()  no unanswered message runs a statement; a mere Parse or Bind may be unanswered
//	AllAnswered()          every message has its answer, but a batch may lack its Sync
//	IsBetweenRequests()    no Sync is missing either, and no COPY runs; a transaction may be open
//	Idle()                 no transaction is open either
package conversation

import (
	"slices"

	"fencepost/internal/wire"
)

// Conversation is the state of one server connection. Reset must be called before its first use.
type Conversation struct {
	pending pendingQueue
	stream  streamProgress
	// trailers are the unanswered trailers, the oldest first.
	trailers []trailer
	protocolState
}

// protocolState is the part of a Conversation that Reset clears for each new holder of the connection.
type protocolState struct {
	// txStatus is explained at TxStatus.
	txStatus byte
	copying  copyState
	// unsynced is set if messages of the extended protocol were sent after the last Sync, Query or FunctionCall.
	unsynced bool
	// skipping is set while the server skips everything until a Sync that has not been sent yet.
	skipping bool
	// hasLostTrack is set permanently once answers can no longer be matched with messages.
	hasLostTrack bool
	// onlyReplicates is explained at OnlyStreamsReplication.
	onlyReplicates bool
	// hasEarlyCopy is set once earlyCopyData or earlyCopyEnd has been among the pending messages.
	hasEarlyCopy bool
	// syncsInCopy counts the Syncs that were sent during the current COPY FROM STDIN. If that COPY fails, the count moves to
	// possibleExtraReadies: see MaySendExtraReadyForQuery.
	syncsInCopy, possibleExtraReadies int32
	// syncsBeforeInput counts the Syncs in syncsInCopy that were sent before the COPY's first CopyData, as libpq's Sync is. hasCopyInput is
	// set from that CopyData on.
	syncsBeforeInput int32
	hasCopyInput     bool
	// syncCount is explained at BatchNumber.
	syncCount uint32
	// lastErrorPosition is explained at LastErrorPosition.
	lastErrorPosition uint32
	// pendingStatementMessages counts the unanswered messages that the statement cache tracks.
	pendingStatementMessages int32
}

type copyState uint8

const (
	noCopy copyState = iota
	copyIn
	copyInEnded // CopyDone or CopyFail was sent, and the server has not answered it
	copyOut
)

// These placeholders in the pending queue stand for CopyData, and for CopyDone or CopyFail, that were sent before the server said whether a
// COPY begins. The server does not answer these messages.
var (
	earlyCopyData = PendingMessage{Type: wire.MsgCopyData}
	earlyCopyEnd  = PendingMessage{Type: wire.MsgCopyDone}
)

// Reset clears the protocol state and the pending messages. The connection must be idle, and must await no trailer.
func (c *Conversation) Reset() {
	c.pending.reset()
	c.protocolState = protocolState{}
	c.txStatus = wire.TxIdle
}

// messageKind classifies the client messages that get an answer of their own, unless the server skips them after an error.
// Sync, Flush and the COPY messages are kindOther.
type messageKind uint8

const (
	kindOther messageKind = iota
	// kindExtended is a message of the extended protocol, which needs a later Sync. kindStandalone is a message that needs no Sync.
	kindExtended
	kindStandalone
)

var messageKinds = [256]messageKind{
	wire.MsgQuery: kindStandalone, wire.MsgFunctionCall: kindStandalone,
	wire.MsgParse: kindExtended, wire.MsgBind: kindExtended, wire.MsgDescribe: kindExtended, wire.MsgClose: kindExtended, wire.MsgExecute: kindExtended,
}

// NoteSent records a message that the connection's holder sends to the server. It returns false if a client may not send a message of this
// type at this point.
func (c *Conversation) NoteSent(messageType byte) bool {
	if c.hasLostTrack {
		c.onlyReplicates = c.onlyReplicates && (messageType == wire.MsgCopyData || messageType == wire.MsgCopyDone)
		return messageType != wire.MsgTerminate && messageType != wire.MsgPasswordResponse && wire.ClientMessageLimit(messageType) > 0
	}
	if kind := messageKinds[messageType]; kind != kindOther {
		c.unsynced = kind == kindExtended
		if c.skipping {
			c.enqueueUnlessSkipping(messageType)
		} else {
			c.pending.push(PendingMessage{Type: messageType})
		}
		return true
	}
	switch messageType {
	case wire.MsgSync:
		c.sentSync()
	case wire.MsgCopyData:
		c.hasCopyInput = true
		if c.copying != copyIn && !c.pending.isEmpty() && c.pending.last() != earlyCopyData {
			c.hasEarlyCopy = true
			c.enqueueUnlessSkipping(earlyCopyData.Type)
		}
	case wire.MsgCopyDone, wire.MsgCopyFail:
		if c.copying == copyIn {
			c.copying = copyInEnded
		} else if !c.pending.isEmpty() {
			c.hasEarlyCopy = true
			c.enqueueUnlessSkipping(earlyCopyEnd.Type)
		}
	case wire.MsgFlush:
	default:
		return false
	}
	return true
}

func (c *Conversation) enqueueUnlessSkipping(messageType byte) {
	switch {
	case !c.skipping:
		c.pending.push(PendingMessage{Type: messageType})
	case c.MaySendExtraReadyForQuery() && messageType != earlyCopyData.Type && messageType != earlyCopyEnd.Type:
		c.hasLostTrack = true // The server may have stopped skipping already.
	}
}

func (c *Conversation) sentSync() {
	if c.copying == copyIn {
		c.sentSyncInCopy()
		return
	}
	c.unsynced = false
	c.skipping = false
	c.syncCount++
	c.pending.push(PendingMessage{Type: wire.MsgSync})
}

func (c *Conversation) sentSyncInCopy() {
	c.syncsInCopy++
	if !c.hasCopyInput {
		c.syncsBeforeInput++
	}
}

// AssumeInTransaction sets the transaction status to open before the server has reported it. Call it for a BEGIN that is sent in a prelude.
// The server either skips the messages after that BEGIN or runs them inside its transaction.
func (c *Conversation) AssumeInTransaction() { c.txStatus = wire.TxOpen }

// TxStatus returns the transaction status of the last ReadyForQuery, such as wire.TxIdle, unless Reset or AssumeInTransaction has set the
// status since.
func (c *Conversation) TxStatus() byte { return c.txStatus }

// Idle reports whether the connection is between requests, no transaction is open, and no extra ReadyForQuery may still arrive.
func (c *Conversation) Idle() bool {
	return c.txStatus == wire.TxIdle && c.IsBetweenRequests() && !c.MaySendExtraReadyForQuery()
}

// MaySendExtraReadyForQuery reports whether the server may send a ReadyForQuery that no pending message accounts for. A server ignores the
// Syncs that it reads during a COPY. If the COPY fails, the server answers the Syncs that it has not read yet, and their number is unknown.
// The uncertainty ends with the first answer to a later message other than a Sync.
func (c *Conversation) MaySendExtraReadyForQuery() bool { return c.possibleExtraReadies > 0 }

// IsBetweenRequests reports whether every message is answered, no Sync is missing and no COPY is running. A transaction may be open.
func (c *Conversation) IsBetweenRequests() bool {
	return c.pending.isEmpty() && !c.unsynced && !c.skipping && c.copying == noCopy && !c.hasLostTrack
}

// AllAnswered reports whether every message has its answer. A batch may still lack its Sync, as after a suspended portal.
func (c *Conversation) AllAnswered() bool { return !c.hasLostTrack && c.OldestPending().Type == 0 }

// IsRunningStatement reports whether an unanswered message runs a statement or ends a transaction. A mere Parse or Bind does not count,
// because the server buffers its answer until more messages arrive. The statements of a prelude do not count either. The result is always
// true while CannotMatchAnswers is.
func (c *Conversation) IsRunningStatement() bool {
	if c.pending.isEmpty() {
		return c.hasLostTrack
	}
	return c.hasLostTrack || c.HasPending(wire.MsgExecute) || c.OwesReadyForQuery()
}

// PendingCount returns the number of unanswered messages. If CannotMatchAnswers is true, the real number is unknown and the result is at
// least 1.
func (c *Conversation) PendingCount() int {
	if c.hasLostTrack {
		return max(1, c.pending.len())
	}
	return c.pending.len()
}

// HasPending reports whether a message of this type with the owner OwnerHolder is unanswered. A client's message that the statement cache
// tracks has another owner, and does not count.
func (c *Conversation) HasPending(messageType byte) bool {
	return slices.Contains(c.pending.all(), PendingMessage{Type: messageType})
}

// OwesReadyForQuery reports whether a Sync, Query or FunctionCall is unanswered. The server answers each of these with ReadyForQuery.
func (c *Conversation) OwesReadyForQuery() bool {
	return c.HasPending(wire.MsgSync) || c.HasPending(wire.MsgQuery) || c.HasPending(wire.MsgFunctionCall)
}

// NextCompletionMayEndRequest reports whether the next CommandComplete may be the last one before a ReadyForQuery that the server already owes.
// Nothing obliges the server to send such a CommandComplete any earlier than that ReadyForQuery.
func (c *Conversation) NextCompletionMayEndRequest() bool {
	switch c.OldestPending().Type {
	case wire.MsgQuery:
		return true
	case wire.MsgExecute:
		return c.pending.len() > 1 && c.pending.at(1).Type == wire.MsgSync
	}
	return false
}

// StaysInTransactionBlock reports whether a transaction block is open and has not failed, and the server owes no ReadyForQuery that could
// report its end. At the start of a batch, the next message is then either skipped or runs in the transaction that the server last
// reported.
func (c *Conversation) StaysInTransactionBlock() bool {
	return c.txStatus == wire.TxOpen && !c.OwesReadyForQuery()
}

// CopyingIn reports whether the server waits for CopyData from the client.
func (c *Conversation) CopyingIn() bool { return c.copying == copyIn }

// NeedsSync reports whether the server needs a Sync to finish the current batch of extended-protocol messages.
func (c *Conversation) NeedsSync() bool { return c.unsynced || c.skipping }

// SkipsUntilSync reports whether the server skips everything up to a Sync that has not been sent yet.
func (c *Conversation) SkipsUntilSync() bool { return c.skipping }

// CannotMatchAnswers reports whether answers can no longer be matched with messages, as after a Query in the middle of a COPY, or on a
// replication stream. The server keeps serving its client, but Idle never becomes true again.
func (c *Conversation) CannotMatchAnswers() bool { return c.hasLostTrack }

// OnlyStreamsReplication reports whether a replication stream has begun outside a transaction, and no request has been sent since. In that
// state the server runs no SQL.
func (c *Conversation) OnlyStreamsReplication() bool { return c.onlyReplicates }

// BatchNumber returns the number of Syncs sent since Reset, except those sent after a COPY FROM STDIN was known to run. Callers use it to
// identify the current batch.
func (c *Conversation) BatchNumber() uint32 { return c.syncCount }

// PendingPositions returns the position of the oldest pending message, and the position that the next message sent will get. Positions
// number the messages since Reset, and wrap around.
func (c *Conversation) PendingPositions() (head, next uint32) {
	return c.pending.basePosition + uint32(c.pending.head), c.pending.basePosition + uint32(len(c.pending.messages))
}

// LastErrorPosition returns the position (see PendingPositions) of the message that the latest ErrorResponse answered.
func (c *Conversation) LastErrorPosition() uint32 { return c.lastErrorPosition }

// HasPipelinedRequest reports whether further messages were sent after a request that is still unanswered. The server would go on with
// those messages if the oldest pending message failed.
func (c *Conversation) HasPipelinedRequest() bool {
	earlier := c.pending.all()[:max(0, c.pending.len()-1)]
	return slices.ContainsFunc(earlier, func(m PendingMessage) bool { return endsRequest(m.Type) })
}

// MayBeBusyDespitePartialMessage reports whether the server may be at work although it has received only a part of the last message. It may be
// working on an earlier message, or on a COPY.
func (c *Conversation) MayBeBusyDespitePartialMessage() bool {
	if c.hasLostTrack || c.copying != noCopy {
		return true
	}
	earlier := c.pending.all()[:max(0, c.pending.len()-1)]
	return slices.ContainsFunc(earlier, func(m PendingMessage) bool { return MessageRunsCode[m.Type] || m.Type == wire.MsgSync })
}

// PendingMayRunCode reports whether an unanswered message may run a function on the server (see MessageRunsCode).
func (c *Conversation) PendingMayRunCode() bool {
	return c.hasLostTrack || slices.ContainsFunc(c.pending.all(), func(m PendingMessage) bool { return MessageRunsCode[m.Type] })
}

// MessageRunsCode is true for the message types that can run a function on the server. Bind is included because it checks domains and
// evaluates constants. Sync is not included, although its commit can run deferred triggers.
var MessageRunsCode = [256]bool{wire.MsgQuery: true, wire.MsgFunctionCall: true, wire.MsgBind: true, wire.MsgExecute: true}
