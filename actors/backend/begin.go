package backend

import (
	"slices"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Begin is a BEGIN whose client has been answered, and which no server has got yet (docs/dev/decisions/0040-preludes.md).
type Begin struct {
	Form  BeginForm
	Modes sqltext.Modes
}

// BeginForm says what the client's unnamed portal is. Inside a transaction it stays until the next one replaces it.
type BeginForm uint8

// The forms.
const (
	NoBegin     BeginForm = iota
	QueryBegin            // there is none, because the BEGIN was a Query
	PortalBegin           // it is that of the BEGIN
	PingedBegin           // it is that of an empty statement after the BEGIN
	BeginForms            // the number of forms
)

// begins use the extended protocol and have no Sync. So a server that fails one skips what follows, which would otherwise commit by itself.
var begins = func() (all [sqltext.AllModes][BeginForms]Prelude) {
	for modes := range sqltext.AllModes {
		begin := wire.AppendRun(nil, "", modes.BeginSQL())
		all[modes][QueryBegin] = preludeOf(wire.AppendClose(slices.Clone(begin), wire.ObjectPortal, ""))
		all[modes][PortalBegin] = preludeOf(begin)
		all[modes][PingedBegin] = preludeOf(wire.AppendRun(slices.Clone(begin), "", ""))
	}
	return all
}()

func (g Begin) prelude() *Prelude { return &begins[g.Modes][g.Form] }

func preludeOf(messages []byte) Prelude { return Prelude{messages: messages, types: typesOf(messages)} }

// AsRequest returns the BEGIN as a request of its own.
func (g Begin) AsRequest() []byte { return wire.AppendSync(slices.Clone(g.prelude().messages)) }

// PrecedeWithBegin has a BEGIN sent in front of the request, by the rules of Precede and after a Prelude that was given to it. From here
// on the conversation is inside the transaction.
func (b *Backend) PrecedeWithBegin(begin Begin, request []byte, clientKnows Told) {
	if !b.prelude.isUnsent {
		b.Precede(&Prelude{settings: b.settings}, request, clientKnows)
	}
	b.prelude.begin = begin
	b.conversation.AssumeTransaction()
}

// PrecedingBegin is the BEGIN that has travelled with the PrecededRequest.
func (b *Backend) PrecedingBegin() Begin { return b.prelude.begin }

// BeginIsUnanswered reports whether such a BEGIN was sent, and the server has not shown that it got beyond it. A server keeps its
// answers back until the request ends or the server does. So the request has certainly not run only if there is a LastCode as well.
func (b *Backend) BeginIsUnanswered() bool {
	return b.InPrelude() && b.prelude.begin.Form != NoBegin
}
