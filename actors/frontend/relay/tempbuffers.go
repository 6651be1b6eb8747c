package relay

import (
	"bytes"
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file follows which connections may have a fixed temp_buffers, and which clients must therefore get another one
// (docs/dev/decisions/0110-state-that-no-reset-removes.md).

// tempBuffersUse is what a lease may have done with the memory for temporary tables.
type tempBuffersUse struct{ isUsed, isResized bool }

// passOnTempBuffers tells the backend of a lease that may have used temporary tables.
func (l *Lease) passOnTempBuffers() {
	buffers := l.Backend.TempBuffers()
	if !buffers.MayBeFixed {
		*buffers = backend.TempBuffers{MayBeFixed: true, Size: l.Session.Settings.TempBuffers(), OnlyUser: l.ID}
	}
	if buffers.OnlyUser != l.ID {
		buffers.OnlyUser = 0
	}
	if l.tempBuffers.isResized || buffers.Size != l.Session.Settings.TempBuffers() {
		buffers.Size = -1
	}
}

// HasForeignTempBuffers reports whether another client may have fixed the connection's temp_buffers.
func (l *Lease) HasForeignTempBuffers() bool {
	buffers := l.Backend.TempBuffers()
	return buffers.MayBeFixed && buffers.OnlyUser != l.ID
}

// NeedsOtherTempBuffers reports whether a connection that HasForeignTempBuffers is unfit for a lease that begins with the messages p.
func (l *Lease) NeedsOtherTempBuffers(p []byte) bool {
	mayBeSetLater := l.Route.Catalog != nil && l.Route.Catalog.TempBuffersVary.Load()
	return mayBeSetLater || l.Backend.TempBuffers().Size != l.Session.Settings.TempBuffers() || l.SetsTempBuffers(p)
}

// SetsTempBuffers reports whether the requests in p show that they set temp_buffers.
func (l *Lease) SetsTempBuffers(p []byte) bool {
	// A parameter is taken for that name if the name is anywhere in the messages.
	anyParameter := func(int) []byte {
		if name := []byte(sqltext.TempBuffers); bytes.Contains(p, name) {
			return name
		}
		return nil
	}
	sets := func(s request.Statement) bool { return s.Facts.Session.SetsTempBuffers(anyParameter) }
	for len(p) > 0 {
		next := l.ReadRequest(p)
		if next.RunsOrPrepares(sets) || slices.Contains(next.Reach(l.Knowledge().Catalog).Settings, sqltext.TempBuffers) {
			return true
		}
		if !next.IsComplete() {
			break
		}
		p = p[next.Len:]
	}
	return false
}

// RefusesTempBuffers reports whether e says that it is too late to change temp_buffers. An invalid value has the same SQLSTATE, but no
// detail with the setting's name, which is the same in every language.
func RefusesTempBuffers(e *pgerr.Error) bool {
	return e.Code == pgerr.InvalidParameterValue && strings.Contains(e.Detail, sqltext.TempBuffers)
}

// noteRefusedTempBuffers takes answers with an error on a connection that HasForeignTempBuffers. If the client has set temp_buffers
// too late to get another connection, no client of the database inherits such a connection again.
func (l *Lease) noteRefusedTempBuffers(answers conversation.Answers) {
	isRefusal := func(a conversation.Answer) bool {
		return a.Is(wire.MsgErrorResponse) && RefusesTempBuffers(wire.ParseError(a.Body()))
	}
	if l.Route.Catalog == nil || !slices.ContainsFunc(answers, isRefusal) {
		return
	}
	if !l.Route.Catalog.TempBuffersVary.Swap(true) {
		l.About(l.Deps.Log.Warn()).Msg("temp_buffers was set too late: server connections that used temporary tables are no longer shared")
	}
}
