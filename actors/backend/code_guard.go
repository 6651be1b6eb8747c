package backend

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend/cleanup"
	"fencepost/actors/backend/codeguard"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// This file connects Backend.Guard to the login, the socket and the holder.

// queryGuard returns the rows for codeguard.Guard.Start. A server that refuses the query gives too few rows, and no error.
func queryGuard(ctx context.Context, c *pgconn.PgConn, t Target) ([][][]byte, error) {
	if !t.IsGuarded || isPoolerConsole(c) {
		return nil, nil
	}
	rows, err := queryRows(ctx, c, codeguard.LoginQuery(t.Catalog.LatestCatalog().HasDomains()))
	if err != nil && c.IsClosed() {
		return nil, fmt.Errorf("start the guard against new code: %w", err)
	}
	return rows, nil
}

// CatalogNeed says how recent a catalog must be to have all the code that the server process may have run.
func (b *Backend) CatalogNeed() catalogcache.Need {
	return catalogcache.Need{Host: b.Host(), Since: b.Guard.CatalogNeededSince()}
}

// ClientNeedsCurrentCatalog is ClientState.NeedsCurrentCatalog for the present client, if there is one.
func (b *Backend) ClientNeedsCurrentCatalog() bool {
	return b.holding.client != nil && b.holding.client.NeedsCurrentCatalog()
}

// MayHaveUnnoticedHiddenState reports whether another client than the given one may have left hidden state through code that w has found
// only after the connection was opened.
func (b *Backend) MayHaveUnnoticedHiddenState(w *catalogcache.Watch, client uint64) bool {
	return b.opened < w.HiddenStateFoundAt() && b.Session.HasServedOthersThan(client)
}

// AppendGuard appends a run of the guard to out. The holder must write it behind all messages that the conversation has recorded, and gets
// AnswerSummary.GuardAnswered for it.
func (b *Backend) AppendGuard(out []byte, options codeguard.Options) []byte {
	b.conversation.NoteSentTrailer(&b.Guard)
	return b.Guard.AppendRun(out, options)
}

// receiveInTrailer takes one answer while the server answers a trailer, such as the guard. It returns 0 if the answer must wait.
func (b *Backend) receiveInTrailer(one conversation.Answers) (taken int) {
	a := &one[0]
	concernsSession := a.Type == wire.MsgParameterStatus || a.Type == wire.MsgNotificationResponse || isFatalErrorResponse(a)
	switch {
	case concernsSession:
		return b.deliver(one, b.countPassingAnswers(one, shutdownErrorRule))
	case a.IsUnfinished && len(a.Bytes) <= conversation.MaxBufferedMessageBytes: // The guard reads only whole rows.
		return 0
	case a.IsUnfinished:
		b.endGarbled(fmt.Errorf("%w: a very long answer to the guard", errDesync))
		return 0
	case a.Type == wire.MsgNoticeResponse:
		_ = b.onNotice(a.Body()) // It fails only on an idle connection.
	case a.Type == wire.MsgReadyForQuery && a.Body()[0] == wire.TxOpen && b.conversation.NextTrailerHandler() == &b.Guard:
		b.deps.Log.Error().Uint64("backend", b.id).Msg("the guard has run inside a client's transaction")
	}
	if isLast := b.conversation.NoteTrailerAnswer(a); !isLast {
		return 1
	}
	switch b.phase {
	case held:
		b.holding.holder.ServerData(nil, AnswerSummary{GuardAnswered: true})
	case cleaning:
		b.Cleaner.OnAnswers(cleanup.AnswerSummary{})
	}
	return 1
}
