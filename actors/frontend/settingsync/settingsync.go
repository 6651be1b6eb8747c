// Package settingsync applies a client's settings to a server connection where the two differ, and removes the state that other clients
// have left there. Usually the statements travel in front of the client's request, as a backend.Prelude. Otherwise they take a separate
// round trip.
package settingsync

import (
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/ownsql"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Change describes what must be done to a server connection before it can serve a client. It is comparable, so that it can be the key of a
// cached prelude.
type Change struct {
	// These are three sets of values for the parameters that the server reports: the connection's present values (have), its values after
	// RESET ALL (initial), and the client's values (want).
	have, initial, want serversession.ParamValues
	// From are the connection's settings that the server does not report, and To are the client's.
	From, To          state.Settings
	LeftoversToRemove serversession.Leftovers
	// listenSQL has LISTEN statements, with zero bytes between them. They may begin with DisableEncodingConversionSQL.
	listenSQL string
}

func (c Change) isEmpty() bool {
	hasSameSettings := c.have == c.want && c.From == c.To
	return hasSameSettings && c.LeftoversToRemove == 0 && c.listenSQL == ""
}

// BeginsWithResetAll reports whether the change begins with state.ResetSettingsSQL.
func (c Change) BeginsWithResetAll() bool {
	return c.LeftoversToRemove.Has(serversession.UntrackedSettings)
}

// statements returns the SQL for the change, without state.ResetSettingsSQL and without the LISTEN statements.
func (c Change) statements(tracked serversession.TrackedParamNames) (sql []string) {
	if c.BeginsWithResetAll() {
		c.have = c.have.AfterResetAll(c.initial)
		c.From = client.NoSettings
	}
	sql = tracked.SetStatements(c.have, c.want)
	if set := state.Change(c.From, c.To); set != "" {
		sql = append(sql, set)
	}
	for _, removal := range leftoverRemovals {
		if c.LeftoversToRemove.Has(removal.residue) {
			sql = append(sql, removal.sql)
		}
	}
	return sql
}

// leftoverRemovals are the statements that remove leftover state other than settings.
var leftoverRemovals = []struct {
	residue serversession.Leftovers
	sql     string
}{
	{serversession.UntrackedObjects, "CLOSE ALL"},
	{serversession.UntrackedObjects, "UNLISTEN *"},
	{serversession.UntrackedObjects, "DISCARD TEMP"},
	{serversession.UntrackedLocks, state.AdvisoryUnlockAllSQL},
	{serversession.SequenceValues, state.DiscardSequencesSQL},
	{serversession.ConstantFoldedPlans, "DISCARD PLANS"},
	{serversession.RandomSeed, state.ReseedRandomSQL},
	{serversession.FDWSessions, state.DisconnectFDWSQL},
}

// AsQueries returns the change as Query messages, for a separate round trip.
func (c Change) AsQueries(tracked serversession.TrackedParamNames) (out []byte) {
	if c.BeginsWithResetAll() { // A separate Query, so that the reset lasts if the rest fails.
		out = wire.AppendQuery(out, state.ResetSettingsSQL)
	}
	if sql := c.statements(tracked); len(sql) > 0 {
		out = wire.AppendQuery(out, ownsql.SetReadCommitted+";"+strings.Join(sql, ";"))
	}
	if c.listenSQL != "" { // A separate Query, so that the server reads it in the client's encoding.
		out = appendListens(out, c.listenSQL)
	}
	return out
}

// PreludeCache holds the preludes that an event loop has built recently. The zero value is an empty cache.
type PreludeCache struct {
	known client.SizedCache[Change, *backend.Prelude]
}

// PreludeFor returns the change as a prelude, or nil if the change needs no statement.
func (p *PreludeCache) PreludeFor(c Change, tracked serversession.TrackedParamNames) *backend.Prelude {
	if c.isEmpty() {
		return nil
	}
	if known, found := p.known.Get(c); found {
		return known
	}
	sql := c.statements(tracked)
	if c.BeginsWithResetAll() {
		sql = slices.Concat(strings.Split(state.ResetSettingsSQL, ";"), sql)
	}
	if c.listenSQL != "" {
		sql = append(sql, strings.Split(c.listenSQL, "\x00")...)
	}
	var prelude *backend.Prelude
	bytes := len(c.listenSQL) + client.InternedBytes(c.have.Key(), c.initial.Key(), c.want.Key(), c.From.Key(), c.To.Key())
	if len(sql) > 0 {
		prelude = backend.NewPrelude(sql, c.To, c.LeftoversToRemove)
		bytes += prelude.MemoryBytes()
	}
	return p.known.Put(c, prelude, bytes)
}

// DisableEncodingConversionSQL makes the server read the later messages of a transaction in its own encoding.
const DisableEncodingConversionSQL = "SET LOCAL client_encoding = 'SQL_ASCII'"

// appendListens appends the LISTEN statements of a change as Query messages.
func appendListens(out []byte, listens string) []byte {
	listens, needsServerEncoding := strings.CutPrefix(listens, DisableEncodingConversionSQL+"\x00")
	sql := strings.ReplaceAll(listens, "\x00", ";")
	if !needsServerEncoding {
		return wire.AppendQuery(out, sql)
	}
	// The server converts a whole message before it runs any statement in it.
	out = wire.AppendQuery(out, "BEGIN;"+DisableEncodingConversionSQL)
	out = wire.AppendQuery(out, sql)
	return wire.AppendQuery(out, "COMMIT")
}

// NeededChange returns the Change that the lease's connection needs before it serves the lease's client. The parameter listens has the
// LISTEN statements, in the format of Change.listenSQL.
func NeededChange(l *relay.Lease, listens string) Change {
	b := l.Backend
	return Change{
		have:              b.Session.TrackedParams(),
		initial:           b.Session.ParamsAfterReset(),
		want:              l.Session.Tracked,
		From:              b.Session.UnreportedSettings(),
		To:                l.Session.Settings,
		LeftoversToRemove: b.Session.EarlierClientLeftovers(),
		listenSQL:         listens,
	}
}

// IsInSync reports whether the connection already has the client's settings and no leftover state of another client. That is the usual
// case.
func IsInSync(l *relay.Lease) bool {
	b, session := l.Backend, l.Session
	return b.Session.TrackedParams() == session.Tracked && b.Session.UnreportedSettings() == session.Settings && b.Session.EarlierClientLeftovers() == 0
}
