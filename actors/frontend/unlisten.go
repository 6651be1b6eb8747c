package frontend

import (
	"maps"
	"slices"
	"strings"

	"fencepost/actors/channels"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// mayUnlistenUnseen reports whether a statement may leave channels that its text does not show, or not as the server spells them. r may be nil.
func mayUnlistenUnseen(r *sqltext.Report, reach catalog.Reach) bool {
	return reach.Does&(catalog.Unlistens|catalog.Opaque) != 0 ||
		r != nil && slices.ContainsFunc(r.Channels, func(c sqltext.Channel) bool { return c.Unlisten && !state.ASCII(c.Name) })
}

// stopConverting makes the server read the later messages of a transaction in its own encoding.
const stopConverting = "SET LOCAL client_encoding = 'SQL_ASCII'"

// lend returns the statements by which a server connection listens to the client's channels during a lease that may run such a statement:
// only there does an UNLISTEN leave a trace. They have zero bytes between them.
func (l *listening) lend(held *lease) string {
	if l == nil {
		return ""
	}
	l.lent = len(l.channels) == 0
	if l.lent || !held.backend.Writes() || !held.leaseMayUnlistenUnseen() {
		return ""
	}
	var sql []string
	for _, name := range slices.Sorted(maps.Keys(l.channels)) {
		sql = append(sql, "LISTEN "+channels.Quote(name))
	}
	if slices.ContainsFunc(sql, l.hasTwoSpellings) {
		sql = slices.Insert(sql, 0, stopConverting)
	}
	l.lent = true
	held.backend.NoteListening()
	return strings.Join(sql, "\x00")
}

// servesOneRequest reports whether the lease was found to need no LISTEN statements. That holds only for the request that was read then.
// So a later one waits for its answer, and gets a lease of its own. l may be nil.
func (l *listening) servesOneRequest() bool { return l != nil && !l.lent }

// leaseMayUnlistenUnseen reports whether the stashed request has such a statement, or the lease may go on with requests that are not
// known yet.
func (l *lease) leaseMayUnlistenUnseen() bool {
	stashed := l.conn.Stashed()
	next := l.readRequest(stashed)
	if next.Len != len(stashed) || !l.knowledge().isTrusted {
		return true
	}
	reach := next.Reach(l.knowledge().Catalog)
	mayPin := reach.Does&(catalog.Keeps|catalog.Sticks) != 0
	return mayPin || slices.ContainsFunc(next.Statements, func(s request.Statement) bool {
		mayExtendLease := s.MayOpenTransaction() || s.Facts.May(sqltext.Keeps|sqltext.Sticks)
		mayCommitBeforeAnError := s.Facts.May(sqltext.Listens) && len(next.Statements) > 1
		return mayExtendLease || mayCommitBeforeAnError || mayUnlistenUnseen(s.Facts.Session, reach)
	})
}

// appendListens appends the statements of lend as Query messages.
func appendListens(out []byte, listens string) []byte {
	listens, needsServerEncoding := strings.CutPrefix(listens, stopConverting+"\x00")
	sql := strings.ReplaceAll(listens, "\x00", ";")
	if !needsServerEncoding {
		return wire.AppendQuery(out, sql)
	}
	// The server converts a whole message before it runs any statement in it.
	out = wire.AppendQuery(out, "BEGIN;"+stopConverting)
	out = wire.AppendQuery(out, sql)
	return wire.AppendQuery(out, "COMMIT")
}
