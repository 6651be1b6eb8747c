package web

import (
	"context"
	"encoding/json"
	"net/http"

	"fencepost/actors/admin/introspect"
)

// serveSnapshotJSON responds with the snapshot from which the diagnosis is made, so that wrong advice can be reported and turned into a
// test. Server.guard has required a login.
func (s *Server) serveSnapshotJSON(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	text, err := json.Marshal(introspect.TakeSnapshot(ctx, s.ops))
	if err != nil {
		plain(w, http.StatusInternalServerError, err.Error()+"\n")
		return
	}
	plain(w, http.StatusOK, string(text)+"\n")
}
