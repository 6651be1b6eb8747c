package failover

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	. "fencepost/test/e2e"
)

// operator imitates the part of Kubernetes' API that describes a Cluster of CloudNativePG. Its pods are named main-0 and so on.
type operator struct {
	g      *Group
	status atomic.Value // the Cluster's, as JSON
}

func (o *operator) set(current, target, phase, reason string) {
	o.status.Store(fmt.Sprintf(`{"currentPrimary": %q, "targetPrimary": %q, "phase": %q, "phaseReason": %q}`, current, target, phase, reason))
}

func (o *operator) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("watch") != "" {
		<-r.Context().Done()
		return
	}
	var items []string
	if path.Base(r.URL.Path) == "clusters" {
		items = append(items, fmt.Sprintf(`{"metadata": {"name": "main"}, "status": %s}`, o.status.Load()))
	} else {
		for i, n := range o.g.Nodes {
			items = append(items, fmt.Sprintf(`{"metadata": {"name": "main-%d"}, "status": {"podIP": %q},
				"spec": {"containers": [{"ports": [{"name": "postgresql", "containerPort": %d}]}]}}`, i, n.Host, n.Port))
		}
	}
	fmt.Fprintf(w, `{"metadata": {"resourceVersion": "1"}, "items": [%s]}`, strings.Join(items, ","))
}

// The old primary stays writable throughout, and the operator has set targetPrimary back to it.
func TestCloudNativePGFailover(t *testing.T) {
	t.Parallel()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	g := StartGroup(t, Front{Standbys: 1, Shard: []string{
		fmt.Sprintf(`sources = [{ url = "cloudnativepg://db/main?interval=20ms", kubeconfig = %q }]`, kubeconfig),
		`source_ttl = "1h"`, `failover_policy = "refuse"`}})
	old, next := g.Nodes[0], g.Nodes[1]
	o := &operator{g: g}
	api := httptest.NewServer(o)
	t.Cleanup(api.Close)
	Must(t, os.WriteFile(kubeconfig, fmt.Appendf(nil,
		`{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}`, api.URL), 0o600))

	t.Log("Fencepost starts in the middle of a failover")
	o.set("main-0", "main-0", "Failing over", "Initiating a failover from main-0")
	g.Pooler = StartPooler(t, g.Settings)
	g.Notes(old.Addr(), "note=there is no primary")
	g.LoginRefused()

	t.Log("the failover is called off")
	o.set("main-0", "main-0", "Cluster in healthy state", "")
	g.Elects(old, "healthy")
	g.Writes(old)

	t.Log("another one begins, and pending lasts too briefly to be read")
	o.set("main-0", "main-0", "Failing over", "Initiating a failover from main-0")
	g.Elects(nil, "unhealthy failover")
	g.NoPrimary()

	t.Log("the phase outlasts the failover")
	g.Promote(next)
	o.set("main-1", "main-1", "Failing over", "Failing over from main-0 to main-1")
	Await(t, "the report", func() bool { return g.Rows("SHOW SOURCES")[0]["named"] == next.Addr() })
	g.Elects(next, "healthy")
	g.Writes(next)

	t.Log("a phase that is stuck holds writes for source_ttl only")
	o.set("main-1", "main-1", "Failing over", "Initiating a failover from main-1")
	g.Elects(nil, "unhealthy failover")
	g.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, "source_ttl", `source_ttl = "2s"`) })
	g.Command("RELOAD")
	g.Elects(next, "healthy")
	g.Writes(next)
}
