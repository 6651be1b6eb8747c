package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// A script moves the writes from a primary that goes on living.
func TestWebhook(t *testing.T) {
	t.Parallel()
	const secret = "sixteen-or-more-letters"
	g := newGroup(t, front{standbys: 1, shard: []string{`sources = [{ url = "webhook", secret = "` + secret + `" }]`, `source_ttl = "1h"`, `failover_policy = "refuse"`, `evidence_ttl = "1m"`}})
	post := func(secret, primary string, generation, want int) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+g.pooler.HTTP+"/sources/main", strings.NewReader(fmt.Sprintf(`{"primary": %q, "generation": %d}`, primary, generation)))
		must(t, err)
		request.Header.Set("Authorization", "Bearer "+secret)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		if response.Body.Close(); response.StatusCode != want {
			t.Fatalf("%q in generation %d: %s, want %d", primary, generation, response.Status, want)
		}
	}
	next := g.nodes[1]
	post("wrong", "", 1, http.StatusUnauthorized)
	post("", "", 1, http.StatusUnauthorized)
	post(secret, "no port", 1, http.StatusBadRequest)
	post(secret, "192.0.2.1:5432", 1, http.StatusAccepted)
	if hint := g.shard()["hint"]; !strings.Contains(hint, "is not followed") {
		t.Errorf("hint %q", hint)
	}
	g.writes(g.node)
	post(secret, next.Addr(), 2, http.StatusOK)
	post(secret, next.Addr(), 2, http.StatusOK)
	post(secret, g.node.Addr(), 1, http.StatusConflict)
	g.noPrimary("source webhook names " + next.Addr())
	g.promote(next)
	g.elects(next, "healthy")
	g.writes(next)
	if row := g.rows("SHOW SOURCES")[0]; row["state"] != "followed" || row["named"] != next.Addr() || row["generation"] != "2" || strings.Contains(fmt.Sprint(row, g.pooler.Log()), secret) {
		t.Errorf("SHOW SOURCES: %v", row)
	}
}
