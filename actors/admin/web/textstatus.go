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
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
)

const routesText = `
/          in a browser, the status page
/holders   in a browser, who holds the server connections
/queries   in a browser, the statements by shape
/metrics   for Prometheus
/healthz   200 while every event loop runs
/readyz    200 while clients are accepted and no shutdown has begun; 503 if only other members reach a primary
`

// statusTimeout limits one round of waiting for the actors' replies, for a status page or a snapshot. The HTML home page needs two rounds.
const statusTimeout = time.Second

// servePlainTextStatus serves the home page as plain text: the findings, the routes, and each shard's primary. The HTTP status is 200 even
// if there are problems, because some load balancers probe this path.
func (s *Server) servePlainTextStatus(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	d := diagnose(introspect.TakeSnapshot(ctx, s.ops), isLoggedIn(r))
	text := PlainTextStatus(d, s.ops.Version())
	if !isLoggedIn(r) {
		text += "\nStatements, client addresses and errors need a login. With curl, add -u and a user of admin_users or stats_users.\n"
	}
	plain(w, http.StatusOK, text)
}

// PlainTextStatus renders the home page for a client that is not a browser.
func PlainTextStatus(d *diagnosis.Diagnosis, version string) string {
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
		lines = append(lines, "  "+shard.Name+": "+shardInBrief(shard.ShardReply))
	}
	if d.BlindSpot() != "" {
		lines = append(lines, "", d.BlindSpot())
	}
	return strings.Join(lines, "\n") + "\n"
}

func shardInBrief(d ask.ShardReply) string {
	switch {
	case d.Row == nil:
		return show.ShardTimeoutMessage
	case d.Row.View.Elected == "":
		return fmt.Sprintf("%s, no primary", d.Row.State)
	case d.Row.Static:
		return fmt.Sprintf("%s, one host %s", d.Row.State, d.Row.View.Elected)
	}
	return fmt.Sprintf("%s, primary %s", d.Row.State, d.Row.View.Elected)
}
