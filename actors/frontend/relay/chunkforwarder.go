package relay

import (
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// ChunkForwarder forwards one chunk of the client's bytes to the server. A chunk may begin and end anywhere in a message. A message goes
// through those of the following steps that apply to it (forwardmessage.go):
//
//	checkMessage    applies the limits of the protocol and of the settings, and then asks each feature
//	editMessage     replaces the client's statement names by the connection's (preparedstatements.go, checksimplequery.go)
//	recordMessage   records the message's possible effects on the session, and shows it to each feature and to the conversation
//
// Repetitions of a harmless unnamed statement take a shortcut instead (repeatedunnamedfastpath.go).
//
// Most chunks go to the server as they are, without a copy. If a message must be changed, or other messages must be put in front of it, the
// forwarder builds the bytes for the server in EditedOutput: see BeginEdit.
type ChunkForwarder struct {
	*Lease
	scanner *wire.Scanner
	// IsRetryAfterLoss is true if the request is being sent again after the loss of a connection.
	IsRetryAfterLoss bool

	Chunk []byte
	// ChunkOffset is where the present message, or the present fragment of a message, begins in Chunk. Everything before it will be sent.
	ChunkOffset int
	// message is the message that begins at ChunkOffset.
	message request.Message
	// EditedOutput is sent in place of Chunk[:editedUpTo].
	EditedOutput []byte
	editedUpTo   int

	// LastSQL is the analysis of the last Query or Parse, which began at lastSQLOffset. It says nothing about a message of another type.
	LastSQL       request.AnalysedSQL
	lastSQLOffset int
	// lastUnnamedParse is zero unless LastSQL is the analysis of the client's unnamed statement.
	lastUnnamedParse unnamedParse
	// SideEffects is what the next statement to run can do through the database's code. It is looked up for a Query, a Bind or a
	// FunctionCall, except in session mode.
	SideEffects catalog.SideEffects

	// MessageIsRecorded is set if the present message, or its replacement, is already recorded in the conversation. The message then needs
	// no edit.
	MessageIsRecorded bool
	// HasInjectedMessages is set if a feature has added messages that are relayed as if the client had sent them.
	HasInjectedMessages bool

	// IsStopped stops the forwarding at the present message, usually because that message must wait. It is also set if the message is
	// Terminate, or if ReplacementMessages takes the place of the message and of the rest of the chunk. In the last case, the caller
	// forwards ReplacementMessages as a new chunk.
	IsStopped           bool
	SawTerminate        bool
	ReplacementMessages []byte
}

// unnamedParse remembers a Parse of the unnamed statement that was sent from the present chunk. A batch often repeats the same Parse many
// times.
type unnamedParse struct {
	body []byte
	request.Parse
	// batch is the conversation's BatchNumber at the time when the Parse was sent.
	batch uint32
	// hasNoSideEffects is set once a Bind has found that the statement is a single DML statement without side effects. The use of any other
	// statement clears it.
	hasNoSideEffects bool
}

// Begin resets r for a new chunk. firstText is the analysis of the SQL in the chunk's first message, or nil if that has not been analysed.
func (r *ChunkForwarder) Begin(l *Lease, scanner *wire.Scanner, chunk []byte, firstText *request.AnalysedSQL) {
	*r = ChunkForwarder{}
	r.Lease = l
	r.scanner = scanner
	r.Chunk = chunk
	r.lastSQLOffset = -1
	if firstText != nil {
		r.LastSQL = *firstText
		r.lastSQLOffset = 0
	}
}

// Run processes the chunk's messages until the chunk ends or IsStopped is set, and sends the processed bytes to the server. An error ends
// the session.
func (r *ChunkForwarder) Run() (e *pgerr.Error) {
	r.StatsTracker.BeginSending(time.Duration(r.Now()))
	if r.scanner.AtBoundary() {
		if r.Server.IsBetweenRequests() {
			r.ending = requestEnding{mayLeaveBlockOpen: r.InTransaction()}
		}
		for _, feature := range r.Features {
			feature.BeginChunk(r)
		}
	}
	for r.ChunkOffset < len(r.Chunk) && e == nil && !r.IsStopped {
		switch {
		case !r.scanner.AtBoundary():
			e = r.processRestOfMessage()
		case r.lastUnnamedParse.hasNoSideEffects && r.processRepeatedUnnamed():
		default:
			e = r.processMessage()
		}
	}
	r.writeToServer()
	return e
}

// processRestOfMessage processes the next fragment of a message that began in an earlier chunk.
func (r *ChunkForwarder) processRestOfMessage() *pgerr.Error {
	if r.longParse != nil && r.awaitsAnalysis() {
		r.WaitForAnswers() // ResumeAfterAnalysis ends this wait.
		return nil
	}
	return r.processFragment()
}

func (r *ChunkForwarder) processFragment() *pgerr.Error {
	before := *r.scanner
	piece, n, err := r.scanner.Next(r.Chunk[r.ChunkOffset:])
	if err != nil {
		return pgerr.As(err)
	}
	if !piece.First && r.isInLongQuery {
		if e := r.checkLongQueryFragment(piece.Body); e != nil {
			*r.scanner = before // The server never gets the end of the Query, so it runs nothing, and its connection is closed.
			return e
		}
		r.isInLongQuery = !piece.Last
	}
	r.ChunkOffset += n
	if piece.Last && conversation.MessageRunsCode[piece.Type] {
		r.RequestMayHaveRun = true
	}
	if r.longParse != nil {
		r.continueLongParse(&piece)
	}
	if !r.Replay.IsRepeatingTransaction {
		r.recordFragmentStats(&piece)
	}
	return nil
}

// RestOfChunk returns the chunk from the present message on.
func (r *ChunkForwarder) RestOfChunk() []byte { return r.Chunk[r.ChunkOffset:] }

// ReplaceMessage replaces the present message, which must be complete, by other messages. They are relayed as if the client had sent them.
func (r *ChunkForwarder) ReplaceMessage(m request.Message, messages []byte) {
	r.ReplacementMessages = append(messages, r.RestOfChunk()[m.Len():]...)
	r.IsStopped = true
}

// BeginEdit copies the chunk up to ChunkOffset to EditedOutput. Bytes that are appended to EditedOutput next are sent in front of the
// present message.
func (r *ChunkForwarder) BeginEdit() {
	if r.EditedOutput == nil {
		r.EditedOutput = r.Scratch[:0]
	}
	r.EditedOutput = append(r.EditedOutput, r.Chunk[r.editedUpTo:r.ChunkOffset]...)
	r.editedUpTo = r.ChunkOffset
}

// OmitBytes leaves the first n bytes of the present message out of what is sent to the server. BeginEdit must have been called.
func (r *ChunkForwarder) OmitBytes(n int) { r.editedUpTo = r.ChunkOffset + n }

// WaitForAnswers stops the forwarding at the present message until the server has sent more answers.
func (r *ChunkForwarder) WaitForAnswers() {
	r.IsStopped = true
	r.NextMessageAwaitsAnswers = true
}

// FlushAndWait is like WaitForAnswers, but also sends a Flush if the server would keep its answers back until the next Sync or Flush.
func (r *ChunkForwarder) FlushAndWait() {
	r.WaitForAnswers()
	if r.Server.NeedsSync() {
		r.BeginEdit()
		r.EditedOutput = wire.AppendFlush(r.EditedOutput)
	}
}

// writeToServer sends the processed part of the chunk to the server, with its edits.
func (r *ChunkForwarder) writeToServer() {
	passed := r.Chunk[:r.ChunkOffset]
	r.Journal.RecordSent(passed)
	r.BytesSent += len(passed)
	out := passed
	guardFollows := len(passed) > 0 && r.mayGuardFollow()
	if guardFollows && r.EditedOutput == nil {
		r.EditedOutput = r.Scratch[:0]
	}
	if guardFollows || r.editedUpTo > 0 || len(r.EditedOutput) > 0 {
		r.EditedOutput = append(r.EditedOutput, passed[min(r.editedUpTo, len(passed)):]...)
		out = r.EditedOutput
	}
	if len(out) > 0 {
		r.Stats.Received += uint64(len(out)) // as in PgBouncer's SHOW STATS, this counts traffic from clients to servers
		r.guard.followsAll = false
		if guardFollows {
			r.EditedOutput = r.appendGuard(r.EditedOutput)
			out = r.EditedOutput
		}
		r.Backend.Write(out)
	}
	r.RecycleScratch(r.EditedOutput)
}
