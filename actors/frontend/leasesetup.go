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

// This file takes a lease from the grant to the client's first request. Each step usually calls the next directly. A step that needs an
// internal query continues when the server has answered:
//
//	setUpLease -> verifyBackendLogin -> matchClientRoles -> createEmptySettings (empty_settings.go) ->
//	syncSettings (settingsync.go) -> sendFirstRequest

// setUpLease is the first step after a grant. It replaces the connection if the client needs another temp_buffers than an earlier client
// has fixed on it. Otherwise it prepares the connection for commit receipts if resolve_commits is on, and adds the other features to the
// lease. The next step is verifyBackendLogin.
func (f *Frontend) setUpLease() {
	l := f.lease
	if l.OtherClientFixedTempBuffers() && f.needsOtherTempBuffers() {
		f.replaceIfTempBuffersAreFixed()
		return
	}
	if f.Route.Failover.ResolvesCommits {
		next, givesReceipts := receipts.NextSetupQuery(&l.Lease, &f.sessions.noReceipts)
		if next != nil {
			f.runFeatureQuery(next, (*Frontend).setUpLease)
			return
		}
		if givesReceipts {
			l.receipts = l.featureStorage.receipts.JoinLease(&l.Lease, &f.sessions.noReceipts)
		}
	}
	f.joinFeatures()
	if recent := &f.sessions.standbyReads; recent.ComparesCustomDefaults() && f.readsMayUseStandbys() {
		if q := recent.CustomDefaultsQuery(&l.Lease); q != nil {
			f.runFeatureQuery(q, (*Frontend).verifyBackendLogin)
			return
		}
	}
	f.verifyBackendLogin()
}

// verifyBackendLogin checks, if necessary, that a new login would still give the same session as this connection's login did. If not, the
// connection is replaced. The next step is matchClientRoles.
func (f *Frontend) verifyBackendLogin() {
	b := f.lease.Backend
	if !f.backendLoginNeedsCheck() || !b.Login().Origin.CanRecheck() {
		f.matchClientRoles()
		return
	}
	sent := f.Now()
	f.runInternalQuery(relay.NewInternalQuery(relay.BeforeRequest, b.Login().Origin.RecheckQuery(b.Session.LoginDefaults().UnreportedSettings.Role())), func(f *Frontend, answers []byte) {
		trip := catalog.RoundTrip{Sent: sent.ToTime(), Answered: f.Now().ToTime()}
		if relay.FirstError(answers) != nil || !b.Login().Origin.PassesRecheck(wire.Rows(answers), trip) {
			f.retry(unusableConnection, pool.Broken)
			return
		}
		b.Session.NoteDefaultsVerified(sent)
		f.matchClientRoles()
	})
}

// backendLoginNeedsCheck reports whether the server must be asked if the connection's login is still valid. That is so if roles may have
// changed since the last check, and that check was before the client connected. One check is enough for a client, because PostgreSQL too
// checks a login only once. Clients that stay connected thus cause no more queries. A check is also needed if the connection's roles differ
// from the client's, unless it was verified while the client waited.
//
// Clients that read on standbys need repeated checks, because any server can reload its defaults or set its clock, and the servers must
// stay comparable in both.
func (f *Frontend) backendLoginNeedsCheck() bool {
	l := f.lease
	verifiedAt := l.Backend.Session.DefaultsVerifiedAt()
	needsRecentCheck := verifiedAt <= f.connected || f.readsMayUseStandbys()
	if needsRecentCheck && l.RolesMayHaveChangedSince(verifiedAt) {
		return true
	}
	// If the roles differ, the check shows whether the connection or the client is out of date. A connection that was opened while the
	// client waited needs no check. Without this exception, a check that always fails would cause connections to be opened without end.
	hasOtherRoles := f.startup == nil && !l.LoginMatchesPreviousBackend() && l.LoginRolesDiffer()
	return hasOtherRoles && verifiedAt <= f.attempt.Enqueued
}

// matchClientRoles lets the client keep the roles and defaults that it got at its login, even if this server connection got others at its
// own login. In that case a read on a standby falls back to the primary instead. The session ends if the client's role has been dropped and
// created again. The next step is createEmptySettings.
func (f *Frontend) matchClientRoles() {
	l, session := f.lease, &f.session
	if l.standbyRead != nil && f.startup == nil && l.standbyRead.FallBackIfServersDiffer() {
		return
	}
	if f.startup == nil && f.matchClientDefaults() && l.standbyRead != nil { // The read was routed under the client's earlier settings.
		l.standbyRead.FallBackBeforeSending(reads.DefaultsDiffer)
		return
	}
	switch {
	case f.startup != nil || l.LoginMatchesPreviousBackend():
	case session.Identity.Value().ClusterID != l.Backend.Session.LoginIdentity().Value().ClusterID:
		l.CorrectReportedParams() // This call can bring back a role OID, so it must precede forgetRoleOIDs.
		f.forgetRoleOIDs()
	case !l.LoginRolesDiffer():
	case l.standbyRead != nil: // The standby may not have replayed the change of roles yet.
		l.standbyRead.FallBackBeforeSending(reads.StandbyRefused)
		return
	case l.WouldGetRecreatedRole(f.connected):
		f.checkIn(pool.Clean)
		f.fail(pgerr.RoleDroppedAndRecreated())
		return
	case session.LoginResponse == nil:
		l.PreserveClientDefaultRole()
	}
	session.Identity = l.Backend.Session.LoginIdentity()
	f.createEmptySettings()
}

// forgetRoleOIDs removes the role OIDs from the client's settings. It is called when the client moves to another cluster, as after a
// migration by logical replication, where only the names of roles are valid.
func (f *Frontend) forgetRoleOIDs() {
	if f.reset != nil {
		f.reset.SetRoleByNameInRewrites()
	}
	f.session.Settings = f.session.Settings.WithoutRoleOID()
	f.session.StartupSettings = f.session.StartupSettings.WithoutRoleOID()
}

// sendFirstRequest sends the stashed request. If the lease is for a login or for the recovery from a lost connection, it continues that
// work instead. It is called when the connection has the client's settings, or a prelude that applies them is queued.
func (f *Frontend) sendFirstRequest() {
	if f.Mode == shared.SessionMode && f.session.PreparedNames != nil {
		f.prepareStatementsOnBackend()
		return
	}
	l := f.lease
	transactionBegan := f.Now()
	if f.opening != nil {
		if f.opening.moved != nil {
			f.reopenMovedTransaction()
			return
		}
		if !f.sendDeferredBegin() {
			return
		}
		// The transaction began before the checkout, but the wait for the connection does not count as transaction time.
		transactionBegan -= f.attempt.Enqueued - f.txBegan
	}
	l.RecordParamsBeforeFirstRequest()
	f.attempt.preludeFailed = false
	switch {
	case f.startup != nil:
		f.wish()
		return
	case f.failover.IsRecovering():
		f.follow(f.failover.OnReplacementReady())
		return
	}
	f.enter(phase.Active)
	f.txBegan = transactionBegan
	l.isTimingTransaction = true
	if l.standbyRead != nil {
		l.standbyRead.IsMovableToPrimary = true
	}
	f.relayStash()
}
