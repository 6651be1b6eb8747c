package relay

import (
	"fencepost/actors/frontend/client"
	"fencepost/internal/monotime"
	"fencepost/internal/state"
)

// A PostgreSQL session keeps its roles when they are renamed, and never switches to another role of the same name. This file gives the same
// guarantee to a client that moves between server connections. A role that the client has set is a state.Role, which includes its OID. The
// login user and the default role belong to the connection, so each lease compares them with those of the client's last connection.

// RolesMayHaveChangedSince reports whether information about roles that a server gave at the time t must be checked again. It must if DDL
// for roles has been seen since, or if the catalog watch's interval has passed.
func (l *Lease) RolesMayHaveChangedSince(t monotime.Time) bool {
	if l.Deps.RoleDDL.SeenSince(t) {
		return true
	}
	return l.Route.CatalogWatch != nil && l.Now().Sub(t) >= l.Route.CatalogWatch.ConfiguredInterval()
}

// recheckInheritedRole makes the server check again that the login user may take the client's role, if roles may have changed. It does so
// by having the role set again. It is called when a connection passes to another client. If both clients have equal settings, nothing would
// otherwise be sent, and the server would never check.
func (l *Lease) recheckInheritedRole() {
	b, settings := l.Backend, l.Session.Settings
	inheritsSettings := settings != client.NoSettings && b.Session.UnreportedSettings() == settings
	if inheritsSettings && settings.Role() != "" && l.RolesMayHaveChangedSince(b.Session.RoleCheckedAt()) {
		b.Session.RequireSetRoleAgain(l.Now())
	}
}

// LoginMatchesPreviousBackend reports whether the connection began with the same user and role (catalog.LoginUserAndRole) as the client's last
// connection, which is the usual case. It is false for the client's first connection.
func (l *Lease) LoginMatchesPreviousBackend() bool {
	return l.Session.Identity == l.Backend.Session.LoginIdentity() && l.Session.LoginResponse == nil
}

// LoginRolesDiffer reports whether the connection's login resulted in other roles than the client has, for example because a role was
// dropped and created again. It is false unless the connection has logged in to the client's cluster under the client's user name.
func (l *Lease) LoginRolesDiffer() bool {
	ours, theirs := l.Session.Identity.Value(), l.Backend.Session.LoginIdentity().Value()
	isSameLogin := ours.ClusterID == theirs.ClusterID && ours.UserNameHash == theirs.UserNameHash
	return isSameLogin && (ours != theirs || l.triggerSetRecreatedRole())
}

// triggerSetRecreatedRole reports whether a login trigger has set one role on this connection, while the client's login was answered with a
// different role of the same name. CorrectReportedParams would then swap the client's role for this connection's.
func (l *Lease) triggerSetRecreatedRole() bool {
	response := l.Session.LoginResponse
	return response != nil && response.PoolParams.Began.UnreportedSettings.Role().IsOtherRoleWithSameName(l.Backend.Session.LoginDefaults().UnreportedSettings.Role())
}

// WouldGetRecreatedRole reports whether this connection would give the client a different role that has the same name as the client's role.
// The argument is the time at which the client connected.
func (l *Lease) WouldGetRecreatedRole(connected monotime.Time) bool {
	ours, theirs := l.Session.Identity.Value(), l.Backend.Session.LoginIdentity().Value()
	isOtherUser := ours.UserOID != theirs.UserOID
	if l.Session.LoginResponse == nil {
		return isOtherUser
	}
	// This is the client's first connection. Its login was answered from cached parameters, which may have been out of date by then. So the
	// new roles are the client's own, unless the client may have logged in before the roles changed.
	hasNamesake := isOtherUser || ours.DefaultRole.IsOtherRoleWithSameName(theirs.DefaultRole) || l.triggerSetRecreatedRole()
	return hasNamesake && l.RolesMayHaveChangedSince(connected)
}

// PreserveClientDefaultRole treats the default role of the client's earlier connections as if its startup packet had asked for it. It does
// nothing if the pool has a connect_query and this connection has begun with a role of another name.
func (l *Lease) PreserveClientDefaultRole() {
	session := l.Session
	ours, theirs := session.Identity.Value().DefaultRole, l.Backend.Session.LoginIdentity().Value().DefaultRole
	isOperatorsChoice := l.Route.Spec.Connect != nil && theirs != state.NoRole && !theirs.IsOtherRoleWithSameName(ours)
	if isOperatorsChoice { // A new connect_query is meant for all clients.
		return
	}
	if session.StartupSettings.Role() == "" {
		session.StartupSettings = session.StartupSettings.WithRole(ours)
	}
	if session.Settings.Role() == "" {
		session.Settings = session.Settings.WithRole(ours)
	}
}
