package client

import (
	"hash/maphash"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/request"
	"fencepost/internal/state"
)

// LoopState is the state that all sessions of an event loop share. It costs each session only one pointer.
type LoopState struct {
	Deps *shared.Deps
	Loop eventloop.Loop
	Root *actor.RootContext

	Reader *request.Reader
	// StatementStore has the prepared statements of the loop's clients and server connections.
	StatementStore prepared.Store
	QueryStats     LoopQueryStats
	// Scratch is a buffer for building messages that are written immediately.
	Scratch []byte

	clock         *eventloop.Clock
	userDatabases map[UserDatabase]*UserDatabase
	loginSettings SizedCache[state.Settings, state.Settings]
}

// NewLoopState returns the state that the sessions of an event loop share. It must be called on that loop.
func NewLoopState(deps *shared.Deps, loop eventloop.Loop, root *actor.RootContext) *LoopState {
	p := &LoopState{Deps: deps, Loop: loop, Root: root, clock: loop.Clock()}
	p.Reader = request.NewReader(maphash.MakeSeed())
	p.StatementStore = deps.NewStatementStore()
	p.QueryStats.Table.Seed = maphash.MakeSeed()
	return p
}

// UserDatabase is the user name and the database name of a client. It is immutable.
type UserDatabase struct{ User, Database string }

// UnknownUserDatabase stands for a client whose startup packet has not been read.
var UnknownUserDatabase UserDatabase

// InternUserDatabase returns the copy of w that the clients of the loop share.
func (p *LoopState) InternUserDatabase(w UserDatabase) *UserDatabase {
	if known := p.userDatabases[w]; known != nil {
		return known
	}
	return PutBounded(&p.userDatabases, w, new(w))
}

// LoginSettingsOf is catalog.LoginSettingsOf with a cache.
func (p *LoopState) LoginSettingsOf(startup state.Settings) state.Settings {
	if known, found := p.loginSettings.Get(startup); found {
		return known
	}
	login := catalog.LoginSettingsOf(startup)
	return p.loginSettings.Put(startup, login, InternedBytes(startup.Key(), login.Key()))
}

// Now returns the loop's time, which does not advance during a turn.
func (p *LoopState) Now() monotime.Time { return p.clock.Now() }

// MaxPreparedStatements returns the setting max_prepared_statements.
func (p *LoopState) MaxPreparedStatements() int { return p.Deps.Settings.Load().MaxPreparedStatements }

// RecycleScratch keeps b as the Scratch buffer for the next chunk that is rewritten, unless b is nil or large.
func (p *LoopState) RecycleScratch(b []byte) {
	if b != nil && cap(b) <= 128<<10 {
		p.Scratch = b[:0]
	}
}
