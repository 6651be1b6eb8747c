package frontend

import (
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A pooled connection may have logged in long ago. This file keeps clients from noticing (docs/dev/decisions/0055-surroundings.md):
//
//   - A session begins as a login to the server would begin now, also after ALTER ROLE … SET or with a new login trigger.
//   - A new client is not served if the server would refuse its login now, as after REVOKE CONNECT.
//   - Idle connections of the pool do not stand in the way of DROP DATABASE and the like.

// loginChanges are the roles and databases that a lease's open transaction may have altered or dropped.
type loginChanges struct {
	subjects []sqltext.Subject
	// isCarriedOut is set once the server has carried out such a statement.
	isCarriedOut bool
}

// announceLoginChanges is called before a statement is sent. If the statement needs a database without sessions, as DROP DATABASE does,
// Renew closes the pools' connections to it now. If it changes how logins begin, its subject is remembered until the transaction ends.
func (l *lease) announceLoginChanges(facts sqltext.Facts) {
	if !facts.Is(sqltext.Vacates|sqltext.ChangesLogins) || facts.Session == nil || l.deps.Renew == nil {
		return
	}
	if facts.May(sqltext.Hidden) { // This may be a DO block, whose command tag does not show what it has done.
		l.logins.isCarriedOut = true
	}
	for _, subject := range facts.Session.Subjects {
		switch {
		case subject.Vacates:
			l.deps.Renew(subject)
		case len(l.logins.subjects) >= sqltext.MaxNamed: // the check in each catalog_interval finds further changes
		case !slices.Contains(l.logins.subjects, subject):
			l.logins.subjects = append(l.logins.subjects, subject)
		}
	}
}

// suspectLoginChanges notes code that may change how logins begin, which no command tag would show. A function that the catalog lacks and
// a text that was not read count too. After them, a new client's first connection is checked once.
func (l *lease) suspectLoginChanges(facts sqltext.Facts, effects catalog.Effects) {
	callsUnknownFunction := facts.May(sqltext.Calls) && effects&catalog.Unjudged != 0
	if effects&catalog.AltersLogins != 0 || callsUnknownFunction || facts.May(sqltext.TooLong) {
		l.logins.isCarriedOut = true
	}
}

// noteLoginChanges is called with the server's answers from the one on that shows a change of logins. When that transaction is over, it
// has the connections of those roles and databases replaced, and all others checked again.
// After a rollback that is needless, but harmless.
func (l *lease) noteLoginChanges(seen *backend.Seen) {
	l.logins.isCarriedOut = true
	isOver := seen.Ready > 0 && !l.inTransaction()
	if isOver || seen.Committed {
		l.deps.roleDDL.note()
	}
	if !isOver {
		return
	}
	for _, subject := range l.logins.subjects {
		l.deps.Renew(subject)
	}
	if l.backend.Conversation().Idle() { // otherwise some may be of statements that are yet to run
		l.logins = loginChanges{}
	}
}

// mustAvoid reports whether a connection must be closed instead of serving the client. That is so if a login would begin in another way
// by now, if another client may have left what nothing removes,
// or if giving it the client's settings takes a reset, which would remove what login triggers have left.
func (s *sessionState) mustAvoid(c *client, b *backend.Backend) bool {
	catalogWatch := c.route.watchFor(b)
	if b.Outmoded(catalogWatch) || b.MayHaveRunStickyCode(catalogWatch) && !s.returnsTo(c, b) {
		return true
	}
	foreign := b.ForeignResidue()
	if !s.returnsTo(c, b) {
		foreign |= b.OwnResidue()
	}
	if foreign.Has(backend.Irremovable) {
		return true
	}
	if !b.Login().Triggered.Fragile {
		return false
	}
	// A value that a login trigger has set can be restored with SET. Any other that the client does not have takes a RESET.
	mustBeReset := func(setting state.Setting) bool {
		_, clientHasIt := s.settings.Value(setting.Name)
		return !clientHasIt && !b.Began().IsSetByTrigger(setting.Name)
	}
	return foreign.Has(backend.UnlistedSettings) || slices.ContainsFunc(b.Settings().List(), mustBeReset)
}

// verifyLoginThenCarry makes sure that a new login would still begin as this connection's did, and then has the connection given the
// client's roles and settings.
func (f *Frontend) verifyLoginThenCarry() {
	b := f.lease.backend
	if !f.loginNeedsCheck() || !b.Login().Origin.CanBeChecked() {
		f.matchIdentityThenCarry()
		return
	}
	sent := f.loop.Now()
	f.ask(ownSQL(beforeRequest, b.Login().Origin.CheckQuery(b.Began().Settings.Role()), func(f *Frontend, answers []byte) {
		if firstError(answers) != nil || !b.Login().Origin.StillHolds(wire.Rows(answers)) {
			f.waitAgain()
			return
		}
		b.NoteVerified(sent)
		f.matchIdentityThenCarry()
	}))
}

// loginNeedsCheck reports whether the server must be asked about the connection's login. A server checks a login only once. So a check
// after the client has connected is enough for that client, and clients that stay connected cause no more queries.
func (f *Frontend) loginNeedsCheck() bool {
	l := f.lease
	verifiedAt := l.backend.VerifiedAt()
	if f.momentOf(verifiedAt) <= f.connected && l.rolesMayHaveChangedSince(verifiedAt) {
		return true
	}
	// If the roles differ, the check shows whether the connection or the client is out of date. A connection that was opened while the
	// client waited needs none, and a check that always fails would otherwise have connections opened without end.
	hasOtherRoles := f.startup == nil && !l.hasClientsIdentity() && l.beganWithOtherRoles()
	return hasOtherRoles && !verifiedAt.After(f.checkout.Enqueued)
}

// correctGreeting is called before the connection gets the client's settings. At its login, a client is greeted with the parameters that
// an earlier connection had reported. If its first connection is newer and has begun with other values, the client now gets those, in
// ParameterStatus messages. Values from its startup packet stay, unless a login trigger overrides them.
func (l *lease) correctGreeting() {
	b, session := l.backend, l.session
	greeting := session.greeting
	session.greeting = nil
	triggersPin := b.Login().Triggered.Pins
	if triggersPin { // a login trigger has left state that cannot move to another connection
		session.pins |= state.Fixed
	}
	if greeting == nil || greeting.pool.Began == b.Began() {
		return
	}
	if !triggersPin && !b.OpenedAt().After(greeting.pool.At) {
		return
	}
	tracked, began := l.deps.Names, b.Began()
	keepsValue := func(name string) bool {
		if name == "client_encoding" || name == "standard_conforming_strings" {
			return true // the client has already written its request by these two
		}
		return greeting.wasAskedFor(tracked, name) && !began.IsSetByTrigger(name)
	}
	told := tracked.Renewed(session.Told, began, keepsValue)
	if changed := tracked.Tell(session.Told, told); len(changed) > 0 {
		l.conn.Write(changed)
	}
	session.Told = told
	session.settings = initialSettings(began, greeting.wishedFor)
}

// wasAskedFor reports whether the client's startup packet has a value for a parameter.
func (g *greeting) wasAskedFor(tracked backend.Names, name string) bool {
	if _, found := g.wishedFor.Value(strings.ToLower(name)); found {
		return true
	}
	i := tracked.Index(name)
	return i >= 0 && g.tracked&(1<<i) != 0
}

// initialSettings returns the settings that a session begins with if its startup packet has asked for some. Login triggers win over that packet.
func initialSettings(began backend.Beginning, asked state.Settings) state.Settings {
	return began.Settings.Beside(asked, began.IsSetByTrigger)
}
