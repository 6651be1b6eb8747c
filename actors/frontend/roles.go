package frontend

import (
	"sync/atomic"
	"time"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/state"
)

// A session on a server keeps its roles when they are renamed, and never gets another role of the same name. This file does the same for
// a client that moves between server connections. A role that the client has set is a state.Role, which has its OID. The login user
// and the default role belong to the connection, so each lease compares them with those of the client's last connection.

// roleDDL knows when a statement that may have changed roles or their privileges has last passed this process. Roles belong to a
// whole cluster, and two shards may have the same servers, so there is one time for all of them. It is safe for any goroutine.
type roleDDL struct{ last atomic.Pointer[time.Time] }

func (d *roleDDL) note() {
	for {
		// An earlier time from another event loop must not replace a later one.
		before := d.last.Load()
		if d.last.CompareAndSwap(before, new(time.Now())) {
			return
		}
	}
}

// rolesMayHaveChangedSince reports whether what a server said about roles at that time must be checked again.
func (l *lease) rolesMayHaveChangedSince(t time.Time) bool {
	if last := l.deps.roleDDL.last.Load(); last != nil && !last.Before(t) {
		return true
	}
	return l.route.Catalog != nil && l.loop.Now().Sub(t) >= l.route.Catalog.Interval()
}

// doubtInheritedRole is called when a connection changes its client. If both have equal settings, nothing would be sent, and the server
// would never check that the login user may still take their role.
func (l *lease) doubtInheritedRole() {
	b, settings := l.backend, l.session.settings
	inheritsSettings := settings != none && b.Settings() == settings
	if inheritsSettings && settings.Role() != "" && l.rolesMayHaveChangedSince(b.RoleCheckedAt()) {
		b.DoubtRole()
	}
}

// hasClientsIdentity reports whether the connection began like the client's last one, as it has as a rule.
func (l *lease) hasClientsIdentity() bool {
	return l.session.identity == l.backend.Identity() && l.session.greeting == nil
}

// beganWithOtherRoles reports whether the connection has logged in to the client's cluster under the client's user name, and has
// still got other roles than the client.
func (l *lease) beganWithOtherRoles() bool {
	ours, theirs := l.session.identity.Value(), l.backend.Identity().Value()
	isSameLogin := ours.Cluster == theirs.Cluster && ours.UserName == theirs.UserName
	return isSameLogin && (ours != theirs || l.triggerHasSetNamesake())
}

// triggerHasSetNamesake reports whether correctGreeting would replace the role from a login trigger by another of the same name.
func (l *lease) triggerHasSetNamesake() bool {
	greeting := l.session.greeting
	return greeting != nil && greeting.pool.Began.Settings.Role().IsNamesakeOf(l.backend.Began().Settings.Role())
}

// matchIdentityThenCarry keeps the client's roles on a connection that began with others, or ends the session if it cannot.
func (f *Frontend) matchIdentityThenCarry() {
	l, session := f.lease, &f.session
	switch {
	case f.startup != nil || l.hasClientsIdentity():
	case session.identity.Value().Cluster != l.backend.Identity().Value().Cluster:
		l.correctGreeting() // It would bring back an OID.
		session.forgetRoleOIDs()
	case !l.beganWithOtherRoles():
	case l.standby.isActive: // The standby may not have replayed the change yet.
		f.leaveStandby()
		return
	case l.wouldGetNamesake(f.timeOf(f.connected)):
		f.giveBack(pool.Clean)
		f.fail(pgerr.RoleReplaced())
		return
	case session.greeting == nil:
		l.keepDefaultRole()
	}
	session.identity = l.backend.Identity()
	f.carry()
}

// leaveStandby sends a read to the primary before anything of it has gone to the standby.
func (f *Frontend) leaveStandby() {
	if f.phase == phase.Asking {
		f.fallBack(reads.Refused, pool.Clean)
		return
	}
	f.giveBack(pool.Clean)
	f.standbyChosen(f.req, reads.Refused)
}

// wouldGetNamesake reports whether the connection would make the client another role of the same name.
func (l *lease) wouldGetNamesake(connected time.Time) bool {
	ours, theirs := l.session.identity.Value(), l.backend.Identity().Value()
	isOtherUser := ours.UserOID != theirs.UserOID
	if l.session.greeting == nil {
		return isOtherUser
	}
	// This is the client's first connection. It was greeted from memory, which may have been out of date by then. So the new roles are
	// its own, unless it may have logged in before the change.
	hasNamesake := isOtherUser || ours.DefaultRole.IsNamesakeOf(theirs.DefaultRole) || l.triggerHasSetNamesake()
	return hasNamesake && l.rolesMayHaveChangedSince(connected)
}

// keepDefaultRole treats the default role of the client's earlier connections as if its startup packet had asked for it.
func (l *lease) keepDefaultRole() {
	session := l.session
	ours, theirs := session.identity.Value().DefaultRole, l.backend.Identity().Value().DefaultRole
	isOperatorsChoice := l.route.Spec.Connect != nil && theirs != state.NoRole && !theirs.IsNamesakeOf(ours)
	if isOperatorsChoice { // A new connect_query is meant for all clients.
		return
	}
	if session.startupSettings.Role() == "" {
		session.startupSettings = session.startupSettings.WithRole(ours)
	}
	if session.settings.Role() == "" {
		session.settings = session.settings.WithRole(ours)
	}
}

// forgetRoleOIDs is for a client that moves to another cluster, as after a migration by logical replication. Only names count there.
func (s *sessionState) forgetRoleOIDs() {
	if s.reset != nil {
		for _, back := range s.reset.statements {
			back.ForgetRoleOID(s.startupSettings)
		}
	}
	s.settings = s.settings.WithoutRoleOID()
	s.startupSettings = s.startupSettings.WithoutRoleOID()
}
