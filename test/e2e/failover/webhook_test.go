package failover

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// A script moves the writes from a primary that goes on living.
func TestWebhook(t *testing.T) {
	t.Parallel()
	const secret = "sixteen-or-more-letters"
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{`sources = [{ url = "webhook", secret = "` + secret + `" }]`, `source_ttl = "1h"`, `failover_policy = "refuse"`, `evidence_ttl = "1m"`}})
	post := func(secret, primary string, generation, want int) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+g.Pooler.HTTP+"/sources/main", strings.NewReader(fmt.Sprintf(`{"primary": %q, "generation": %d}`, primary, generation)))
		Must(t, err)
		request.Header.Set("Authorization", "Bearer "+secret)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		Must(t, err)
		if response.Body.Close(); response.StatusCode != want {
			t.Fatalf("%q in generation %d: %s, want %d", primary, generation, response.Status, want)
		}
	}
	next := g.Nodes[1]
	post("wrong", "", 1, http.StatusUnauthorized)
	post("", "", 1, http.StatusUnauthorized)
	post(secret, "no port", 1, http.StatusBadRequest)
	g.Writes(g.Node)
	unlisted := FreeAddr(t)
	post(secret, unlisted, 1, http.StatusOK) // A script's first report may be that of a failover.
	g.NoPrimary("The cluster manager has made " + unlisted + " the primary")
	post(secret, next.Addr(), 2, http.StatusOK)
	post(secret, next.Addr(), 2, http.StatusOK)
	post(secret, g.Node.Addr(), 1, http.StatusConflict)
	g.NoPrimary("source webhook names " + next.Addr())
	g.Promote(next)
	g.Elects(next, "healthy")
	g.Writes(next)
	if row := g.Rows("SHOW SOURCES")[0]; row["state"] != "followed" || row["named"] != next.Addr() || row["generation"] != "2" || strings.Contains(fmt.Sprint(row, g.Pooler.Log()), secret) {
		t.Errorf("SHOW SOURCES: %v", row)
	}
}
