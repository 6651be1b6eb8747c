package relay

import (
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// Pass is one pass over a chunk of the client's bytes, which may begin and end anywhere in a message. Every message takes the same way:
//
//	check   the limits of the protocol and the settings, then each feature
//	edit    the client's names for statements become the connection's (statements.go, query.go)
//	note    what the message may do to the session, then each feature, then the conversation
//
// Most chunks go to the server as they are, without a copy. If a message must be changed or something must be put in front of it, the
// pass builds what the server gets in Out: see BeginEdit.
type Pass struct {
	*Lease
	scanner *wire.Scanner
	// IsSecondRun says that the request has lost a connection before.
	IsSecondRun bool

	Chunk []byte
	// Position is where the message, or the piece of one, begins that is being dealt with. All before it will be sent.
	Position int
	// message is the one that begins there.
	message request.Message
	// Out takes the place of Chunk[:editedUpTo].
	Out        []byte
	editedUpTo int

	// Text is that of the last Query or Parse, which began at textPosition. It says nothing about a message of another type.
	Text         request.Text
	textPosition int
	// unnamed is zero unless that text is the one of the client's unnamed statement.
	unnamed unnamedParse
	// Reach is what the next statement to run can do through the database's code. query.go and statements.go set it.
	Reach catalog.Reach

	// IsTracked is set if the present message, or what replaces it, has been noted in the conversation already. It needs no edit then.
	IsTracked bool
	// HasAdditions is set if messages of a feature are among those that count as the client's.
	HasAdditions bool

	// Waits stops the pass at the present message. It is also set if that is Terminate, or if Replacement takes the place of it and of
	// all that follows it. The caller then makes a pass over the replacement.
	Waits         bool
	SaidTerminate bool
	Replacement   []byte
}

// unnamedParse is a Parse of the unnamed statement that a pass has sent. A batch often has the same one many times.
type unnamedParse struct {
	body []byte
	request.Parse
	// batch is the conversation's when the Parse was sent.
	batch uint32
	// isHarmless is set once a Bind has found that the statement is plain and reaches no code. Any other statement clears it.
	isHarmless bool
}

// Begin starts a pass in this memory. firstText is that of the chunk's first message, or nil if that has not been read.
func (r *Pass) Begin(l *Lease, scanner *wire.Scanner, chunk []byte, firstText *request.Text) {
	*r = Pass{}
	r.Lease, r.scanner, r.Chunk = l, scanner, chunk
	r.textPosition = -1
	if firstText != nil {
		r.Text = *firstText
		r.textPosition = 0
	}
}

// Run goes through the chunk until it ends or the pass stops, and sends what it has dealt with. An error ends the session.
func (r *Pass) Run() (e *pgerr.Error) {
	r.Usage.BeginSending(time.Duration(r.Now()))
	if r.scanner.AtBoundary() {
		for _, feature := range r.Features {
			feature.BeginPass(r)
		}
	}
	for r.Position < len(r.Chunk) && e == nil && !r.Waits {
		switch {
		case !r.scanner.AtBoundary():
			e = r.takeRestOfMessage()
		case r.unnamed.isHarmless && r.takeRepetition():
		default:
			e = r.takeMessage()
		}
	}
	r.send()
	return e
}

// takeRestOfMessage deals with a further piece of a message that has not arrived whole.
func (r *Pass) takeRestOfMessage() *pgerr.Error {
	if r.longParse != nil && r.awaitsAnalysis() {
		r.WaitForAnswers() // NoteAnalysed ends that too
		return nil
	}
	if r.valueSearch != nil {
		if e := r.continueValueSearch(); e != nil {
			return e
		}
	}
	return r.takePiece()
}

func (r *Pass) takePiece() *pgerr.Error {
	piece, n, err := r.scanner.Next(r.Chunk[r.Position:])
	if err != nil {
		return pgerr.As(err)
	}
	r.Position += n
	if piece.Last && conversation.RunsCode[piece.Type] {
		r.MayHaveRun = true
	}
	if r.longParse != nil {
		r.continueLongParse(&piece)
	}
	if !piece.First && r.isInLongQuery {
		r.Session.Changes.AddToLongQuery(piece.Body)
		r.isInLongQuery = !piece.Last
	}
	if !r.Replay.IsRepeating {
		r.countPiece(&piece)
	}
	return nil
}

// Rest returns the chunk from the present message on.
func (r *Pass) Rest() []byte { return r.Chunk[r.Position:] }

// Replace has other messages take the place of the present one, which must be whole. They are relayed as if the client had sent them.
func (r *Pass) Replace(m request.Message, messages []byte) {
	r.Replacement = append(messages, r.Rest()[m.Len():]...)
	r.Waits = true
}

// BeginEdit copies the chunk up to the present position to Out. What is appended to Out next goes in front of the present message.
func (r *Pass) BeginEdit() {
	if r.Out == nil {
		r.Out = r.Scratch[:0]
	}
	r.Out = append(r.Out, r.Chunk[r.editedUpTo:r.Position]...)
	r.editedUpTo = r.Position
}

// LeaveOut keeps the first n bytes of the present message from the server. BeginEdit must have been called.
func (r *Pass) LeaveOut(n int) { r.editedUpTo = r.Position + n }

// WaitForAnswers stops the pass until the server has answered more.
func (r *Pass) WaitForAnswers() {
	r.Waits = true
	r.AwaitsAnswers = true
}

// FlushAndWait is WaitForAnswers for answers that the server would keep back until the next Sync or Flush.
func (r *Pass) FlushAndWait() {
	r.WaitForAnswers()
	if r.Server.NeedsSync() {
		r.BeginEdit()
		r.Out = wire.AppendFlush(r.Out)
	}
}

// send writes what the pass has dealt with to the server.
func (r *Pass) send() {
	passed := r.Chunk[:r.Position]
	r.Journal.Sent(passed)
	r.BytesSent += len(passed)
	out := passed
	if r.editedUpTo > 0 || len(r.Out) > 0 {
		r.Out = append(r.Out, passed[min(r.editedUpTo, len(passed)):]...)
		out = r.Out
	}
	if len(out) > 0 {
		r.Stats.Received += uint64(len(out)) // as in PgBouncer's SHOW STATS, this counts traffic from clients to servers
		r.Backend.Write(out)
	}
	r.KeepScratch(r.Out)
}
