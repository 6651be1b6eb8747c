package backend

import (
	"slices"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Prelude is an internal transaction that applies a client's settings to a connection. It is sent in front of the client's request, in the
// same write, and so costs no round trip. It has no Sync, so if it fails, the server skips the request too. It has committed before the
// request begins (docs/dev/decisions/0040-preludes.md). A Prelude is immutable.
type Prelude struct {
	messages     []byte
	messageTypes []byte // the type byte of each message
	// settings are the connection's settings after the prelude, and removedLeftovers is the leftover state that the prelude removes.
	settings         state.Settings
	removedLeftovers serversession.Leftovers
}

// NewPrelude makes a Prelude that runs the given statements. The other parameters say what the statements must achieve: settings are the
// connection's settings afterwards, and removes is the state left by earlier clients that they remove.
func NewPrelude(statements []string, settings state.Settings, removes serversession.Leftovers) *Prelude {
	// The isolation level is explicit because the last client's defaults still apply. Under SERIALIZABLE, READ ONLY, DEFERRABLE a SELECT
	// would wait for other transactions.
	statements = slices.Concat([]string{"BEGIN ISOLATION LEVEL READ COMMITTED"}, statements, []string{"COMMIT"})
	p := &Prelude{settings: settings, removedLeftovers: removes}
	for _, sql := range statements {
		p.messages = slices.Concat(p.messages, wire.AppendParseBindExecute(nil, "", sql))
	}
	p.messageTypes = messageTypesOf(p.messages)
	return p
}

func messageTypesOf(messages []byte) (types []byte) {
	for m := range wire.Messages(messages) {
		types = append(types, m.Type)
	}
	return types
}

// MemoryBytes is the memory that the prelude's messages take.
func (p *Prelude) MemoryBytes() int { return cap(p.messages) }

// MaxRequestAfterPrelude is the maximum size in bytes of a request that is sent after a Prelude.
const MaxRequestAfterPrelude = 32 << 10

// runningPrelude is the state of a Prelude, from QueuePrelude until the server has answered the request that follows the prelude.
type runningPrelude struct {
	Prelude
	// begin is the client's deferred BEGIN, if one is sent between the prelude and the request.
	begin DeferredBegin
	// request is a copy of the client's request, in case the server skips it.
	request     []byte
	writeBuffer []byte // reused to join the prelude and the request in one write

	isUnsent bool

	// A server sends ParameterStatus just before ReadyForQuery, and only for values that differ from its last report. These messages do not
	// show whether the prelude or the request changed a value. While mutesParamStatus is set, none of them is therefore forwarded. At the
	// end of the request, the client instead gets the values that differ from clientParams, which are the values that it knows.
	mutesParamStatus bool
	clientParams     serversession.ReportedParams
}

// QueuePrelude arranges for p to be sent in front of the next Write, which must contain all of request or its beginning. The server must
// have answered everything. Nothing more may be written while PreludeMayStillFail is true. clientKnows are the parameter values that were last
// reported to the client.
func (b *Backend) QueuePrelude(p *Prelude, request []byte, clientKnows serversession.ReportedParams) {
	b.prelude = runningPrelude{
		Prelude:      *p,
		request:      append(b.prelude.request[:0], request...),
		writeBuffer:  b.prelude.writeBuffer,
		isUnsent:     true,
		clientParams: clientKnows,
	}
}

// HasPrelude reports whether a prelude was queued, and the server has not yet answered the request that follows the prelude.
func (b *Backend) HasPrelude() bool { return b.prelude.isUnsent || b.prelude.mutesParamStatus }

// PreludeMayStillFail reports whether the prelude was sent and may still fail on the server.
func (b *Backend) PreludeMayStillFail() bool { return b.conversation.InPrelude() }

// RequestAfterPrelude returns the request that was last passed to QueuePrelude.
func (b *Backend) RequestAfterPrelude() []byte { return b.prelude.request }

// LeftoversAfterPrelude returns the state left by earlier clients that the client's next message will find. This is
// Session.EarlierClientLeftovers without the state that a pending prelude removes.
func (b *Backend) LeftoversAfterPrelude() serversession.Leftovers {
	if b.HasPrelude() {
		return b.Session.EarlierClientLeftovers() &^ b.prelude.removedLeftovers
	}
	return b.Session.EarlierClientLeftovers()
}

// ParseSettingsKey returns one string with the values of the settings that affect parsing and planning, such as DateStyle (see
// Session.ParseSettingsKey). It uses the values under which the client's next message will run, so it takes a pending prelude into account.
func (b *Backend) ParseSettingsKey() string {
	if b.HasPrelude() {
		return b.Session.ParseSettingsKey(b.prelude.clientParams.Tracked, b.prelude.settings)
	}
	return b.Session.ParseSettingsKey(b.Session.TrackedParams(), b.Session.UnreportedSettings())
}

// prependPrelude returns the messages of the prelude and of a deferred BEGIN, followed by p. It records the prelude and the BEGIN as sent.
func (b *Backend) prependPrelude(p []byte) []byte {
	r, begin := &b.prelude, b.prelude.begin.prelude()
	r.isUnsent = false
	r.mutesParamStatus = true
	b.conversation.NoteSentPrelude(begin.messageTypes)
	b.conversation.NoteSentPrelude(r.messageTypes)
	out := append(r.writeBuffer[:0], r.messages...)
	out = append(out, begin.messages...)
	out = append(out, p...)
	// An idle connection must not keep the memory of a client that had large settings.
	r.messages = nil
	if len(out) <= MaxRequestAfterPrelude {
		r.writeBuffer = out
	}
	return out
}

// abandon drops the prelude's state when the holder leaves. The conversation still knows which answers belong to the prelude.
func (r *runningPrelude) abandon() {
	r.isUnsent = false
	r.mutesParamStatus = false
}

// preludeFailed handles an error in the prelude, after which the server skips the request.
func (b *Backend) preludeFailed(seen *AnswerSummary) {
	b.prelude.mutesParamStatus = false
	b.Session.RequireReset()
	b.writeReceiptMessages(b.Receipts.NoteError())
	b.statements.Answered(wire.MsgErrorResponse)
	seen.PreludeFailed = true
	seen.mustDeliverNow = true
}

// insertMutedParamStatus ends the muting of the server's ParameterStatus messages, which are not forwarded during a prelude and its
// request. In their place it inserts one for each value that differs from what the client knows. answers must end with the request's
// ReadyForQuery, and the new messages go just before it.
func (b *Backend) insertMutedParamStatus(answers conversation.Answers, seen *AnswerSummary) conversation.Answers {
	b.prelude.mutesParamStatus = false
	known := b.prelude.clientParams
	if b.hidesReadOnlyParam() {
		known.Untracked = known.Untracked.WithValueFrom(b.Session.UntrackedParams(), serversession.ReadOnlyIndex)
	}
	if known == b.Session.ReportedParams() {
		return answers
	}
	seen.ParamsChanged = true
	reports := conversation.SplitMessages(nil, b.deps.Names.ParameterStatusDiff(known, b.Session.ReportedParams()))
	return slices.Insert(answers, len(answers)-1, reports...)
}
