package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"strings"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/kubernetes/node"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// This file has the steps that run the image without the chart, in one pod beside the release.

// object is a part of a manifest.
type object = map[string]any

const (
	urlPod       = "url"
	pgbouncerPod = "pgbouncer"
	pgbouncerINI = `[databases]
%s = host=%s target_session_attrs=read-write

[pgbouncer]
listen_addr = *
pool_mode = transaction
auth_type = scram-sha-256
auth_file = /etc/pgbouncer/userlist.txt
`
)

// serveURL gives the image nothing but DATABASE_URL.
func (l *lab) serveURL(ctx context.Context) {
	url := fmt.Sprintf("postgres://%s:%s@%s/%s", appUser, l.password, strings.Join(hostsOf(servers), ","), appDatabase)
	l.startLonePod(ctx, urlPod, object{"env": []object{{"name": "DATABASE_URL", "value": url}}})
	l.followFailover(ctx, urlPod)

	l.kubectl(ctx, "exec", urlPod, "--", "fencepost", "healthcheck")
	if explained := l.kubectl(ctx, "exec", urlPod, "--", "fencepost", "explain"); !strings.Contains(explained, l.addressOf(l.primary)) {
		l.record.addProblem("fencepost explain in the pod %s does not name the primary", urlPod)
	}
	log := l.kubectl(ctx, "logs", urlPod)
	if !strings.Contains(log, `"state_file":"/var/lib/fencepost/`) {
		l.record.addProblem("the pod %s keeps no state file in /var/lib/fencepost", urlPod)
	}
	if strings.Contains(log, l.password) {
		l.record.addProblem("the pod %s has logged its password", urlPod)
	}
	l.kubectl(ctx, "delete", "pod", urlPod)
}

// serveAsPgBouncer starts the image as a chart for PgBouncer would.
func (l *lab) serveAsPgBouncer(ctx context.Context) {
	l.kubectl(ctx, "create", "secret", "generic", pgbouncerPod,
		"--from-literal", "pgbouncer.ini="+fmt.Sprintf(pgbouncerINI, appDatabase, strings.Join(hostsOf(servers), ",")),
		"--from-literal", fmt.Sprintf("userlist.txt=%q %q\n", appUser, l.password))
	container := object{
		"command":      []string{"pgbouncer", "/etc/pgbouncer/pgbouncer.ini"},
		"volumeMounts": []object{{"name": "settings", "mountPath": "/etc/pgbouncer"}},
	}
	l.startLonePod(ctx, pgbouncerPod, container, object{"name": "settings", "secret": object{"secretName": pgbouncerPod}})
	l.followFailover(ctx, pgbouncerPod)
	l.kubectl(ctx, "delete", "pod", pgbouncerPod)
}

// startLonePod returns when the pod accepts connections. own has the container's fields besides its name and image.
func (l *lab) startLonePod(ctx context.Context, name string, own object, volumes ...object) {
	container := object{"name": name, "image": node.Image(l.plan.Tested.Name)}
	maps.Copy(container, own)
	manifest := object{
		"apiVersion": "v1",
		"kind":       "Pod",
		"metadata":   object{"name": name},
		"spec":       object{"containers": []object{container}, "volumes": volumes},
	}
	l.kubectl(ctx, "create", "--validate=false", "--filename", l.writeFile(name+".json", try.Get(json.Marshal(manifest))))
	await(ctx, patience, "the pod "+name+" accepts connections", func() bool {
		return l.pods.named(name).isReady() && acceptsConnections(net.JoinHostPort(l.addressOf(name), "6432"))
	})
}

// followFailover checks that one session through a pod can write before and after a failover, each time on the primary.
func (l *lab) followFailover(ctx context.Context, name string) {
	const format = "postgresql://%s:%s@%s:6432/%s?sslmode=disable&connect_timeout=30"
	session := try.Get(pgx.Connect(ctx, fmt.Sprintf(format, appUser, l.password, l.addressOf(name), appDatabase)))
	defer pgcluster.HangUp(session)
	write := func(when string) {
		ctx, cancel := context.WithTimeout(ctx, requestLimit)
		defer cancel()
		var server string
		try.To(session.QueryRow(ctx, "SELECT host(inet_server_addr()) FROM txid_current()").Scan(&server)) // A standby refuses txid_current().
		if server != l.addressOf(l.primary) {
			l.record.addProblem("%s the failover, the pod %s wrote to %s, which is not the primary", when, name, server)
		}
	}
	write("before")
	l.failOver(ctx)
	write("after")
}
