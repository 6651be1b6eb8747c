package relay

import (
	"bytes"
	"slices"
	"strings"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file tracks the connections on which temp_buffers may no longer be changed, and decides which clients therefore need another
// connection (docs/dev/decisions/0110-state-that-no-reset-removes.md).

// tempBuffersUse records whether a lease may have used or resized the memory for temporary tables.
type tempBuffersUse struct{ isUsed, isResized bool }

// recordTempBuffersOnBackend records on the backend that the lease may have used temporary tables, which fixes the connection's
// temp_buffers.
func (l *Lease) recordTempBuffersOnBackend() {
	buffers := l.Backend.Session.TempBuffers()
	if !buffers.SizeMayBeFixed {
		*buffers = serversession.TempBuffers{SizeMayBeFixed: true, Size: l.Session.Settings.TempBuffersKB(), FixedByClient: l.ID}
	}
	if buffers.FixedByClient != l.ID {
		buffers.FixedByClient = 0
	}
	if l.tempBuffers.isResized || buffers.Size != l.Session.Settings.TempBuffersKB() {
		buffers.Size = -1
	}
}

// OtherClientFixedTempBuffers reports whether another client may have fixed the connection's temp_buffers.
func (l *Lease) OtherClientFixedTempBuffers() bool {
	buffers := l.Backend.Session.TempBuffers()
	return buffers.SizeMayBeFixed && buffers.FixedByClient != l.ID
}

// NeedsDifferentTempBuffers reports whether a lease that begins with the messages p may need another temp_buffers than its connection has.
// It is meant for a connection for which OtherClientFixedTempBuffers is true.
func (l *Lease) NeedsDifferentTempBuffers(p []byte) bool {
	mayBeSetLater := l.Route.CatalogWatch != nil && l.Route.CatalogWatch.HadTempBuffersConflict.Load()
	return mayBeSetLater || l.Backend.Session.TempBuffers().Size != l.Session.Settings.TempBuffersKB() || l.RequestsSetTempBuffers(p)
}

// RequestsSetTempBuffers reports whether the requests in p show that they set temp_buffers.
func (l *Lease) RequestsSetTempBuffers(p []byte) bool {
	// Any bound parameter is assumed to be "temp_buffers" if that name appears anywhere in the messages.
	anyParameter := func(int) []byte {
		if name := []byte(sqltext.TempBuffersSetting); bytes.Contains(p, name) {
			return name
		}
		return nil
	}
	sets := func(s request.Statement) bool { return s.Facts.Session.SetsTempBuffers(anyParameter) }
	for len(p) > 0 {
		next := l.AnalyseRequest(p)
		if next.RunsOrPrepares(sets) || slices.Contains(next.IndirectSideEffects(l.CurrentCatalog().Catalog).ChangedSettings, sqltext.TempBuffersSetting) {
			return true
		}
		if !next.IsComplete() {
			break
		}
		p = p[next.Len:]
	}
	return false
}

// IsTempBuffersFixedError reports whether e says that it is too late to change temp_buffers. An invalid value has the same SQLSTATE, but no
// detail with the setting's name, which is the same in every language.
func IsTempBuffersFixedError(e *pgerr.Error) bool {
	return e.Code == pgerr.InvalidParameterValue && strings.Contains(e.Detail, sqltext.TempBuffersSetting)
}

// noteRefusedTempBuffers is called for answers with an error, on a connection for which OtherClientFixedTempBuffers is true. The error may
// show that the client has set temp_buffers in the middle of a lease, too late to get another connection. From then on, the database's
// clients avoid every connection whose temp_buffers another client may have fixed.
func (l *Lease) noteRefusedTempBuffers(answers conversation.Answers) {
	isRefusal := func(a conversation.Answer) bool {
		return a.StartsMessage(wire.MsgErrorResponse) && IsTempBuffersFixedError(wire.ParseError(a.Body()))
	}
	if l.Route.CatalogWatch == nil || !slices.ContainsFunc(answers, isRefusal) {
		return
	}
	if !l.Route.CatalogWatch.HadTempBuffersConflict.Swap(true) {
		l.AddLogFields(l.Deps.Log.Warn()).Msg("temp_buffers was set too late: server connections that used temporary tables are no longer shared")
	}
}
