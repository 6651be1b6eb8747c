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

// A pooled connection may have logged in long ago. This file keeps clients from noticing (docs/decisions/0055-surroundings.md):
//
//   - A session begins as a login to the server would begin now, also after ALTER ROLE … SET or with a new login trigger.
//   - Idle connections of the pool do not stand in the way of DROP DATABASE and the like.

// loginChanges are the roles and databases that a lease's open transaction may have altered or dropped.
type loginChanges struct {
	subjects []sqltext.Subject
	// isCarriedOut is set once the server has carried out such a statement.
	isCarriedOut bool
}

// announceLoginChanges notes a statement that is about to be sent. Connections that it would wait for are closed meanwhile.
func (l *lease) announceLoginChanges(facts sqltext.Facts) {
	if !facts.Is(sqltext.Vacates|sqltext.ChangesLogins) || facts.Session == nil || l.deps.Renew == nil {
		return
	}
	for _, subject := range facts.Session.Subjects {
		switch {
		case subject.Vacates:
			l.deps.Renew(subject)
		case len(l.logins.subjects) < sqltext.MaxNamed && !slices.Contains(l.logins.subjects, subject):
			l.logins.subjects = append(l.logins.subjects, subject)
		}
	}
}

// noteLoginChanges has connections renewed when a transaction that has changed their logins is over.
func (l *lease) noteLoginChanges(seen backend.Seen) {
	l.logins.isCarriedOut = l.logins.isCarriedOut || seen.ChangedLogins
	if !l.logins.isCarriedOut || seen.Ready == 0 || l.inTransaction() {
		return
	}
	for _, subject := range l.logins.subjects {
		l.deps.Renew(subject)
	}
	if l.backend.Tracker().Idle() { // otherwise some may be of statements that are yet to run
		l.logins = loginChanges{}
	}
}

// mustAvoid reports whether a connection must be closed instead of serving the client. That is so if a login would begin in another way
// by now, or if giving it the client's settings takes a reset, which would remove what login triggers have left.
func (s *sessionState) mustAvoid(c *client, b *backend.Backend) bool {
	if b.Outmoded(c.route.watchFor(b)) {
		return true
	}
	if !b.Login().Triggered.Fragile {
		return false
	}
	foreign := b.ForeignResidue()
	if !s.returnsTo(c, b) {
		foreign |= b.OwnResidue()
	}
	mustBeReset := func(setting state.Setting) bool {
		_, clientHasIt := s.settings.Value(setting.Name)
		return !clientHasIt && !b.Began().Sets(setting.Name)
	}
	return foreign.Has(backend.UnlistedSettings) || slices.ContainsFunc(b.Settings().List(), mustBeReset)
}

// verifyLoginThenCarry is for a lease that does not read the catalog, which would show whether logins still begin as this connection's
// did. Once in each catalog_interval it asks the server just that.
func (f *Frontend) verifyLoginThenCarry() {
	b := f.lease.backend
	if b.Login().Origin.Known() && f.loop.Now().Sub(b.VerifiedAt()) >= f.route.Catalog.Interval() {
		f.ask(ownSQL(beforeRequest, catalog.LoginQuery, (*Frontend).loginVerified))
		return
	}
	f.carry()
}

func (f *Frontend) loginVerified(answers []byte) {
	b := f.lease.backend
	b.NoteVerified()
	for m := range wire.Messages(answers) {
		if m.Type != wire.MsgDataRow {
			continue
		}
		if row, _ := wire.Columns(m.Body, catalog.LoginColumns); !catalog.ReadLogin(row).BeginsLike(b.Login().Origin) {
			f.waitAgain()
			return
		}
	}
	f.carry()
}

// meetClient is called before the connection gets the client's settings. A client that has made no request yet was greeted with what an
// earlier connection had reported. If this connection is newer and has begun in another way, the client now begins in that way too.
func (l *lease) meetClient() {
	b, session := l.backend, l.session
	greeting := session.greeting
	session.greeting = nil
	triggersPin := b.Login().Triggered.Pins
	if triggersPin {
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
		return greeting.wasAskedFor(tracked, name) && !began.Sets(name)
	}
	told := tracked.Renewed(session.Told, began, keepsValue)
	if changed := tracked.Tell(session.Told, told); len(changed) > 0 {
		l.conn.Write(changed)
	}
	session.Told = told
	session.settings = over(began, greeting.wishedFor)
}

// wasAskedFor reports whether the client's startup packet has a value for a parameter.
func (g *greeting) wasAskedFor(tracked backend.Names, name string) bool {
	if _, found := g.wishedFor.Value(strings.ToLower(name)); found {
		return true
	}
	i := tracked.Index(name)
	return i >= 0 && g.tracked&(1<<i) != 0
}

// over returns the settings that a session begins with if its startup packet has asked for some. Login triggers win over that packet.
func over(began backend.Beginning, asked state.Settings) state.Settings {
	return began.Settings.Beside(asked, began.Sets)
}
