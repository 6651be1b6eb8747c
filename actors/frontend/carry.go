package frontend

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/carry"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
)

// This file is the session's side of package carry.

// carry makes the connection the client's, and goes on with activate.
func (f *Frontend) carry() {
	l := f.lease
	if f.startup == nil {
		l.CorrectGreeting()
	}
	if l.Backend.HasConversions() && !f.canShareConversions() {
		l.Backend.DiscardConversions()
	}
	if f.listening == nil && carry.Fits(&l.Lease) {
		f.activate()
	} else {
		f.changeConnection()
	}
}

// changeConnection is carry for a connection that may need a change.
func (f *Frontend) changeConnection() {
	l, session := f.lease, &f.session
	c := f.neededChange()
	prelude := f.sessions.preludes.PreludeFor(c, f.Deps.Names)
	if prelude == nil {
		f.activate()
		return
	}
	f.Stats.Carried++
	session.PreferLastFor = client.MaxPreferLast
	if first := f.precedableRequest(); first != nil && f.Mode != shared.Session && f.isAtOrdinaryWork() {
		l.Backend.Precede(prelude, first, session.Told)
		f.activate()
		return
	}
	if f.opening == nil {
		f.txBegan = f.Now()
	}
	f.ask(relay.OwnMessages(relay.BeforeRequest, c.AsQueries(f.Deps.Names)), func(f *Frontend, answers []byte) { f.carried(c, relay.FirstError(answers)) })
}

func (f *Frontend) neededChange() carry.Change {
	c := carry.Needed(&f.lease.Lease, f.listening.Lend())
	if c.Removes.Has(backend.SequenceValues) && f.sequenceHold().LeavesValues(f.stashedRequest(), f.opening != nil) {
		c.Removes &^= backend.SequenceValues
	}
	return c
}

// precedableRequest returns the stashed request if something of Fencepost's own can travel in front of it, and otherwise nil.
func (f *Frontend) precedableRequest() []byte {
	if f.opening != nil && f.opening.moved != nil { // its transaction must be rebuilt in between
		return nil
	}
	first := request.UpToFirstAnswer(f.Conn.Stashed())
	if len(first) > backend.MaxPreceded || f.attempt.preludeFailed || f.reset != nil {
		return nil
	}
	return first
}

// carried goes on after the round trip for a change. e is the server's error, if any.
func (f *Frontend) carried(c carry.Change, e *pgerr.Error) {
	if e != nil {
		f.carryFailed(c, e)
		return
	}
	b, session := f.lease.Backend, &f.session
	b.NoteSettings(c.To, c.Removes)
	if c.ResetsAll() && session.Params != b.Params() { // the server's own defaults have changed since the connection was opened
		f.carry()
		return
	}
	// The server may spell a value in another way than the client has heard it.
	respelled := f.Deps.Names.Tell(backend.Told{Params: session.Params, Reports: b.Reports()}, b.Told())
	if len(respelled) > 0 && f.startup == nil {
		f.Conn.Write(respelled)
	}
	session.Params = b.Params()
	f.activate()
}

// carryFailed deals with a change that the server has refused. The error is this client's only if the connection had no settings of
// another. Those may include a time limit that has hit our query, or values that the role cannot take back one by one.
func (f *Frontend) carryFailed(c carry.Change, e *pgerr.Error) {
	l := f.lease
	b := l.Backend
	canBeReset := !b.Login().Triggered.Fragile
	hadSettings := c.From != client.NoSettings
	switch {
	case l.standby != nil:
		l.Leftovers.NeedsReset = true
		l.GiveUpOnRemoteSessions()
		f.fallBack(reads.Refused, pool.Dirty)
	case e.Code == pgerr.InsufficientPrivilege && c.Removes.Has(backend.RandomSeed|backend.UnseenLocks):
		f.retry(unfitConnection, pool.Broken) // EXECUTE may be revoked on the functions that remove these
	case f.mayGetTempBuffersElsewhere(e):
		f.retry(unfitConnection, pool.Broken)
	case c.Removes.Has(backend.RemoteSessions): // The extension may be too old, or the role may lack a privilege.
		f.retry(unfitConnection, pool.Broken)
	case !canBeReset && c.From != b.Began().Settings:
		f.retry(unfitConnection, pool.Broken)
	case canBeReset && hadSettings && !c.ResetsAll():
		b.SuspectResidue(backend.UnlistedSettings)
		f.carry()
	case e.Code == pgerr.QueryCanceled && (hadSettings || c.ResetsAll()):
		f.retry(unfitConnection, pool.Broken)
	case e.Code == pgerr.InsufficientPrivilege, e.Code == pgerr.InvalidParameterValue && c.To.Role() != "":
		f.fail(relay.WithGrantHint(pgerr.NotRestored(e, c.To.Role().Name()), string(c.AsQueries(f.Deps.Names))))
	default:
		f.fail(e) // PostgreSQL too ends a session whose startup parameters it cannot take
	}
}

// preludeFailed goes on with a client whose request the server has skipped. It tries again on another connection, with a round trip for
// the settings, so that carryFailed can find out whose fault the error is.
func (f *Frontend) preludeFailed(condition pool.Condition) {
	l := f.lease
	if l.standby != nil {
		f.Stats.Reads.Stays(reads.Refused)
	}
	l.GiveUpOnRemoteSessions()
	f.retry(failedPrelude, condition)
}

// canShareConversions reports whether the client would convert values as the connection's plans have them.
func (f *Frontend) canShareConversions() bool {
	b := f.lease.Backend
	if f.Mode == shared.Session || f.Route.Catalog == nil || f.Route.Catalog.FormatsVary.Load() {
		return false
	}
	// If the connection's formats have changed, code that could not be read may have changed them before the values were converted.
	present := backend.Formats{Params: b.Params(), Settings: b.Settings()}
	if !b.ConversionsFit(present) || !b.ConversionsFit(f.session.Formats()) {
		return false
	}
	return !slices.ContainsFunc(f.stashedRequest().Statements, func(s request.Statement) bool { return relay.SetsFormats(s.Facts) })
}
