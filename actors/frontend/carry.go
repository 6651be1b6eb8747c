package frontend

import (
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// This file gives a server connection the client's settings where they differ, and removes what other clients have left there. As a rule
// the statements for that travel in front of the client's request, as a backend.Prelude. Otherwise they take a round trip of their own.

// change is what makes a server connection a client's. It is comparable, so that the prelude for it can be remembered.
type change struct {
	// have are the connection's reported parameters, initial what they would be after RESET ALL, and want the client's.
	have, initial, want backend.Params
	// from are the connection's other settings, and to the client's.
	from, to state.Settings
	removes  backend.Residue
	// listens has LISTEN statements, with zero bytes between them. See listening.lend.
	listens string
}

func (c change) isEmpty() bool {
	hasSameSettings := c.have == c.want && c.from == c.to
	return hasSameSettings && c.removes == 0 && c.listens == ""
}

// resetsAll reports whether the change begins with state.ResetSettings.
func (c change) resetsAll() bool { return c.removes.Has(backend.UnlistedSettings) }

// statements returns the SQL for the change, without that reset and without the LISTEN statements.
func (c change) statements(tracked backend.Names) (sql []string) {
	if c.resetsAll() {
		c.have = c.have.Reset(c.initial)
		c.from = none
	}
	sql = tracked.SetStatements(c.have, c.want)
	if set := state.Change(c.from, c.to); set != "" {
		sql = append(sql, set)
	}
	for _, removal := range removals {
		if c.removes.Has(removal.residue) {
			sql = append(sql, removal.sql)
		}
	}
	return sql
}

// removals are the statements that remove residue other than settings.
var removals = []struct {
	residue backend.Residue
	sql     string
}{
	{backend.UnseenObjects, "CLOSE ALL"},
	{backend.UnseenObjects, "UNLISTEN *"},
	{backend.UnseenObjects, "DISCARD TEMP"},
	{backend.UnseenLocks, state.Unlock},
	{backend.SequenceValues, state.DiscardNumbers},
	{backend.FoldedPlans, "DISCARD PLANS"},
	{backend.RandomSeed, state.Reseed},
	{backend.RemoteSessions, state.CloseRemoteSessions},
}

// asQueries returns the change as messages for a round trip of its own.
func (c change) asQueries(tracked backend.Names) (out []byte) {
	if c.resetsAll() { // by itself, so that it lasts if the rest fails
		out = wire.AppendQuery(out, state.ResetSettings)
	}
	if sql := c.statements(tracked); len(sql) > 0 {
		out = wire.AppendQuery(out, ownsql.ReadCommitted+";"+strings.Join(sql, ";"))
	}
	if c.listens != "" { // by itself, so that the server reads it in the client's encoding
		out = appendListens(out, c.listens)
	}
	return out
}

type preludeCache = sizedCache[change, *backend.Prelude]

// preludeFor returns the change as a prelude, or nil if it takes no statement.
func (p *place) preludeFor(c change) *backend.Prelude {
	if c.isEmpty() {
		return nil
	}
	if known, found := p.preludes.entries[c]; found {
		return known
	}
	sql := c.statements(p.deps.Names)
	if c.resetsAll() {
		sql = slices.Concat(strings.Split(state.ResetSettings, ";"), sql)
	}
	if c.listens != "" {
		sql = append(sql, strings.Split(c.listens, "\x00")...)
	}
	var prelude *backend.Prelude
	bytes := len(c.listens) + internedBytes(c.have.Key(), c.initial.Key(), c.want.Key(), c.from.Key(), c.to.Key())
	if len(sql) > 0 {
		prelude = backend.NewPrelude(sql, c.to, c.removes)
		bytes += prelude.Bytes()
	}
	return p.preludes.put(c, prelude, bytes)
}

// carry makes the connection the client's, and goes on with activate.
func (f *Frontend) carry() {
	l := f.lease
	if f.startup == nil {
		l.correctGreeting()
	}
	if l.backend.HasConversions() && !f.canShareConversions() {
		l.backend.DiscardConversions()
	}
	if f.listening == nil && l.connectionFitsClient() {
		f.activate()
	} else {
		f.changeConnection()
	}
}

// connectionFitsClient reports whether the connection has the client's settings and nothing of another client's, as it has as a rule.
func (l *lease) connectionFitsClient() bool {
	b, session := l.backend, l.session
	return b.Params() == session.Params && b.Settings() == session.settings && b.ForeignResidue() == 0
}

// changeConnection is carry for a connection that may need a change.
func (f *Frontend) changeConnection() {
	l, session := f.lease, &f.session
	c := f.neededChange()
	prelude := f.preludeFor(c)
	if prelude == nil {
		f.activate()
		return
	}
	f.stats.Carried++
	session.preferLastFor = maxPreferLast
	if first := f.precedableRequest(); first != nil && f.mode != Session && f.isAtOrdinaryWork() {
		l.backend.Precede(prelude, first, session.Told)
		f.activate()
		return
	}
	if f.deferredBegin == backend.NoBegin {
		f.txBegan = f.now()
	}
	f.ask(&ownQuery{
		purpose:  beforeRequest,
		messages: c.asQueries(f.deps.Names),
		limit:    maxAnswers,
		then:     func(f *Frontend, answers []byte) { f.carried(c, firstError(answers)) },
	})
}

func (f *Frontend) neededChange() change {
	l := f.lease
	b := l.backend
	c := change{
		have:    b.Params(),
		initial: b.InitialParams(),
		want:    f.session.Params,
		from:    b.Settings(),
		to:      f.session.settings,
		removes: b.ForeignResidue(),
		listens: f.listening.lend(l),
	}
	if c.removes.Has(backend.SequenceValues) && l.leavesSequenceValues(f.stashedRequest(), f.deferredBegin != backend.NoBegin) {
		c.removes &^= backend.SequenceValues
	}
	return c
}

// precedableRequest returns the stashed request if something of Fencepost's own can travel in front of it, and otherwise nil.
func (f *Frontend) precedableRequest() []byte {
	if f.moved != nil { // its transaction must be rebuilt in between
		return nil
	}
	first := request.UpToFirstAnswer(f.conn.Stashed())
	if len(first) > backend.MaxPreceded || f.session.preludeFailed || f.session.reset != nil {
		return nil
	}
	return first
}

// carried goes on after the round trip for a change. e is the server's error, if any.
func (f *Frontend) carried(c change, e *pgerr.Error) {
	if e != nil {
		f.carryFailed(c, e)
		return
	}
	b, session := f.lease.backend, &f.session
	b.NoteSettings(c.to, c.removes)
	if c.resetsAll() && session.Params != b.Params() { // the server's own defaults have changed since the connection was opened
		f.carry()
		return
	}
	// The server may spell a value in another way than the client has heard it.
	respelled := f.deps.Names.Tell(backend.Told{Params: session.Params, Reports: b.Reports()}, b.Told())
	if len(respelled) > 0 && f.startup == nil {
		f.conn.Write(respelled)
	}
	session.Params = b.Params()
	f.activate()
}

// carryFailed deals with a change that the server has refused. The error is this client's only if the connection had no settings of
// another. Those may include a time limit that has hit our query, or values that the role cannot take back one by one.
func (f *Frontend) carryFailed(c change, e *pgerr.Error) {
	l := f.lease
	b := l.backend
	canBeReset := !b.Login().Triggered.Fragile
	hadSettings := c.from != none
	switch {
	case l.standby.isActive:
		l.leftovers.NeedsReset = true
		l.giveUpOnRemoteSessions()
		f.fallBack(reads.Refused, pool.Dirty)
	case e.Code == pgerr.InsufficientPrivilege && c.removes.Has(backend.RandomSeed|backend.UnseenLocks):
		f.waitAgain() // EXECUTE may be revoked on the functions that remove these
	case c.removes.Has(backend.RemoteSessions): // The extension may be too old, or the role may lack a privilege.
		f.waitAgain()
	case !canBeReset && c.from != b.Began().Settings:
		f.waitAgain()
	case canBeReset && hadSettings && !c.resetsAll():
		b.SuspectResidue(backend.UnlistedSettings)
		f.carry()
	case e.Code == pgerr.QueryCanceled && (hadSettings || c.resetsAll()):
		f.waitAgain()
	case e.Code == pgerr.InsufficientPrivilege, e.Code == pgerr.InvalidParameterValue && c.to.Role() != "":
		f.fail(pgerr.NotRestored(e, c.to.Role().Name()))
	default:
		f.fail(e) // PostgreSQL too ends a session whose startup parameters it cannot take
	}
}

// preludeFailed goes on with a client whose request the server has skipped. It tries again on another connection, with a round trip for
// the settings, so that carryFailed can find out whose fault the error is.
func (f *Frontend) preludeFailed(condition pool.Condition) {
	l := f.lease
	wasCancelled := l.journal.Cancelled()
	if l.standby.isActive {
		f.stats.Reads.Stays(reads.Refused)
	}
	f.conn.Stash(f.conn.Stashed()[l.unsentAfterPrelude:])
	f.rewind(l.backend.PrecededRequest())
	f.deferredBegin = l.backend.PrecedingBegin()
	l.giveUpOnRemoteSessions()
	f.giveBack(condition)
	f.session.reset = nil
	f.session.preludeFailed = true
	f.terminated = false
	if wasCancelled {
		f.refuse(pgerr.Canceled())
	} else {
		f.checkOut(f.checkout.Deadline)
	}
}
