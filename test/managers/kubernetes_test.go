//go:build managers

package managers

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
)

// Patroni is real, with the labels and the store that each operator gives it. The operators themselves do not run.
func TestKubernetes(t *testing.T) {
	api := newAPIServer(t)
	t.Run("ConfigMaps", func(t *testing.T) {
		c := api.install(t, "zalando")
		nodes := c.patroniPods("main", "cluster-name", false)
		c.withstands(c.inPod())
		c.follows(nodes, c.handovers("configmaps", "main-leader"))
	})
	t.Run("Endpoints", func(t *testing.T) {
		c := api.install(t, "crunchy")
		nodes := c.patroniPods("main-ha", "postgres-operator.crunchydata.com/patroni", true)
		c.withstands(c.outside())
		c.follows(nodes, c.handovers("endpoints", "main-ha"))
	})
	t.Run("CloudNativePG", func(t *testing.T) { api.install(t, "cloudnativepg").cloudNativePG() })
}

func (c *release) wait(d time.Duration) { poll.For(c.Context(), d) }

func (c *release) patroniPods(scope, label string, endpoints bool) []*node {
	for i := range 3 {
		c.api.create("/api/v1/namespaces/"+c.namespace+"/pods", "{metadata: {name: n%d, labels: {application: db, %s: %s}}, spec: {containers: [{name: db, image: none}]}}", i, label, scope)
	}
	must(os.Mkdir(c.dir+"/.kube", 0o755))
	c.write(".kube/config", "%s", c.api.kubeconfig(c.api.addr, "{token: "+rootToken+"}"))
	// Endpoints may not list a loopback address. Nothing connects to pod_ip.
	nodes, _ := c.patroni(scope, fmt.Sprintf("kubernetes: {namespace: %s, labels: {application: db}, scope_label: %s, use_endpoints: %t, pod_ip: 192.0.2.1}%%s", c.namespace, label, endpoints))
	return nodes
}

// handovers watches the lock, and returns when it first left its holder after a time.
func (c *release) handovers(resource, name string) func(time.Time) time.Time {
	body := get(c.api.open("GET", fmt.Sprintf("/api/v1/namespaces/%s/%s?watch=true&fieldSelector=metadata.name=%s", c.namespace, resource, name), "", "")).Body
	c.Cleanup(func() { body.Close() })
	times := make(chan time.Time, 100)
	go func() { // ends with the body
		for events, holder := json.NewDecoder(body), ""; ; {
			var e struct {
				Object struct {
					Metadata struct{ Annotations map[string]string }
				}
			}
			if events.Decode(&e) != nil {
				return
			}
			if now := e.Object.Metadata.Annotations["leader"]; now != holder {
				holder = now
				times <- time.Now()
			}
		}
	}()
	return c.firstAfter(times)
}

// withstands troubles the API server under load.
func (c *release) withstands(a *arm) {
	source := func() map[string]string { return get(a.Console(c.Context(), "SHOW SOURCES"))[0] }
	state := func(want string) { c.until("a source that is "+want, func() bool { return source()["state"] == want }) }
	trouble := func(name string, do func()) {
		c.play(event{name: name, stays: true, clean: "source", do: func() { state("followed"); do(); state("followed") }})
	}
	trouble("API away", func() {
		must(c.way.Cut())
		c.wait(32 * time.Second) // longer than the lock's ttl, and than source_ttl
		state("silent")
		c.way.Heal()
	})
	trouble("API slow", func() {
		c.way.SetLate(relay.Late{}, relay.Late{Min: time.Second, Max: 2 * time.Second})
		c.wait(5 * time.Second)
		c.way.SetLate(relay.Late{}, relay.Late{Min: 6 * time.Second, Max: 6 * time.Second})
		state("silent")
		c.way.SetLate(relay.Late{}, relay.Late{})
	})
	trouble("API frozen", func() { // for Patroni too, within its retry_timeout
		c.api.Signal(syscall.SIGSTOP)
		c.wait(3 * time.Second)
		c.api.Signal(syscall.SIGCONT)
	})
	trouble("token rotated", func() {
		c.rotate()
		c.wait(12 * time.Second) // the server remembers a good token for 10 s
		if row := source(); strings.Contains(row["last_error"], "401") {
			c.Error("the revoked token was used:", row)
		}
	})
}

// follows changes the primary in three ways.
func (c *release) follows(nodes []*node, noticed func(time.Time) time.Time) {
	var p *node
	both := func(s syscall.Signal) func() { return func() { p.agent.Signal(s); signal(p.data, s) } }
	for _, e := range []event{
		{name: "switchover", clean: "source", do: func() { c.Log(call("POST", "http://"+p.api+"/switchover", `{"leader": "`+p.name+`"}`)) }},
		{name: "freeze", do: both(syscall.SIGSTOP), heal: both(syscall.SIGCONT)}, // the backends live
		{name: "kill node", do: both(syscall.SIGKILL)},
	} {
		p, e.noticed = nodes[c.whole()], noticed
		c.wait(2 * time.Second) // Patroni's next round finds it so, too
		c.play(e)
	}
}

// cloudNativePG changes the objects and the servers in the order of the operator's and the instance manager's source.
func (c *release) cloudNativePG() {
	ctx, servers := c.Context(), pgcluster.New(c.T, pgcluster.Options{Standbys: 2}).Nodes
	c.api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{metadata: {name: clusters.postgresql.cnpg.io}, spec: {group: postgresql.cnpg.io, scope: Namespaced,
  names: {plural: clusters, kind: Cluster}, versions: [{name: v1, served: true, storage: true, subresources: {status: {}},
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)
	pods, clusters := "/api/v1/namespaces/"+c.namespace+"/pods", "/apis/postgresql.cnpg.io/v1/namespaces/"+c.namespace+"/clusters"
	for i, n := range servers {
		c.api.create(pods, `{metadata: {name: main-%d, labels: {cnpg.io/cluster: main, cnpg.io/podRole: instance}},
  spec: {containers: [{name: postgres, image: none, ports: [{name: postgresql, containerPort: %d}]}]}}`, i, n.Port)
		c.api.patch(fmt.Sprintf("%s/main-%d/status", pods, i), `{"status": {"phase": "Running", "podIP": %q}}`, n.Host)
		c.hosts = append(c.hosts, n.Addr())
	}
	c.until("the resource", func() bool { _, err := c.api.try("GET", clusters, "", ""); return err == nil })
	c.api.create(clusters, "{apiVersion: postgresql.cnpg.io/v1, kind: Cluster, metadata: {name: main}, spec: {instances: 3}}")
	status := func(format string, args ...any) {
		c.api.patch(clusters+"/main/status", `{"status": {`+format+`}}`, args...)
	}
	const checkpoint = 500 * time.Millisecond // of a server with data: one comes before a shutdown, one after a promotion
	promote := func(i int) {
		must(servers[i].Promote(ctx))
		c.wait(checkpoint)
		status(`"currentPrimary": "main-%d"`, i)
		c.sql(c.hosts[i], "postgres", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND backend_type = 'client backend'")
		status(`"phase": "Cluster in healthy state"`)
	}
	c.whole()
	status(`"currentPrimary": "main-0", "targetPrimary": "main-0", "systemID": %q`, c.sql(c.hosts[0], "postgres", "SELECT system_identifier FROM pg_control_system()"))
	c.inPod()
	c.play(event{name: "switchover", clean: "source", do: func() {
		status(`"targetPrimary": "main-1", "phase": "Switchover in progress"`)
		c.wait(checkpoint)
		must(servers[0].Stop(ctx, pgcluster.Fast))
		promote(1)
	}})
	must(servers[2].Follow(ctx, servers[1]))
	c.until("a standby", func() bool {
		return c.sql(c.hosts[1], "postgres", "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == "1"
	})
	var deposed time.Time
	c.play(event{name: "failover", noticed: func(time.Time) time.Time { return deposed }, do: func() { // the old primary hears nothing, and stays writable
		status(`"phase": "Failing over"`)
		status(`"targetPrimary": "pending"`)
		deposed = time.Now()
		c.wait(2 * time.Second)
		status(`"targetPrimary": "main-2"`)
		promote(2)
	}})
}
