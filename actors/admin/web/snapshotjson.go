package web

import (
	"context"
	"encoding/json"
	"net/http"

	"fencepost/actors/admin/introspect"
)

// serveSnapshotJSON responds with the snapshot from which the diagnosis is made, so that wrong advice can be reported and turned into a
// test.
func (s *Server) serveSnapshotJSON(w http.ResponseWriter, r *http.Request) {
	if !s.mayShowSQLAndAddresses(r) {
		plain(w, http.StatusForbidden, "A survey contains statements, so it is shown only to authenticated or local requests.\n")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	text, err := json.Marshal(introspect.TakeSnapshot(ctx, s.ops))
	if err != nil {
		plain(w, http.StatusInternalServerError, err.Error()+"\n")
		return
	}
	plain(w, http.StatusOK, string(text)+"\n")
}
