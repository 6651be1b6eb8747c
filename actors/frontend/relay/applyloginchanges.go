package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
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
	targets []sqltext.DatabaseRoleTarget
	// wasExecuted is set once the server has run, or may have run, a statement that changes how logins begin.
	wasExecuted bool
}

// noteRoleOrDatabaseDDL is called before a statement is sent. If the statement needs a database without sessions, as DROP DATABASE does,
// Deps.ReconnectAfterDDL closes the pools' connections to that database now. If the statement changes how logins begin, its target is
// remembered until the transaction ends.
func (l *Lease) noteRoleOrDatabaseDDL(facts sqltext.Facts) {
	if facts.Has(sqltext.NeedsUnusedDatabase | sqltext.ChangesLogins) {
		l.noteDDLTargets(facts)
	}
}

func (l *Lease) noteDDLTargets(facts sqltext.Facts) {
	if facts.Session == nil || l.Deps.ReconnectAfterDDL == nil {
		return
	}
	if facts.MayAffectSession(sqltext.RunsUnseenCode) { // This may be a DO block, whose command tag does not show what it has done.
		l.loginDDL.wasExecuted = true
	}
	for _, subject := range facts.Session.DDLTargets {
		switch {
		case subject.NeedsUnusedDatabase:
			l.Deps.ReconnectAfterDDL(subject)
		case len(l.loginDDL.targets) >= sqltext.MaxReportNames: // The check in each catalog_interval finds further changes.
		case !slices.Contains(l.loginDDL.targets, subject):
			l.loginDDL.targets = append(l.loginDDL.targets, subject)
		}
	}
}

// suspectLoginChanges records that a statement may run code that changes the defaults of later logins, which no command tag would show. It
// assumes the same for SQL that is too long to analyse, and for a call of a user's function while the catalog is not trusted. After any of
// these, a new client's first connection is checked once for such a change.
func (l *Lease) suspectLoginChanges(facts sqltext.Facts, effects catalog.EffectFlags) {
	callsUnknownFunction := facts.MayAffectSession(sqltext.CallsUserCode) && effects&catalog.CatalogUntrusted != 0
	if effects&catalog.AltersLoginDefaults != 0 || callsUnknownFunction || facts.MayAffectSession(sqltext.TooLong) {
		l.loginDDL.wasExecuted = true
	}
}

// publishLoginChanges is called for the server's answer to a statement that affects later logins, such as ALTER ROLE … SET, and for the
// answers that follow it. When the transaction is over, it has the connections of the affected roles and databases replaced, and this
// process's other connections checked again before they serve a new client. After a rollback that is needless, but harmless.
func (l *Lease) publishLoginChanges(seen *backend.AnswerSummary) {
	l.loginDDL.wasExecuted = true
	isOver := seen.ReadyCount > 0 && !l.InTransaction()
	if isOver || seen.Committed {
		l.Deps.RoleDDL.RecordNow()
	}
	if !isOver {
		return
	}
	for _, subject := range l.loginDDL.targets {
		l.Deps.ReconnectAfterDDL(subject)
	}
	if l.Server.Idle() { // Otherwise some targets may belong to statements that have yet to run.
		l.loginDDL = loginChanges{}
	}
}

// IsBackendUnfitForClient reports whether a connection must be closed instead of serving the client. That is the case if:
//
//   - a new login would begin with other defaults than this connection did,
//   - another client may have left state that no reset removes, perhaps through code that the catalog has shown only later, or
//   - applying the client's settings takes a reset, which would remove the state that login triggers have created.
func IsBackendUnfitForClient(c *client.Client, s *client.SessionState, b *backend.Backend) bool {
	catalogWatch := c.Route.CatalogWatchFor(b)
	if b.HasStaleLoginDefaults(catalogWatch) || b.MayHaveUnnoticedHiddenState(catalogWatch, c.ID) {
		return true
	}
	foreign := b.Session.EarlierClientLeftovers()
	if !s.WasLastUserOf(c, b) {
		foreign |= b.Session.LastClientLeftovers()
	}
	if foreign.Has(serversession.IrremovableState) {
		return true
	}
	if !b.Login().Triggered.CannotBeReset {
		return false
	}
	// A value that a login trigger has set can be restored with SET. Any other setting that the client does not have needs a RESET.
	mustBeReset := func(setting state.Setting) bool {
		_, clientHasIt := s.Settings.Value(setting.Name)
		return !clientHasIt && !b.Session.LoginDefaults().IsSetByTrigger(setting.Name)
	}
	return foreign.Has(serversession.UntrackedSettings) || slices.ContainsFunc(b.Session.UnreportedSettings().List(), mustBeReset)
}

// CorrectReportedParams updates the parameter values that a client was told at login, which came from an earlier server connection. If the
// client's first connection has begun with other values, the client now gets those in ParameterStatus messages. This happens only if that
// connection is newer than the earlier values, or pins the client. Values from the client's startup packet stay, unless a login trigger
// overrides them. client_encoding and standard_conforming_strings always stay.
//
// It also pins the client if a login trigger has left state that cannot move to another connection. It is called before the connection gets
// the client's settings.
func (l *Lease) CorrectReportedParams() {
	b, session := l.Backend, l.Session
	loginResponse := session.LoginResponse
	session.LoginResponse = nil
	triggersPin := b.Login().Triggered.PinsClient
	if triggersPin { // a login trigger has left state that cannot move to another connection
		session.Pins |= state.PinUnmovableState
	}
	if loginResponse == nil || loginResponse.PoolParams.Began == b.Session.LoginDefaults() {
		return
	}
	if !triggersPin && !b.OpenedAt().After(loginResponse.PoolParams.At) {
		return
	}
	tracked, began := l.Deps.TrackedParams, b.Session.LoginDefaults()
	keepsValue := func(name string) bool {
		if name == "client_encoding" || name == "standard_conforming_strings" {
			return true // The client has already written its request according to these two settings.
		}
		return loginResponse.WasInStartupPacket(tracked, name) && !began.IsSetByTrigger(name)
	}
	corrected := tracked.MergeWithDefaults(session.ReportedParams, began, keepsValue)
	if changed := tracked.ParameterStatusDiff(session.ReportedParams, corrected); len(changed) > 0 {
		l.Conn.Write(changed)
	}
	session.ReportedParams = corrected
	session.Settings = client.InitialSettings(began, loginResponse.RequestedSettings)
}
