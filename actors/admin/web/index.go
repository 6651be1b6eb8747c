package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/admin/ask"
)

const routesText = `
/          in a browser, the status page
/holders   in a browser, who holds the server connections
/queries   in a browser, the statements by shape
/metrics   for Prometheus
/healthz   200 while every event loop runs
/readyz    200 while clients are accepted and no shutdown has begun; 503 if only other members reach a primary
`

// indexLimit is how long actors have to answer for the first page.
const indexLimit = time.Second

// index is the first page as plain text: what is wrong, the routes, and each shard's primary. Its status is 200 whatever it
// says, because some load balancers probe this path.
func (s *Server) index(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), indexLimit)
	defer cancel()
	survey := s.survey(ctx, time.Now(), s.showsTexts(r))
	var lines []string
	for _, f := range survey.Findings {
		lines = append(lines, f.Headline)
		for _, fact := range slices.Concat(f.Facts, f.Statements) {
			lines = append(lines, "  "+fact)
		}
		lines = append(lines, "  What to do:")
		for i, step := range f.Steps {
			lines = append(lines, fmt.Sprintf("  %d. %s", i+1, step))
		}
		lines = append(lines, "")
	}
	if len(survey.Findings) > 0 {
		lines = append(lines, survey.Console, "")
	}
	for i := range lines { // A name with a line break must not be able to add a line of advice.
		lines[i] = strings.ReplaceAll(lines[i], "\n", " ")
	}
	lines = append(lines, "Fencepost "+s.ops.Version(), routesText, "Shards")
	for _, d := range survey.Shards {
		lines = append(lines, "  "+d.Name+": "+shardInBrief(d.Described))
	}
	plain(w, http.StatusOK, strings.Join(lines, "\n")+"\n")
}

func shardInBrief(d ask.Described) string {
	switch {
	case d.Row == nil:
		return admin.NoAnswer
	case d.Row.View.Elected == "":
		return fmt.Sprintf("%s, no primary", d.Row.State)
	case d.Row.Static:
		return fmt.Sprintf("%s, one host %s", d.Row.State, d.Row.View.Elected)
	}
	return fmt.Sprintf("%s, primary %s", d.Row.State, d.Row.View.Elected)
}
