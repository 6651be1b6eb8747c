// Package carry gives a server connection a client's settings where they differ, and removes what other clients have left there. As a
// rule the statements for that travel in front of the client's request, as a backend.Prelude. Otherwise they take a round trip of their own.
package carry

import (
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/ownsql"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Change is what makes a server connection a client's. It is comparable, so that the prelude for it can be remembered.
type Change struct {
	// have are the connection's reported parameters, initial what they would be after RESET ALL, and want the client's.
	have, initial, want backend.Params
	// From are the connection's other settings, and To the client's.
	From, To state.Settings
	Removes  backend.Residue
	// listens has LISTEN statements, with zero bytes between them. They may begin with StopConverting.
	listens string
}

func (c Change) isEmpty() bool {
	hasSameSettings := c.have == c.want && c.From == c.To
	return hasSameSettings && c.Removes == 0 && c.listens == ""
}

// ResetsAll reports whether the change begins with state.ResetSettings.
func (c Change) ResetsAll() bool { return c.Removes.Has(backend.UnlistedSettings) }

// statements returns the SQL for the change, without that reset and without the LISTEN statements.
func (c Change) statements(tracked backend.Names) (sql []string) {
	if c.ResetsAll() {
		c.have = c.have.Reset(c.initial)
		c.From = client.NoSettings
	}
	sql = tracked.SetStatements(c.have, c.want)
	if set := state.Change(c.From, c.To); set != "" {
		sql = append(sql, set)
	}
	for _, removal := range removals {
		if c.Removes.Has(removal.residue) {
			sql = append(sql, removal.sql)
		}
	}
	return sql
}

// removals are the statements that remove residue other than settings.
var removals = []struct {
	residue backend.Residue
	sql     string
}{
	{backend.UnseenObjects, "CLOSE ALL"},
	{backend.UnseenObjects, "UNLISTEN *"},
	{backend.UnseenObjects, "DISCARD TEMP"},
	{backend.UnseenLocks, state.Unlock},
	{backend.SequenceValues, state.DiscardNumbers},
	{backend.FoldedPlans, "DISCARD PLANS"},
	{backend.RandomSeed, state.Reseed},
	{backend.RemoteSessions, state.CloseRemoteSessions},
}

// AsQueries returns the change as messages for a round trip of its own.
func (c Change) AsQueries(tracked backend.Names) (out []byte) {
	if c.ResetsAll() { // by itself, so that it lasts if the rest fails
		out = wire.AppendQuery(out, state.ResetSettings)
	}
	if sql := c.statements(tracked); len(sql) > 0 {
		out = wire.AppendQuery(out, ownsql.ReadCommitted+";"+strings.Join(sql, ";"))
	}
	if c.listens != "" { // by itself, so that the server reads it in the client's encoding
		out = appendListens(out, c.listens)
	}
	return out
}

// Preludes are those that an event loop has made lately. The zero value is empty.
type Preludes struct {
	known client.SizedCache[Change, *backend.Prelude]
}

// PreludeFor returns the change as a prelude, or nil if it takes no statement.
func (p *Preludes) PreludeFor(c Change, tracked backend.Names) *backend.Prelude {
	if c.isEmpty() {
		return nil
	}
	if known, found := p.known.Get(c); found {
		return known
	}
	sql := c.statements(tracked)
	if c.ResetsAll() {
		sql = slices.Concat(strings.Split(state.ResetSettings, ";"), sql)
	}
	if c.listens != "" {
		sql = append(sql, strings.Split(c.listens, "\x00")...)
	}
	var prelude *backend.Prelude
	bytes := len(c.listens) + client.InternedBytes(c.have.Key(), c.initial.Key(), c.want.Key(), c.From.Key(), c.To.Key())
	if len(sql) > 0 {
		prelude = backend.NewPrelude(sql, c.To, c.Removes)
		bytes += prelude.Bytes()
	}
	return p.known.Put(c, prelude, bytes)
}

// StopConverting makes the server read the later messages of a transaction in its own encoding.
const StopConverting = "SET LOCAL client_encoding = 'SQL_ASCII'"

// appendListens appends the LISTEN statements of a change as Query messages.
func appendListens(out []byte, listens string) []byte {
	listens, needsServerEncoding := strings.CutPrefix(listens, StopConverting+"\x00")
	sql := strings.ReplaceAll(listens, "\x00", ";")
	if !needsServerEncoding {
		return wire.AppendQuery(out, sql)
	}
	// The server converts a whole message before it runs any statement in it.
	out = wire.AppendQuery(out, "BEGIN;"+StopConverting)
	out = wire.AppendQuery(out, sql)
	return wire.AppendQuery(out, "COMMIT")
}

// Needed returns what makes the lease's connection its client's. listens is for the field of that name.
func Needed(l *relay.Lease, listens string) Change {
	b := l.Backend
	return Change{
		have:    b.Params(),
		initial: b.InitialParams(),
		want:    l.Session.Params,
		From:    b.Settings(),
		To:      l.Session.Settings,
		Removes: b.ForeignResidue(),
		listens: listens,
	}
}

// Fits reports whether the connection has the client's settings and nothing of another client's, as it has as a rule.
func Fits(l *relay.Lease) bool {
	b, session := l.Backend, l.Session
	return b.Params() == session.Params && b.Settings() == session.Settings && b.ForeignResidue() == 0
}
