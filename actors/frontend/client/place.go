package client

import (
	"hash/maphash"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/eventloop"
	"fencepost/internal/mono"
	"fencepost/internal/request"
)

// Place is what all sessions of a loop have in common. Each pays one pointer for it.
type Place struct {
	Deps *shared.Deps
	Loop eventloop.Loop
	Root *actor.RootContext

	Reader *request.Reader
	// StatementStore has the prepared statements of the loop's clients and server connections.
	StatementStore prepared.Store
	Counts         Counts
	// Scratch is memory for messages that are written at once.
	Scratch []byte
	// ManyLocksUntil says, by host, until when a server counts as having too many locks to list them on a guess.
	ManyLocksUntil map[string]mono.Time

	clock *eventloop.Clock
	whos  map[Who]*Who
}

// NewPlace must be called on the loop.
func NewPlace(deps *shared.Deps, loop eventloop.Loop, root *actor.RootContext) *Place {
	p := &Place{Deps: deps, Loop: loop, Root: root, clock: loop.Clock()}
	p.Reader = request.NewReader(maphash.MakeSeed())
	p.StatementStore = deps.NewStatementStore()
	p.Counts.Table.Seed = maphash.MakeSeed()
	return p
}

// Who is a client's names; immutable.
type Who struct{ User, Database string }

// Unnamed stands for a client whose startup packet has not been read.
var Unnamed Who

// Named returns the copy of w that the clients of the loop share.
func (p *Place) Named(w Who) *Who {
	if known := p.whos[w]; known != nil {
		return known
	}
	return Remember(&p.whos, w, new(w))
}

// Now is the loop's time, which stands still during a turn.
func (p *Place) Now() mono.Time { return p.clock.Now() }

// StatementLimit is max_prepared_statements.
func (p *Place) StatementLimit() int { return p.Deps.Settings.Load().MaxStatements }

// KeepScratch keeps memory for the next chunk that is rewritten, unless a large one was.
func (p *Place) KeepScratch(b []byte) {
	if b != nil && cap(b) <= 128<<10 {
		p.Scratch = b[:0]
	}
}
