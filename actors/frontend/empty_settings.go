package frontend

import (
	"slices"

	"fencepost/actors/frontend/relay"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A custom setting that a client has once set reads as an empty string for the rest of its session. This file creates such a setting on a
// connection that lacks it. That happens only for a request that tells the empty string from NULL, because no reset removes the setting,
// and other clients may have to avoid the connection afterwards (unset_settings.go).

// createEmptySettings is a step of a lease's setup. The next step is syncSettings.
func (f *Frontend) createEmptySettings() {
	names := f.missingSettingsTestedBy(f.Conn.Stashed())
	if len(names) == 0 || !f.isAtOrdinaryWork() {
		f.syncSettings()
		return
	}
	q := relay.NewInternalQuery(relay.BeforeRequest, ownsql.Prologue+state.CreateSettingsSQL(names))
	q.OnResult = f.recordCreatedSettings(names)
	f.runFeatureQuery(q, (*Frontend).syncSettings)
}

// tryCreateEmptySettingsBefore is like createEmptySettings, for a later request of the lease. It reports whether the requests in p wait.
func (f *Frontend) tryCreateEmptySettingsBefore(p []byte) bool {
	l := f.lease
	if !f.isReadyForInternalQuery() || l.Server.TxStatus() == wire.TxFailed {
		return false
	}
	names := f.missingSettingsTestedBy(p)
	if len(names) == 0 {
		return false
	}
	f.Conn.Stash(p)
	q := l.NewQueryBetweenRequests(state.CreateSettingsSQL(names))
	q.OnResult = f.recordCreatedSettings(names)
	f.runFeatureQuery(q, (*Frontend).resumeAfterInternalQuery)
	return true
}

// missingSettingsTestedBy returns the custom settings that the requests in p test, that exist for the client without a value, and that its
// connection may lack.
func (f *Frontend) missingSettingsTestedBy(p []byte) (names []string) {
	for _, name := range f.session.CustomSettings.Existing {
		if f.lease.Backend.Session.HasExistingSetting(name) {
			continue
		}
		if _, hasValue := f.session.Settings.Value(name); hasValue {
			continue
		}
		if use, _ := f.firstSettingUse(name, p, false); use == relay.TestsSetting {
			names = append(names, name)
		}
	}
	return names
}

// recordCreatedSettings returns the callback for the answers to state.CreateSettingsSQL. The client gives up a name that the server refuses,
// or that the connection has no room to record, so that the query is not repeated without end.
func (f *Frontend) recordCreatedSettings(names []string) func(answers []byte) *pgerr.Error {
	return func(answers []byte) *pgerr.Error {
		server, own := &f.lease.Backend.Session, &f.session.CustomSettings
		for _, name := range names {
			if relay.FirstError(answers) == nil {
				server.NoteExistingSetting(name)
			}
			if !server.HasExistingSetting(name) {
				own.Existing = slices.DeleteFunc(own.Existing, func(other string) bool { return other == name })
			}
		}
		return nil
	}
}
