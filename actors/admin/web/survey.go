package web

import (
	"context"
	"encoding/json"
	"net/http"

	"fencepost/actors/admin/survey"
)

// serveSurvey answers with all that the diagnosis is made from, so that wrong advice can be reported and become a test.
func (s *Server) serveSurvey(w http.ResponseWriter, r *http.Request) {
	if !s.showsTexts(r) {
		plain(w, http.StatusForbidden, "A survey contains statements, so it is shown only to authenticated or local requests.\n")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), indexLimit)
	defer cancel()
	text, err := json.Marshal(survey.Take(ctx, s.ops))
	if err != nil {
		plain(w, http.StatusInternalServerError, err.Error()+"\n")
		return
	}
	plain(w, http.StatusOK, string(text)+"\n")
}
