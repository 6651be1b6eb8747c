package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"fencepost/soak/kubernetes/node"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// This file installs and changes the Helm release, and waits for its pods.

const (
	releaseName = "fencepost"
	// fleetSize is the number of pods between two steps.
	fleetSize = 3
	// With the chart's own drain times, one rollout could take ten minutes.
	drainGrace   = 5 * time.Second
	drainLinger  = 12 * time.Second
	drainTimeout = 20 * time.Second
)

// sections are the chart's own, but with the two passwords of docs/logins.md.
const sections = `[databases."*"]
shard = "main"

[users.app]
password = ["file:/secrets/app-password", "file:/secrets/other-app-password"]

[users.ops]
password = "file:/secrets/ops-password"
`

func (l *lab) writeValues() (file string) {
	values := object{
		"kind":        l.kind,
		"replicas":    l.replicas,
		"image":       node.Image(l.installed.Name),
		"hosts":       l.hosts,
		"tlsSecret":   tlsSecret,
		"sections":    sections,
		"persistence": object{"whenDeleted": "Delete"},
		"drain": object{
			"graceSeconds":   drainGrace.Seconds(),
			"lingerSeconds":  drainLinger.Seconds(),
			"timeoutSeconds": drainTimeout.Seconds(),
		},
		// With the chart's request, not all pods would be scheduled on two cores.
		"resources": object{"requests": object{"cpu": "100m"}},
	}
	return l.writeFile("values.json", try.Get(json.Marshal(values)))
}

// helmInstall returns when all pods are ready, and kube-proxy sends the Service's connections to them.
func (l *lab) helmInstall(ctx context.Context, b build) {
	l.installed = b
	l.helm(ctx, "install", releaseName, b.chart(), "--values", l.writeValues())
	ip := l.kubectl(ctx, "get", "service", releaseName, "--output", "jsonpath={.spec.clusterIP}")
	l.service = net.JoinHostPort(ip, "6432")
	l.awaitPods(ctx)
	await(ctx, patience, "the Service accepts connections", func() bool { return acceptsConnections(l.service) })
}

func acceptsConnections(addr string) bool {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// helmUpgrade applies the lab's present values, and does not wait for the pods.
func (l *lab) helmUpgrade(ctx context.Context) {
	l.helm(ctx, "upgrade", releaseName, l.installed.chart(), "--values", l.writeValues())
}

// helmUninstall stops the applications first, because the next Service will have another address.
func (l *lab) helmUninstall(ctx context.Context) {
	l.stopLoad()
	l.helm(ctx, "uninstall", releaseName)
	await(ctx, patience, "all pods of the release are gone", func() bool { return len(l.pods.members()) == 0 })
}

// awaitPods waits until the release has as many pods as it should, all are ready, and none of the replaced ones is left.
func (l *lab) awaitPods(ctx context.Context, replaced ...pod) {
	isUnsettled := func(p pod) bool { return !p.isReady() || p.isAmong(replaced) }
	what := fmt.Sprintf("there are %d ready pods, and %d old ones are gone", l.replicas, len(replaced))
	await(ctx, rolloutPatience, what, func() bool {
		members := l.pods.members()
		return len(members) == l.replicas && !slices.ContainsFunc(members, isUnsettled)
	})
}

// awaitFleet waits until the pods have found each other, and miss nobody. No step runs DISMISS.
func (l *lab) awaitFleet(ctx context.Context) {
	for _, p := range l.pods.members() {
		await(ctx, patience, p.name()+" sees all pods as alive, and none as missing", func() bool { return l.seesWholeFleet(ctx, p) })
	}
}

func (l *lab) seesWholeFleet(ctx context.Context, member pod) bool {
	metrics := try.Get(member.web().Metrics(ctx))
	alive := metrics.Sum("fencepost_fleet_members", `state="alive"`)
	return int(alive) == l.replicas && metrics.Sum("fencepost_fleet_missing_members") == 0
}

// web reads a member's status page and metrics.
func (p pod) web() *product.Fencepost {
	return &product.Fencepost{HTTP: net.JoinHostPort(p.Status.PodIP, "6433"), Login: url.UserPassword("ops", adminPassword), LoginNeedsTLS: true}
}

// openConsole reaches any member, through the Service.
func (l *lab) openConsole() *product.Console {
	return &product.Console{Addr: l.service, User: adminUser, Password: adminPassword, SSLMode: "require"}
}
