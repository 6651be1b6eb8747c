package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// This file has the steps that take pods away.

const (
	evictionFormat = `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`
	// budgetRefusal is in the API server's answer to an eviction that the PodDisruptionBudget forbids.
	budgetRefusal = "disruption budget"
	// findingBrokenConnections is how long a pool may take to use each of its connections to a pod that is gone.
	findingBrokenConnections = 3 * time.Second
)

// evict does to one pod what kubectl drain does. An open transaction keeps that pod running while the operator looks into it.
func (l *lab) evict(ctx context.Context) {
	members := l.pods.members()
	victim, neighbour := members[0], members[1]
	began := time.Now()
	conn := try.Get(connectToMember(ctx, victim, l.password))
	defer pgcluster.HangUp(conn)
	try.Get(conn.Exec(ctx, "BEGIN; SELECT count(*) FROM item"))

	await(ctx, patience, "the budget allows an eviction", func() bool { return l.requestEviction(ctx, victim, "") })
	if l.requestEviction(ctx, neighbour, "?dryRun=All") {
		l.record.addProblem("the budget allows a second eviction during the first")
	}

	await(ctx, patience, victim.name()+" refuses logins", func() bool { return refusesLogins(ctx, victim, l.password) })
	l.expectAnswer(ctx, victim, "shutdown", "explain")
	l.expectAnswer(ctx, victim, "draining", "console", "SHOW FLEET")

	if _, err := conn.Exec(ctx, "SELECT count(*) FROM item; COMMIT"); err != nil {
		l.record.addProblem("a transaction at the evicted pod failed after %.0f s: %v", time.Since(began).Seconds(), err)
	}
	pgcluster.HangUp(conn)
	l.awaitPods(ctx, victim)
}

// requestEviction reports whether the budget has allowed it.
func (l *lab) requestEviction(ctx context.Context, p pod, query string) bool {
	path := fmt.Sprintf("/api/v1/namespaces/%s/pods/%s/eviction%s", l.namespace, p.name(), query)
	body := l.writeFile("eviction.json", fmt.Appendf(nil, evictionFormat, p.name()))
	_, err := l.command(ctx, "kubectl", "create", "--raw", path, "--filename", body)
	if err != nil && strings.Contains(err.Error(), budgetRefusal) {
		return false
	}
	try.To(err)
	return true
}

func refusesLogins(ctx context.Context, member pod, password string) bool {
	conn, err := connectToMember(ctx, member, password)
	if err == nil {
		pgcluster.HangUp(conn)
	}
	return err != nil
}

// expectAnswer runs Fencepost's program in a terminating pod, without a password.
func (l *lab) expectAnswer(ctx context.Context, p pod, word string, args ...string) {
	answer, err := l.command(ctx, "kubectl", append([]string{"exec", p.name(), "--", "fencepost"}, args...)...)
	switch {
	case err != nil:
		l.record.addProblem("in a terminating pod: %v", err)
	case !strings.Contains(answer, word):
		l.record.addProblem("in a terminating pod, fencepost %s did not print %q", args[0], word)
	}
}

// forceDelete removes a pod at once, so its successor starts while the old process may still run.
func (l *lab) forceDelete(ctx context.Context) {
	victim := l.pods.members()[0]
	l.whileStopping(func() {
		l.kubectl(ctx, "delete", "pod", victim.name(), "--force", "--grace-period=0", "--wait=false")
		await(ctx, patience, "the process of "+victim.name()+" has ended", func() bool { return !answersHTTP(ctx, victim) })
		try.To(poll.For(ctx, findingBrokenConnections))
	})
	l.awaitPods(ctx, victim)
}

// whileStopping records the time that stop takes as the stage's shutdown.
func (l *lab) whileStopping(stop func()) {
	began := time.Now()
	stop()
	l.record.noteShutdown(period{began, time.Now()})
}

func answersHTTP(ctx context.Context, member pod) bool {
	// Nothing refuses a connection to the address of a pod that is gone.
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_, err := member.web().Get(ctx, "/metrics")
	return err == nil
}

func (l *lab) deleteAll(ctx context.Context) {
	old := l.pods.members()
	l.kubectl(ctx, "delete", "pods", "--selector", "app.kubernetes.io/instance="+releaseName, "--wait=false")
	l.awaitPods(ctx, old...)
}
