package backend

import (
	"slices"

	"fencepost/internal/conversation"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Prelude is a transaction of Fencepost's own that gives a connection a client's settings. It travels in front of the client's
// request, in the same write, and so costs no round trip. It has no Sync, so a server that fails it skips the request too. It has
// committed before the request begins (docs/dev/decisions/0040-preludes.md). A Prelude is immutable.
type Prelude struct {
	messages []byte
	types    []byte // of the messages
	// settings are the connection's after the prelude, and removes is the residue that is gone by then.
	settings state.Settings
	removes  Residue
}

// NewPrelude makes a prelude of statements that lead to the given settings and remove some residue.
func NewPrelude(statements []string, settings state.Settings, removes Residue) *Prelude {
	// The last client's defaults still hold, and under SERIALIZABLE, READ ONLY, DEFERRABLE a SELECT waits for other transactions.
	statements = slices.Concat([]string{"BEGIN ISOLATION LEVEL READ COMMITTED"}, statements, []string{"COMMIT"})
	p := &Prelude{settings: settings, removes: removes}
	for _, sql := range statements {
		p.messages = slices.Concat(p.messages, wire.AppendRun(nil, "", sql))
	}
	p.types = typesOf(p.messages)
	return p
}

func typesOf(messages []byte) (types []byte) {
	for m := range wire.Messages(messages) {
		types = append(types, m.Type)
	}
	return types
}

// Bytes is the memory that the prelude's messages take.
func (p *Prelude) Bytes() int { return cap(p.messages) }

// MaxPreceded bounds a request that travels after a Prelude.
const MaxPreceded = 32 << 10

// runningPrelude is a Prelude from Precede until the server has answered the request after it.
type runningPrelude struct {
	Prelude
	// begin is the client's deferred BEGIN, if that travels between the prelude and the request.
	begin Begin
	// request is a copy of the client's request, in case the server skips it.
	request []byte
	out     []byte // memory for the write

	isUnsent bool

	// A server reports parameters just before ReadyForQuery, whoever has changed them, and only if they differ from its last report.
	// So while mutesReports is set no report passes. The client is then told what differs from clientKnows.
	mutesReports bool
	clientKnows  Told
}

// Precede has p sent in front of the next Write, which must be all of the request or its beginning. The server must have answered
// everything. Nothing more may be written while the backend is InPrelude. clientKnows are the parameters as the client has heard them.
func (b *Backend) Precede(p *Prelude, request []byte, clientKnows Told) {
	b.prelude = runningPrelude{
		Prelude:     *p,
		request:     append(b.prelude.request[:0], request...),
		out:         b.prelude.out,
		isUnsent:    true,
		clientKnows: clientKnows,
	}
}

// HasPrelude reports whether Precede was called and the server has not yet answered the request that was given to it.
func (b *Backend) HasPrelude() bool { return b.prelude.isUnsent || b.prelude.mutesReports }

// InPrelude reports whether the prelude was sent and the server may still fail it.
func (b *Backend) InPrelude() bool { return b.conversation.InPrelude() }

// PrecededRequest is the request that was last given to Precede.
func (b *Backend) PrecededRequest() []byte { return b.prelude.request }

// ResidueForRequest is the ForeignResidue that the client's next message will find, after a prelude that is on its way.
func (b *Backend) ResidueForRequest() Residue {
	if b.HasPrelude() {
		return b.foreignResidue &^ b.prelude.removes
	}
	return b.foreignResidue
}

// putPreludeInFrontOf returns the prelude's messages followed by p, and notes them as sent.
func (b *Backend) putPreludeInFrontOf(p []byte) []byte {
	r, begin := &b.prelude, b.prelude.begin.prelude()
	r.isUnsent = false
	r.mutesReports = true
	b.conversation.SentPrelude(begin.types)
	b.conversation.SentPrelude(r.types)
	out := append(r.out[:0], r.messages...)
	out = append(out, begin.messages...)
	out = append(out, p...)
	// An idle connection must not keep the memory of a client that had large settings.
	r.messages = nil
	if len(out) <= MaxPreceded {
		r.out = out
	}
	return out
}

// abandon is for a holder that leaves. The conversation still knows which answers are the prelude's.
func (r *runningPrelude) abandon() {
	r.isUnsent = false
	r.mutesReports = false
}

// preludeFailed takes an error in the prelude, after which the server skips the request.
func (b *Backend) preludeFailed(seen *Seen) {
	b.prelude.mutesReports = false
	b.needsReset = true
	b.skipExchange()
	b.statements.Answered(wire.MsgErrorResponse)
	seen.Skipped = true
	seen.endsPart = true
}

// endMutedReports takes answers that end with the request's ReadyForQuery, and puts the reports that the client needs in front of that.
func (b *Backend) endMutedReports(answers conversation.Answers, seen *Seen) conversation.Answers {
	b.prelude.mutesReports = false
	known := b.prelude.clientKnows
	if b.hidesReadOnly() {
		known.Reports = known.Reports.As(b.told.Reports, ReadOnly)
	}
	if known == b.told {
		return answers
	}
	seen.ParamsChanged = true
	reports := conversation.Split(nil, b.deps.Names.Tell(known, b.told))
	return slices.Insert(answers, len(answers)-1, reports...)
}
