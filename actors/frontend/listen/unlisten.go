package listen

import (
	"maps"
	"slices"
	"strings"

	"fencepost/actors/channels"
	"fencepost/actors/frontend/carry"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// Lend returns the statements by which a server connection listens to the client's channels during a lease that needs them. Only there does
// an UNLISTEN leave a trace, and pg_listening_channels() show them. The statements have zero bytes between them.
func (l *Channels) Lend() string {
	if l == nil {
		return ""
	}
	held := l.lease
	l.lent = len(l.channels) == 0
	if l.lent || !held.Backend.Writes() || !leaseNeedsChannels(held) {
		return ""
	}
	var sql []string
	for _, name := range slices.Sorted(maps.Keys(l.channels)) {
		sql = append(sql, "LISTEN "+channels.Quote(name))
	}
	if slices.ContainsFunc(sql, l.hasTwoSpellings) {
		sql = slices.Insert(sql, 0, carry.StopConverting)
	}
	l.lent = true
	held.Backend.NoteListening()
	return strings.Join(sql, "\x00")
}

// Check implements Feature. A lease that was found to need no LISTEN statements serves only the request that was read then. So a later
// one waits for its answer, and gets a lease of its own.
func (l *Channels) Check(r *relay.Pass, m request.Message) *pgerr.Error {
	if !l.lent && r.OwesWholeRequest() && m.MayBeginStatement() {
		r.WaitForAnswers()
	}
	return nil
}

// leaseNeedsChannels reports whether the stashed request may list channels or leave them unseen, or the lease may go on with requests
// that are not known yet.
func leaseNeedsChannels(l *relay.Lease) bool {
	stashed := l.Conn.Stashed()
	next := l.ReadRequest(stashed)
	if next.Len != len(stashed) || !l.Knowledge().IsTrusted {
		return true
	}
	reach := next.Reach(l.Knowledge().Catalog)
	mayPin := reach.Does&(catalog.Keeps|catalog.Sticks) != 0
	mayList := reach.Does&catalog.ListsChannels != 0
	return mayPin || mayList || slices.ContainsFunc(next.Statements, func(s request.Statement) bool {
		mayExtendLease := s.MayOpenTransaction() || s.Facts.May(sqltext.Keeps|sqltext.Sticks|sqltext.Loads)
		mayCommitBeforeAnError := s.Facts.May(sqltext.Listens) && len(next.Statements) > 1
		return mayExtendLease || mayCommitBeforeAnError || relay.MayUnlistenUnseen(s.Facts.Session, &reach)
	})
}
