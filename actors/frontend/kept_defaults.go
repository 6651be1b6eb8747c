package frontend

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/lane"
	"fencepost/internal/monotime"
	"fencepost/internal/request"
	"fencepost/internal/state"
)

// A connected client keeps its defaults when ALTER ROLE … SET or ALTER DATABASE … SET gives newer server connections others. It takes the
// new ones only after an operator's RECONNECT (docs/dev/decisions/0144-clients-keep-their-defaults.md).

// matchClientDefaults gives the client the defaults that its connection lacks, as settings of its own. It reports whether the client's
// settings have changed. It must be called after the connection's login has been verified.
func (f *Frontend) matchClientDefaults() (hasChanged bool) {
	session, theirs := &f.session, f.lease.Backend.Login().Defaults
	isReconnected := f.lease.reconnectedAt > session.DefaultsTakenAt
	if session.Defaults == theirs && !isReconnected {
		return false
	}
	before := session.Settings
	switch {
	case !theirs.IsKnown():
	case isReconnected, !session.Defaults.IsKnown(), f.mayHaveOutdatedLoginResponse():
		f.takeBackendDefaults()
	case !session.Defaults.IsAlteredLike(theirs):
		f.keepOwnDefaults()
	case f.lease.standbyRead == nil: // The server may have reloaded its configuration, which applies to connected clients too.
		session.Defaults = theirs
	}
	return session.Settings != before
}

// hasLoggedInWithEndedDefaults reports whether the granted connection has logged in with defaults that the client has kept, and that a
// RECONNECT has ended since. The connection would hide the new defaults.
func (f *Frontend) hasLoggedInWithEndedDefaults(m *lane.Granted) bool {
	kept, theirs := f.session.KeptDefaults, m.Backend.Login().Defaults
	if kept == nil || m.ReconnectedAt <= f.session.DefaultsTakenAt {
		return false
	}
	return theirs.IsKnown() && theirs.PacketHasAny(kept.Values)
}

// checkOutWithoutKeptDefaults repeats the waiting checkout. The client takes the defaults of the connection that it then gets.
func (f *Frontend) checkOutWithoutKeptDefaults() {
	f.session.ChangeSettings(f.session.KeptDefaults.Release)
	f.session.KeptDefaults = nil
	first, _ := request.FirstMessage(f.Conn.Stashed())
	f.repeatCheckoutWith(f.chooseLoginSettings(first))
}

// mayHaveOutdatedLoginResponse reports whether this is the client's first connection, and the defaults may have changed before the client
// logged in. Its login was answered from the pool's cache, which learns of a change only when a connection is opened.
func (f *Frontend) mayHaveOutdatedLoginResponse() bool {
	if f.session.LoginResponse == nil || f.Deps.RoleDDL.SeenSince(f.connected) {
		return false
	}
	cachedAt := f.session.DefaultsTakenAt
	return f.Deps.RoleDDL.SeenSince(cachedAt) || f.Route.CatalogWatch == nil || f.connected.Sub(cachedAt) >= f.Route.CatalogWatch.ConfiguredInterval()
}

// takeBackendDefaults makes the connection's defaults the client's. A standby may lag, and a startup packet may hide a default behind the
// value that the client has kept so far. The choice is then left to the client's next connection.
func (f *Frontend) takeBackendDefaults() {
	session, theirs := &f.session, f.lease.Backend.Login().Defaults
	isInconclusive := f.lease.standbyRead != nil
	if kept := session.KeptDefaults; kept != nil {
		isInconclusive = isInconclusive || theirs.PacketHasAny(kept.Values)
		session.ChangeSettings(kept.Release)
		session.KeptDefaults = nil
	}
	session.Defaults, session.DefaultsTakenAt = theirs, monotime.Now()
	if isInconclusive {
		session.Defaults = state.Defaults{}
	}
}

// keepOwnDefaults is called for a connection whose role or database has other defaults than the client had at its login.
func (f *Frontend) keepOwnDefaults() {
	session, b := &f.session, f.lease.Backend
	theirs := b.Login().Defaults
	if session.KeptDefaults == nil {
		session.KeptDefaults = new(state.KeptDefaults)
	} else if session.KeptDefaults.ComparedWith.IsAlteredLike(theirs) {
		return
	}
	session.KeptDefaults.ComparedWith = theirs
	values := session.Defaults.ValuesToKeep(theirs)
	if values == client.NoSettings {
		return
	}
	session.LoginResponse = nil // The response was right at the time, so it needs no correction.
	isReported := f.Deps.TrackedParams.IsReportedFunc(b.Session.TrackedParams())
	session.ChangeSettings(func(s *state.SessionState) { session.KeptDefaults.Keep(values, s, isReported) })
}

// releaseRefusedDefault lets a setting follow the server if the server has refused the value that the client was to keep. It reports
// whether the error message names such a setting.
func (f *Frontend) releaseRefusedDefault(refusal string) (isReleased bool) {
	f.session.ChangeSettings(func(s *state.SessionState) { isReleased = f.session.KeptDefaults.ReleaseRefused(refusal, s) })
	return isReleased
}
