package frontend

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/eventloop"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// This file keeps a client off the connections on which other clients have created a custom setting, if the client has never set it and
// runs code that tells NULL from an empty string (relay/unset_settings.go).

// settingToAvoid returns a custom setting that b has and the client lacks, and that the requests in p test, or "". If a transaction block
// goes on after them, and in session mode, a setting that they do not use may count too, because a later test could not change the
// connection. isGuess says so.
func (f *Frontend) settingToAvoid(b *backend.Backend, p []byte, inTransaction bool) (name string, isGuess bool) {
	for _, candidate := range b.Session.CustomSettings() {
		if f.session.HasCustomSetting(candidate) || f.mayHaveUnsavedValue(b, candidate) {
			continue
		}
		use, staysOpen := f.firstSettingUse(candidate, p, inTransaction)
		keepsConnection := staysOpen || f.session.InSessionMode
		switch {
		case use == relay.TestsSetting:
			return candidate, false
		case use == relay.NoSettingUse && keepsConnection && f.expectsTestOf(candidate):
			name = candidate
		}
	}
	return name, name != ""
}

// mayHaveUnsavedValue reports whether the client's opaque code may have left a value on b under a name for which no inspection has asked.
func (f *Frontend) mayHaveUnsavedValue(b *backend.Backend, name string) bool {
	if !f.session.CustomSettings.HasRunOpaqueCode || !f.session.WasLastUserOf(&f.Client, b) {
		return false
	}
	return !slices.Contains(f.Route.CatalogWatchFor(b).CustomSettingNames(), name)
}

// firstSettingUse returns what the requests in p do first with a custom setting. staysOpen says that they run a statement in a transaction
// block that may go on. A lone BEGIN does not count, because the connection can still be changed after it.
func (f *Frontend) firstSettingUse(name string, p []byte, inTransaction bool) (use relay.SettingUse, staysOpen bool) {
	for len(p) > 0 {
		next := f.Reader.Read(p, f.session.PreparedLookup(), nil)
		if use := relay.FirstSettingUse(name, next, p, f.latestCatalog()); use != relay.NoSettingUse {
			return use, false
		}
		for _, s := range next.Statements {
			inTransaction = inTransaction || s.MayOpenTransaction()
			ends := s.Facts.Kind == sqltext.KindCommit || s.Facts.Kind == sqltext.KindRollback || s.Facts.Has(sqltext.FinishesByEndingTxn)
			inTransaction = inTransaction && !ends
			staysOpen = inTransaction && (staysOpen || !request.OnlyControlsTransaction(s.Facts))
		}
		if !next.IsComplete() {
			break
		}
		p = p[next.Len:]
	}
	return relay.NoSettingUse, staysOpen
}

func (f *Frontend) expectsTestOf(name string) bool {
	own := &f.session.CustomSettings
	if own.Guessed == name || own.TestedTooLate.Has(name) {
		return true
	}
	return slices.Contains(f.latestCatalog().SettingsTested(), name) && f.Route.CatalogWatch.SettingAvoidance.IsAdvised(relay.SettingKey(name))
}

// declinesForCustomSetting reports whether a granted connection has a setting that the stashed requests must avoid, and remembers that.
func (f *Frontend) declinesForCustomSetting(b *backend.Backend) bool {
	if !f.isAtOrdinaryWork() {
		return false
	}
	name, isGuess := f.settingToAvoid(b, f.Conn.Stashed(), f.opening != nil)
	if name == "" {
		return false
	}
	own := &f.session.CustomSettings
	if isGuess {
		own.Guessed = name
	}
	own.AvoidsThoseOfOthers = true
	return true
}

// checkOutSparedInstead gives b back, and asks for one of the connections that the pool keeps for clients which have declined one.
func (f *Frontend) checkOutSparedInstead(b *backend.Backend, owner *eventloop.ActorAddress) {
	a := f.attempt
	owner.Send(f.Root, &lane.Checkin{Backend: b, Condition: pool.Clean, Unused: true})
	f.req++
	a.Req = f.req
	a.WantsSpared = true
	f.lane.Send(f.Root, &a.Checkout)
}

// tryMoveForCustomSetting ends the lease if the request p follows a lone BEGIN, and needs a connection without one of the present one's
// settings. It reports whether it has done so.
func (f *Frontend) tryMoveForCustomSetting(p []byte) bool {
	l := f.lease
	const longestBegin = 512
	if l.BytesSent > longestBegin || !f.mayMoveAfterBegin() {
		return false
	}
	if name, _ := f.settingToAvoid(l.Backend, p, true); name == "" || f.loneBeginSQL() == nil {
		return false
	}
	f.session.CustomSettings.AvoidsThoseOfOthers = true
	f.moveAfterBegin(p, pool.Dirty)
	return true
}
