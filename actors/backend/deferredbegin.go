package backend

import (
	"slices"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// DeferredBegin is a BEGIN that Fencepost has answered itself, and has not yet sent to any server (docs/dev/decisions/0040-preludes.md).
type DeferredBegin struct {
	Form  BeginForm
	Modes sqltext.TxnModes
}

// BeginForm says with which messages the client sent a deferred BEGIN. That decides whether the client has an unnamed portal afterwards,
// and of which statement. Inside a transaction, the unnamed portal exists until the next one replaces it.
type BeginForm uint8

// The forms of a deferred BEGIN.
const (
	NoBegin                 BeginForm = iota
	SimpleQueryBegin                  // there is no unnamed portal, because the BEGIN was a simple Query or its request closed the portal
	ExtendedQueryBegin                // the unnamed portal belongs to the BEGIN
	BeginThenEmptyStatement           // the unnamed portal belongs to an empty statement after the BEGIN
	BeginFormCount                    // the number of forms
)

// beginPreludes holds the messages of a deferred BEGIN, by transaction modes and form. They use the extended protocol and have no Sync. If
// the BEGIN fails, the server therefore skips the request after it, which would otherwise commit by itself.
var beginPreludes = func() (all [sqltext.TxnModesCount][BeginFormCount]Prelude) {
	for modes := range sqltext.TxnModesCount {
		begin := wire.AppendParseBindExecute(nil, "", modes.BeginSQL())
		all[modes][SimpleQueryBegin] = preludeOf(wire.AppendClose(slices.Clone(begin), wire.ObjectPortal, ""))
		all[modes][ExtendedQueryBegin] = preludeOf(begin)
		all[modes][BeginThenEmptyStatement] = preludeOf(wire.AppendParseBindExecute(slices.Clone(begin), "", ""))
	}
	return all
}()

func (g DeferredBegin) prelude() *Prelude { return &beginPreludes[g.Modes][g.Form] }

func preludeOf(messages []byte) Prelude {
	return Prelude{messages: messages, messageTypes: messageTypesOf(messages)}
}

// AsStandaloneRequest returns the BEGIN as a request of its own.
func (g DeferredBegin) AsStandaloneRequest() []byte {
	return wire.AppendSync(slices.Clone(g.prelude().messages))
}

// QueueDeferredBegin arranges for begin to be sent in front of request, under the same rules as QueuePrelude. If a Prelude is already
// queued, the BEGIN follows that Prelude. From this call on, the conversation counts as being inside the transaction.
func (b *Backend) QueueDeferredBegin(begin DeferredBegin, request []byte, clientKnows serversession.ReportedParams) {
	if !b.prelude.isUnsent {
		b.QueuePrelude(&Prelude{settings: b.Session.UnreportedSettings()}, request, clientKnows)
	}
	b.prelude.begin = begin
	b.conversation.AssumeInTransaction()
}

// QueuedBegin returns the deferred BEGIN that was queued in front of the request that RequestAfterPrelude returns.
func (b *Backend) QueuedBegin() DeferredBegin { return b.prelude.begin }

// BeginIsUnanswered reports whether a deferred BEGIN was sent, and the server has not yet shown that it got past the BEGIN. The request
// after the BEGIN may still have run, because a server buffers its answers until the request ends or the server shuts down. That request
// has certainly not run only if the server has also announced its end (LastCode is set).
func (b *Backend) BeginIsUnanswered() bool {
	return b.PreludeMayStillFail() && b.prelude.begin.Form != NoBegin
}
