package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/survey"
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
	d := diagnose(survey.Take(ctx, s.ops), s.showsTexts(r))
	plain(w, http.StatusOK, PlainText(d, s.ops.Version()))
}

// PlainText draws the first page for a client that is not a browser.
func PlainText(d *diagnosis.Diagnosis, version string) string {
	var lines []string
	for _, f := range d.Findings {
		lines = append(lines, f.Headline)
		for _, fact := range slices.Concat(f.Facts, f.Statements) {
			lines = append(lines, "  "+fact)
		}
		if f.IsProblem() {
			lines = append(lines, "  What to do:")
		}
		for i, step := range f.Steps {
			lines = append(lines, fmt.Sprintf("  %d. %s", i+1, step))
		}
		lines = append(lines, "")
	}
	if slices.ContainsFunc(d.Findings, (*diagnosis.Finding).IsProblem) {
		lines = append(lines, d.Consoles...)
		lines = append(lines, "")
	}
	for i := range lines { // A name with a line break must not be able to add a line of advice.
		lines[i] = strings.ReplaceAll(lines[i], "\n", " ")
	}
	heading := "Shards"
	if d.Member != "" {
		heading += ", as this member (" + d.Member + ") sees them"
	}
	lines = append(lines, "Fencepost "+version, routesText, heading)
	for _, shard := range d.Shards {
		lines = append(lines, "  "+shard.Name+": "+shardInBrief(shard.Described))
	}
	if d.BlindSpot() != "" {
		lines = append(lines, "", d.BlindSpot())
	}
	return strings.Join(lines, "\n") + "\n"
}

func shardInBrief(d ask.Described) string {
	switch {
	case d.Row == nil:
		return show.NoAnswer
	case d.Row.View.Elected == "":
		return fmt.Sprintf("%s, no primary", d.Row.State)
	case d.Row.Static:
		return fmt.Sprintf("%s, one host %s", d.Row.State, d.Row.View.Elected)
	}
	return fmt.Sprintf("%s, primary %s", d.Row.State, d.Row.View.Elected)
}
