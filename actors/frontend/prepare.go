package frontend

import (
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/receipts"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// This file takes a lease from the grant to the client's first request. Each step goes on with the next, at once as a rule, and
// otherwise when the server has answered a query of Fencepost's own:
//
//	prepare -> verifyLoginThenCarry -> matchIdentityThenCarry -> carry (carry.go) -> activate

// prepare makes the connection ready for receipts if they are wanted, and has the other features join.
func (f *Frontend) prepare() {
	l := f.lease
	if l.HasForeignTempBuffers() && f.needsOtherTempBuffers() {
		f.replaceIfTempBuffersAreFixed()
		return
	}
	if f.Route.Failover.ResolvesCommits {
		next, givesReceipts := receipts.SetUp(&l.Lease, &f.sessions.noReceipts)
		if next != nil {
			f.askForFeature(next, (*Frontend).prepare)
			return
		}
		if givesReceipts {
			l.receipts = l.featureMemory.receipts.Join(&l.Lease, &f.sessions.noReceipts)
		}
	}
	f.joinFeatures()
	if recent := &f.sessions.standbyReads; recent.ComparesCustomDefaults() && f.readsMayUseStandbys() {
		if q := recent.CustomDefaultsQuery(&l.Lease); q != nil {
			f.askForFeature(q, (*Frontend).verifyLoginThenCarry)
			return
		}
	}
	f.verifyLoginThenCarry()
}

// verifyLoginThenCarry makes sure that a new login would still begin as this connection's did, and then has the connection given the
// client's roles and settings.
func (f *Frontend) verifyLoginThenCarry() {
	b := f.lease.Backend
	if !f.loginNeedsCheck() || !b.Login().Origin.CanBeChecked() {
		f.matchIdentityThenCarry()
		return
	}
	sent := f.Now()
	f.ask(relay.OwnSQL(relay.BeforeRequest, b.Login().Origin.CheckQuery(b.Began().Settings.Role())), func(f *Frontend, answers []byte) {
		trip := catalog.RoundTrip{Sent: sent.Time(), Answered: f.Now().Time()}
		if relay.FirstError(answers) != nil || !b.Login().Origin.StillHolds(wire.Rows(answers), trip) {
			f.retry(unfitConnection, pool.Broken)
			return
		}
		b.NoteVerified(sent)
		f.matchIdentityThenCarry()
	})
}

// loginNeedsCheck reports whether the server must be asked about the connection's login. A server checks a login only once. So a check
// after the client has connected is enough for that client, and clients that stay connected cause no more queries. The exception
// are clients that read on standbys, because any server can reload its defaults or set its clock, and these must stay comparable.
func (f *Frontend) loginNeedsCheck() bool {
	l := f.lease
	verifiedAt := l.Backend.VerifiedAt()
	needsRecentCheck := verifiedAt <= f.connected || f.readsMayUseStandbys()
	if needsRecentCheck && l.RolesMayHaveChangedSince(verifiedAt) {
		return true
	}
	// If the roles differ, the check shows whether the connection or the client is out of date. A connection that was opened while the
	// client waited needs none, and a check that always fails would otherwise have connections opened without end.
	hasOtherRoles := f.startup == nil && !l.HasClientsIdentity() && l.BeganWithOtherRoles()
	return hasOtherRoles && verifiedAt <= f.attempt.Enqueued
}

// matchIdentityThenCarry keeps the client's roles on a connection that began with others, or ends the session if it cannot.
func (f *Frontend) matchIdentityThenCarry() {
	l, session := f.lease, &f.session
	if l.standby != nil && f.startup == nil {
		if why := f.whyStandbyDiffers(); why != 0 {
			f.leaveStandby(why)
			return
		}
	}
	switch {
	case f.startup != nil || l.HasClientsIdentity():
	case session.Identity.Value().Cluster != l.Backend.Identity().Value().Cluster:
		l.CorrectGreeting() // It would bring back an OID.
		f.forgetRoleOIDs()
	case !l.BeganWithOtherRoles():
	case l.standby != nil: // The standby may not have replayed the change yet.
		f.leaveStandby(reads.Refused)
		return
	case l.WouldGetNamesake(f.connected):
		f.giveBack(pool.Clean)
		f.fail(pgerr.RoleReplaced())
		return
	case session.Greeting == nil:
		l.KeepDefaultRole()
	}
	session.Identity = l.Backend.Identity()
	f.carry()
}

// forgetRoleOIDs is for a client that moves to another cluster, as after a migration by logical replication. Only names count there.
func (f *Frontend) forgetRoleOIDs() {
	if f.reset != nil {
		f.reset.ForgetRoleOIDs()
	}
	f.session.Settings = f.session.Settings.WithoutRoleOID()
	f.session.StartupSettings = f.session.StartupSettings.WithoutRoleOID()
}

// activate goes on when the connection has the client's settings, or a prelude that gives them. It sends the stashed request.
func (f *Frontend) activate() {
	if f.Mode == shared.Session && f.session.Names != nil {
		f.handOverStatements()
		return
	}
	l := f.lease
	transactionBegan := f.Now()
	if f.opening != nil {
		if f.opening.moved != nil {
			f.rebuildTransaction()
			return
		}
		if !f.sendDeferredBegin() {
			return
		}
		// The transaction began before the checkout. The wait for the connection is no part of it.
		transactionBegan -= f.attempt.Enqueued - f.txBegan
	}
	l.BeforeFirstRequest()
	f.attempt.preludeFailed = false
	switch {
	case f.startup != nil:
		f.wish()
		return
	case f.loss.is(recovering):
		f.offerConnectionToRecovery()
		return
	}
	f.enter(phase.Active)
	f.txBegan = transactionBegan
	l.timesTransaction = true
	if l.standby != nil {
		l.standby.CanMove = true
	}
	f.relayStash()
}
