package listen

import (
	"maps"
	"slices"
	"strings"

	"fencepost/actors/channels"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/settingsync"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// ListenSQLForLease returns the statements that make the leased server connection listen to the client's channels, separated by zero bytes.
// An UNLISTEN has a visible effect, and pg_listening_channels() shows the channels, only on a connection that listens to them. It returns
// "" if the lease does not need the statements, or if the connection is not one for writes. l may be nil.
func (l *Subscriptions) ListenSQLForLease() string {
	if l == nil {
		return ""
	}
	held := l.lease
	l.backendListensToAll = len(l.channels) == 0
	if l.backendListensToAll || !held.Backend.Writes() || !leaseNeedsChannels(held) {
		return ""
	}
	var sql []string
	for _, name := range slices.Sorted(maps.Keys(l.channels)) {
		sql = append(sql, "LISTEN "+channels.Quote(name))
	}
	if slices.ContainsFunc(sql, l.nameNeedsConversion) {
		sql = slices.Insert(sql, 0, settingsync.DisableEncodingConversionSQL)
	}
	l.backendListensToAll = true
	held.Backend.Session.NoteListening()
	return strings.Join(sql, "\x00")
}

// CheckMessage implements relay.Feature, and never returns an error. If the leased connection does not listen to all of the client's
// channels, it makes a pipelined request wait for the answer to the first, so that it gets a lease of its own. The reason is that only the
// first request was examined when the lease began without LISTEN statements.
func (l *Subscriptions) CheckMessage(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	if !l.backendListensToAll && r.AwaitsReadyForQuery() && m.MayBeginStatement() {
		r.WaitForAnswers()
	}
	return nil
}

// leaseNeedsChannels reports whether the server connection must listen to the client's channels. It must if the stashed request may list
// the channels, or may unlisten in a way that its text and command tags do not show. It also must if the lease may go on with requests that
// are not known yet, or if the catalog is not trusted.
func leaseNeedsChannels(l *relay.Lease) bool {
	stashed := l.Conn.Stashed()
	next := l.AnalyseRequest(stashed)
	if next.Len != len(stashed) || !l.CurrentCatalog().IsTrusted {
		return true
	}
	effects := next.IndirectSideEffects(l.CurrentCatalog().Catalog)
	mayPin := effects.Flags&(catalog.ChangesSessionObjects|catalog.LeavesHiddenState) != 0
	mayList := effects.Flags&catalog.ListsListenChannels != 0
	return mayPin || mayList || slices.ContainsFunc(next.Statements, func(s request.Statement) bool {
		mayExtendLease := s.MayOpenTransaction() || s.Facts.MayAffectSession(sqltext.MayPinSession|sqltext.LeavesInvisibleState|sqltext.LoadsLibrary)
		mayCommitBeforeAnError := s.Facts.MayAffectSession(sqltext.Listens) && len(next.Statements) > 1
		return mayExtendLease || mayCommitBeforeAnError || relay.MayUnlistenImplicitly(s.Facts.Session, &effects)
	})
}
