package relay

import (
	"fencepost/actors/frontend/client"
	"fencepost/internal/mono"
	"fencepost/internal/state"
)

// A session on a server keeps its roles when they are renamed, and never gets another role of the same name. This file does the same for
// a client that moves between server connections. A role that the client has set is a state.Role, which has its OID. The login user
// and the default role belong to the connection, so each lease compares them with those of the client's last connection.

// RolesMayHaveChangedSince reports whether what a server said about roles at that time must be checked again.
func (l *Lease) RolesMayHaveChangedSince(t mono.Time) bool {
	if l.Deps.RoleDDL.HasPassedSince(t) {
		return true
	}
	return l.Route.Catalog != nil && l.Now().Sub(t) >= l.Route.Catalog.Interval()
}

// doubtInheritedRole is called when a connection changes its client. If both have equal settings, nothing would be sent, and the server
// would never check that the login user may still take their role.
func (l *Lease) doubtInheritedRole() {
	b, settings := l.Backend, l.Session.Settings
	inheritsSettings := settings != client.NoSettings && b.Settings() == settings
	if inheritsSettings && settings.Role() != "" && l.RolesMayHaveChangedSince(b.RoleCheckedAt()) {
		b.DoubtRole()
	}
}

// HasClientsIdentity reports whether the connection began like the client's last one, as it has as a rule.
func (l *Lease) HasClientsIdentity() bool {
	return l.Session.Identity == l.Backend.Identity() && l.Session.Greeting == nil
}

// BeganWithOtherRoles reports whether the connection has logged in to the client's cluster under the client's user name, and has
// still got other roles than the client.
func (l *Lease) BeganWithOtherRoles() bool {
	ours, theirs := l.Session.Identity.Value(), l.Backend.Identity().Value()
	isSameLogin := ours.Cluster == theirs.Cluster && ours.UserName == theirs.UserName
	return isSameLogin && (ours != theirs || l.triggerHasSetNamesake())
}

// triggerHasSetNamesake reports whether CorrectGreeting would replace the role from a login trigger by another of the same name.
func (l *Lease) triggerHasSetNamesake() bool {
	greeting := l.Session.Greeting
	return greeting != nil && greeting.Pool.Began.Settings.Role().IsNamesakeOf(l.Backend.Began().Settings.Role())
}

// WouldGetNamesake reports whether the connection would make the client another role of the same name.
func (l *Lease) WouldGetNamesake(connected mono.Time) bool {
	ours, theirs := l.Session.Identity.Value(), l.Backend.Identity().Value()
	isOtherUser := ours.UserOID != theirs.UserOID
	if l.Session.Greeting == nil {
		return isOtherUser
	}
	// This is the client's first connection. It was greeted from memory, which may have been out of date by then. So the new roles are
	// its own, unless it may have logged in before the change.
	hasNamesake := isOtherUser || ours.DefaultRole.IsNamesakeOf(theirs.DefaultRole) || l.triggerHasSetNamesake()
	return hasNamesake && l.RolesMayHaveChangedSince(connected)
}

// KeepDefaultRole treats the default role of the client's earlier connections as if its startup packet had asked for it.
func (l *Lease) KeepDefaultRole() {
	session := l.Session
	ours, theirs := session.Identity.Value().DefaultRole, l.Backend.Identity().Value().DefaultRole
	isOperatorsChoice := l.Route.Spec.Connect != nil && theirs != state.NoRole && !theirs.IsNamesakeOf(ours)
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
