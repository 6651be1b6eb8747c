// Package conversation follows what is said on one server connection. It is the only place that cuts a server's bytes into messages
// (cut.go), and it knows which messages are unanswered and who gets each answer (owners.go). From that it can tell whether the
// transaction is over, so that the connection may go to another client.
//
// It is pure. Its user tells it of every message that is sent, and of every answer that has passed.
//
//	Parse    -> ParseComplete                         Query        -> ReadyForQuery
//	Bind     -> BindComplete                          Sync         -> ReadyForQuery
//	Close    -> CloseComplete                         FunctionCall -> ReadyForQuery
//	Describe -> RowDescription | NoData
//	Execute  -> CommandComplete | EmptyQueryResponse | PortalSuspended
//
// An ErrorResponse to a message of the extended protocol strikes out everything up to the next Sync, also a Query, because the server
// skips them (PostgreSQL manual, "Extended Query"). During COPY FROM STDIN the server ignores Sync and Flush (CopyGetData in
// copyfromparse.c), so these are struck out too. An answer that does not fit the oldest open message ends the connection.
//
// The states of a conversation, from the weakest to the strongest:
//
//	!Running()  no unanswered message runs a statement; a mere Parse or Bind may be unanswered
//	Answered()  every message has its answer, but a batch may lack its Sync
//	AtRest()    no Sync is missing either, and no COPY runs; a transaction may be open
//	Idle()      no transaction is open either
package conversation

import (
	"slices"

	"fencepost/internal/wire"
)

// Conversation is the state of one server connection. Reset must be called before its first use.
type Conversation struct {
	open   queue
	stream stream
	course
}

// course is what begins anew with each holder.
type course struct {
	// status is that of the last ReadyForQuery.
	status  byte
	copying copyState
	// unsynced is set if messages of the extended protocol were sent after the last Sync, Query or FunctionCall.
	unsynced bool
	// skipping is set while the server skips everything until a Sync that has not been sent yet.
	skipping bool
	// hasLostTrack is set for good once answers can no longer be matched with messages.
	hasLostTrack bool
	// onlyStreams is explained at OnlyStreams.
	onlyStreams bool
	// hasEarlyCopy is set once earlyCopyData or earlyCopyEnd has been among the open messages.
	hasEarlyCopy bool
	// syncsInCopy counts the Syncs that were sent into the present COPY. surplusReadies is the same after that COPY has failed: see MayOweReady.
	syncsInCopy, surplusReadies int32
	// syncsBeforeInput counts those of syncsInCopy that went before the COPY's data, as libpq's does. hasCopyInput is set from that data on.
	syncsBeforeInput int32
	hasCopyInput     bool
	// batch counts the Syncs that the server answers.
	batch uint32
	// lastFailure is explained at LastFailure.
	lastFailure uint32
	// aboutStatements counts the open messages whose owner IsAboutStatements.
	aboutStatements int32
}

type copyState uint8

const (
	noCopy copyState = iota
	copyIn
	copyInEnded // CopyDone or CopyFail was sent, and the server has not answered it
	copyOut
)

// These stand in the queue for messages that were sent before the server has said whether a COPY begins. Nothing answers them.
var (
	earlyCopyData = Message{Type: wire.MsgCopyData}
	earlyCopyEnd  = Message{Type: wire.MsgCopyDone}
)

// Reset begins anew on a connection that is idle.
func (c *Conversation) Reset() {
	c.open.reset()
	c.course = course{}
	c.status = wire.TxIdle
}

// kind tells the messages apart that always get an answer of their own.
type kind uint8

const (
	other kind = iota
	// inBatch is a message of the extended protocol, and alone one that needs no Sync.
	inBatch
	alone
)

var kinds = [256]kind{
	wire.MsgQuery: alone, wire.MsgFunctionCall: alone,
	wire.MsgParse: inBatch, wire.MsgBind: inBatch, wire.MsgDescribe: inBatch, wire.MsgClose: inBatch, wire.MsgExecute: inBatch,
}

// Sent notes a message of the connection's holder. It reports false if no client may send one of this type here.
func (c *Conversation) Sent(messageType byte) bool {
	if c.hasLostTrack {
		c.onlyStreams = c.onlyStreams && (messageType == wire.MsgCopyData || messageType == wire.MsgCopyDone)
		return messageType != wire.MsgTerminate && messageType != wire.MsgPasswordResponse && wire.ClientMessageLimit(messageType) > 0
	}
	if kind := kinds[messageType]; kind != other {
		c.unsynced = kind == inBatch
		if c.skipping {
			c.await(messageType)
		} else {
			c.open.push(Message{Type: messageType})
		}
		return true
	}
	switch messageType {
	case wire.MsgSync:
		c.sentSync()
	case wire.MsgCopyData:
		c.hasCopyInput = true
		if c.copying != copyIn && !c.open.isEmpty() && c.open.last() != earlyCopyData {
			c.hasEarlyCopy = true
			c.await(earlyCopyData.Type)
		}
	case wire.MsgCopyDone, wire.MsgCopyFail:
		if c.copying == copyIn {
			c.copying = copyInEnded
		} else if !c.open.isEmpty() {
			c.hasEarlyCopy = true
			c.await(earlyCopyEnd.Type)
		}
	case wire.MsgFlush:
	default:
		return false
	}
	return true
}

func (c *Conversation) await(messageType byte) {
	switch {
	case !c.skipping:
		c.open.push(Message{Type: messageType})
	case c.MayOweReady() && messageType != earlyCopyData.Type && messageType != earlyCopyEnd.Type:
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
	c.batch++
	c.open.push(Message{Type: wire.MsgSync})
}

func (c *Conversation) sentSyncInCopy() {
	c.syncsInCopy++
	if !c.hasCopyInput {
		c.syncsBeforeInput++
	}
}

// AssumeTransaction is for a BEGIN that travels in a prelude. What is sent next is either skipped or runs inside that transaction.
func (c *Conversation) AssumeTransaction() { c.status = wire.TxOpen }

// Status is the transaction status that the server has reported last: wire.TxIdle and so on.
func (c *Conversation) Status() byte { return c.status }

// Idle reports whether the server is AtRest, has no transaction, and will say nothing more.
func (c *Conversation) Idle() bool { return c.status == wire.TxIdle && c.AtRest() && !c.MayOweReady() }

// MayOweReady reports whether a ReadyForQuery may come that no open message accounts for. A server ignores the Syncs that it reads during
// a COPY. If the COPY fails it answers those that it has not read yet, and nothing tells how many that is. The doubt ends with the first
// answer to a later message other than a Sync.
func (c *Conversation) MayOweReady() bool { return c.surplusReadies > 0 }

// AtRest reports whether nothing is on its way in either direction.
func (c *Conversation) AtRest() bool {
	return c.open.isEmpty() && !c.unsynced && !c.skipping && c.copying == noCopy && !c.hasLostTrack
}

// Answered reports whether every message has its answer. A batch may still lack its Sync, as after a suspended portal.
func (c *Conversation) Answered() bool { return !c.hasLostTrack && c.Next().Type == 0 }

// Running reports whether something is unanswered that runs a statement or ends a transaction. A server keeps the answer to a mere
// Parse or Bind until more comes.
func (c *Conversation) Running() bool {
	if c.open.isEmpty() {
		return c.hasLostTrack
	}
	return c.hasLostTrack || c.IsOpen(wire.MsgExecute) || c.OwesReady()
}

// Outstanding is the number of unanswered messages. It is at least 1 if that number is not known.
func (c *Conversation) Outstanding() int {
	if c.hasLostTrack {
		return max(1, c.open.len())
	}
	return c.open.len()
}

// IsOpen reports whether one of the holder's messages of this type is unanswered.
func (c *Conversation) IsOpen(messageType byte) bool {
	return slices.Contains(c.open.all(), Message{Type: messageType})
}

// OwesReady reports whether a message is unanswered that the server answers with ReadyForQuery.
func (c *Conversation) OwesReady() bool {
	return c.IsOpen(wire.MsgSync) || c.IsOpen(wire.MsgQuery) || c.IsOpen(wire.MsgFunctionCall)
}

// ReadyMayFollow reports whether the next CommandComplete may be the last one before a ReadyForQuery that the server already owes.
// Nothing obliges the server to send such a CommandComplete any earlier than that ReadyForQuery.
func (c *Conversation) ReadyMayFollow() bool {
	switch c.Next().Type {
	case wire.MsgQuery:
		return true
	case wire.MsgExecute:
		return c.open.len() > 1 && c.open.at(1).Type == wire.MsgSync
	}
	return false
}

// InBlock reports whether a message that is sent now is either skipped, or finds the transaction that the server has reported last.
func (c *Conversation) InBlock() bool { return c.status == wire.TxOpen && !c.OwesReady() }

// CopyingIn reports whether the server waits for CopyData from the client.
func (c *Conversation) CopyingIn() bool { return c.copying == copyIn }

// NeedsSync reports whether the server will not come to rest without a Sync.
func (c *Conversation) NeedsSync() bool { return c.unsynced || c.skipping }

// Skipping reports whether the server skips everything up to a Sync that has not been sent yet.
func (c *Conversation) Skipping() bool { return c.skipping }

// HasLostTrack reports whether answers can no longer be matched with messages, as after a Query in the middle of a COPY, or on a
// replication stream. The server goes on serving its client, but the connection is never idle again.
func (c *Conversation) HasLostTrack() bool { return c.hasLostTrack }

// OnlyStreams reports whether a replication stream has begun outside a transaction, and no request has been sent since. So no SQL runs.
func (c *Conversation) OnlyStreams() bool { return c.onlyStreams }

// Batch is the number of Syncs so far that the server answers.
func (c *Conversation) Batch() uint32 { return c.batch }

// Positions are those of the oldest open message and of the next one to be sent, among all since Reset. They wrap around.
func (c *Conversation) Positions() (head, next uint32) {
	return c.open.origin + uint32(c.open.head), c.open.origin + uint32(len(c.open.messages))
}

// LastFailure is the position of the message that the latest ErrorResponse has answered.
func (c *Conversation) LastFailure() uint32 { return c.lastFailure }

// HasLaterRequest reports whether the server would go on with other messages if the oldest open one failed.
func (c *Conversation) HasLaterRequest() bool {
	earlier := c.open.all()[:max(0, c.open.len()-1)]
	return slices.ContainsFunc(earlier, func(m Message) bool { return endsRequest(m.Type) })
}

// RunsBeforeLast reports whether the server may be at work although it has only a part of the last message that was sent.
func (c *Conversation) RunsBeforeLast() bool {
	if c.hasLostTrack || c.copying != noCopy {
		return true
	}
	earlier := c.open.all()[:max(0, c.open.len()-1)]
	return slices.ContainsFunc(earlier, func(m Message) bool { return RunsCode[m.Type] || m.Type == wire.MsgSync })
}

// MayRunCode reports whether a message that RunsCode is unanswered.
func (c *Conversation) MayRunCode() bool {
	return c.hasLostTrack || slices.ContainsFunc(c.open.all(), func(m Message) bool { return RunsCode[m.Type] })
}

// RunsCode is set for the types of messages that can run a function. A Bind checks domains and evaluates constants.
var RunsCode = [256]bool{wire.MsgQuery: true, wire.MsgFunctionCall: true, wire.MsgBind: true, wire.MsgExecute: true}
