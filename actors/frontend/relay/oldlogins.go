package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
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
func (l *Lease) announceLoginChanges(facts sqltext.Facts) {
	if facts.Is(sqltext.Vacates | sqltext.ChangesLogins) {
		l.announceSubjects(facts)
	}
}

func (l *Lease) announceSubjects(facts sqltext.Facts) {
	if facts.Session == nil || l.Deps.Renew == nil {
		return
	}
	if facts.May(sqltext.Hidden) { // This may be a DO block, whose command tag does not show what it has done.
		l.logins.isCarriedOut = true
	}
	for _, subject := range facts.Session.Subjects {
		switch {
		case subject.Vacates:
			l.Deps.Renew(subject)
		case len(l.logins.subjects) >= sqltext.MaxNamed: // the check in each catalog_interval finds further changes
		case !slices.Contains(l.logins.subjects, subject):
			l.logins.subjects = append(l.logins.subjects, subject)
		}
	}
}

// suspectLoginChanges notes code that may change how logins begin, which no command tag would show. A function that the catalog lacks and
// a text that was not read count too. After them, a new client's first connection is checked once.
func (l *Lease) suspectLoginChanges(facts sqltext.Facts, effects catalog.Effects) {
	callsUnknownFunction := facts.May(sqltext.Calls) && effects&catalog.Unjudged != 0
	if effects&catalog.AltersLogins != 0 || callsUnknownFunction || facts.May(sqltext.TooLong) {
		l.logins.isCarriedOut = true
	}
}

// noteLoginChanges is called with the server's answers from the one on that shows a change of logins. When that transaction is over, it
// has the connections of those roles and databases replaced, and all others checked again.
// After a rollback that is needless, but harmless.
func (l *Lease) noteLoginChanges(seen *backend.Seen) {
	l.logins.isCarriedOut = true
	isOver := seen.Ready > 0 && !l.InTransaction()
	if isOver || seen.Committed {
		l.Deps.RoleDDL.Note()
	}
	if !isOver {
		return
	}
	for _, subject := range l.logins.subjects {
		l.Deps.Renew(subject)
	}
	if l.Server.Idle() { // otherwise some may be of statements that are yet to run
		l.logins = loginChanges{}
	}
}

// MustAvoid reports whether a connection must be closed instead of serving the client. That is so if a login would begin in another way
// by now, if another client may have left what nothing removes,
// or if giving it the client's settings takes a reset, which would remove what login triggers have left.
// It first brings the connection's residue up to date with the catalog.
func MustAvoid(c *client.Client, s *client.State, b *backend.Backend) bool {
	catalogWatch := c.Route.WatchFor(b)
	if b.Outmoded(catalogWatch) {
		return true
	}
	if catalogWatch != nil && catalogWatch.Known(c.Now()) == nil {
		b.SuspectMissedCode(catalogWatch, s.ReturnsTo(c, b))
	}
	if b.NeedsReview(catalogWatch) { // This comes second, so that a catalog which arrives in between is not missed by both.
		b.ReviewNewCode(catalogWatch)
	}
	foreign := b.ForeignResidue()
	if !s.ReturnsTo(c, b) {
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
		_, clientHasIt := s.Settings.Value(setting.Name)
		return !clientHasIt && !b.Began().IsSetByTrigger(setting.Name)
	}
	return foreign.Has(backend.UnlistedSettings) || slices.ContainsFunc(b.Settings().List(), mustBeReset)
}

// CorrectGreeting is called before the connection gets the client's settings. At its login, a client is greeted with the parameters that
// an earlier connection had reported. If its first connection is newer and has begun with other values, the client now gets those, in
// ParameterStatus messages. Values from its startup packet stay, unless a login trigger overrides them.
func (l *Lease) CorrectGreeting() {
	b, session := l.Backend, l.Session
	greeting := session.Greeting
	session.Greeting = nil
	triggersPin := b.Login().Triggered.Pins
	if triggersPin { // a login trigger has left state that cannot move to another connection
		session.Pins |= state.Fixed
	}
	if greeting == nil || greeting.Pool.Began == b.Began() {
		return
	}
	if !triggersPin && !b.OpenedAt().After(greeting.Pool.At) {
		return
	}
	tracked, began := l.Deps.Names, b.Began()
	keepsValue := func(name string) bool {
		if name == "client_encoding" || name == "standard_conforming_strings" {
			return true // the client has already written its request by these two
		}
		return greeting.WasAskedFor(tracked, name) && !began.IsSetByTrigger(name)
	}
	told := tracked.Renewed(session.Told, began, keepsValue)
	if changed := tracked.Tell(session.Told, told); len(changed) > 0 {
		l.Conn.Write(changed)
	}
	session.Told = told
	session.Settings = client.InitialSettings(began, greeting.WishedFor)
}
