package frontend

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/channels"
	"fencepost/internal/catalog"
	"fencepost/internal/charset"
	"fencepost/internal/pgerr"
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
		spelt, err := charset.Convert(name, l.serverEncoding, l.clientEncoding)
		if err != nil { // its client has changed to an encoding that lacks the name
			return ""
		}
		sql = append(sql, "LISTEN "+channels.Quote(spelt))
	}
	l.lent = true
	held.backend.NoteListening()
	return strings.Join(sql, "\x00")
}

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
		return mayExtendLease || mayUnlistenUnseen(s.Facts.Session, reach)
	})
}

// noteEncodings takes them from a server that is at one with its client.
func (l *listening) noteEncodings(b *backend.Backend) {
	if l.params != b.Params() {
		l.params, l.serverEncoding, l.clientEncoding = b.Params(), b.Login().Params["server_encoding"], l.deps.Names.Value(b.Params(), "client_encoding")
	}
}

// channel is the server's spelling of a name in the client's encoding.
func (l *listening) channel(name string) (string, error) {
	return charset.Convert(name, l.clientEncoding, l.serverEncoding)
}

// appendTranslated appends a NotificationResponse that is in the server's encoding, in the client's.
func (l *listening) appendTranslated(out, m []byte) ([]byte, *pgerr.Error) {
	const head = wire.HeaderSize + 4 // with the process that has notified
	if l.serverEncoding == l.clientEncoding {
		return append(out, m...), nil
	}
	texts, err := charset.Convert(string(m[head:]), l.serverEncoding, l.clientEncoding)
	if err != nil {
		return out, pgerr.NotificationUntranslatable(err)
	}
	out = binary.BigEndian.AppendUint32(append(out, m[0]), uint32(head-1+len(texts)))
	return append(append(out, m[wire.HeaderSize:head]...), texts...), nil
}
