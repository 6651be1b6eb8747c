package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/internal/request"
)

// An empty request, such as a driver's ping, waits for a server connection like any other request. If the pool is full, the lane instead
// confirms on another connection that the server answers. This file then answers the request without a server
// (docs/dev/decisions/0108-pings.md).

// WaitsWithEmptyRequest reports whether the client waits with an empty request, such as a driver's ping, that can be answered without a
// server connection. It implements lane.ClassifiableClient.
func (f *Frontend) WaitsWithEmptyRequest() bool {
	_, isEmpty := f.readEmptyRequest()
	return isEmpty
}

// readEmptyRequest reports whether the client waits with an empty request whose answer and effects need no server connection. If so, it
// also returns the answer.
func (f *Frontend) readEmptyRequest() (request.LocallyAnswered, bool) {
	if f.phase != phase.Waiting || f.attempt.HasStatement || !f.isAtOrdinaryWork() {
		return request.LocallyAnswered{}, false
	}
	empty, isEmpty := f.Reader.AnswerEmptyRequest(f.Conn.Stashed(), f.session.PreparedLookup())
	if !isEmpty {
		return empty, false
	}
	hasMoved := f.opening != nil && f.opening.moved != nil
	needsServer := hasMoved || f.IsReplication()
	return empty, !needsServer && routeAllowsRequest(f.Route, !empty.IsQuery, empty.Len)
}

// onPingChecked answers the waiting empty request, after the lane has confirmed that the server answers on another connection.
func (f *Frontend) onPingChecked(m *lane.Echoed) {
	if f.phase != phase.Waiting || m.Req != f.req {
		return
	}
	empty, isEmpty := f.readEmptyRequest()
	if !isEmpty { // A reload has changed which requests are allowed, so the request is read again.
		f.becomeIdle()
		return
	}
	if empty.BindsPortal && f.opening != nil {
		f.opening = pendingBeginFor(backend.DeferredBegin{Form: backend.BeginThenEmptyStatement, Modes: f.opening.begin.Modes})
	}
	f.answerLocally(empty)
}
