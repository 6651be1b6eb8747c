package kubernetes

import (
	"context"
	"strings"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// This file has the steps that an operator does with Helm.

const scaledSize = 5

func (l *lab) install(ctx context.Context) {
	l.helmInstall(ctx, l.plan.Tested)
	l.startLoad(ctx)
	l.watchColdStart(ctx)
}

// watchColdStart reads the status pages for as long as CoreDNS hides the pods from each other. None may raise an alarm about that.
func (l *lab) watchColdStart(ctx context.Context) {
	await(ctx, patience, "the pods have found each other", func() bool {
		haveMet := true
		for _, p := range l.pods.members() {
			page := try.Get(p.web().Get(ctx, "/"))
			if strings.Contains(page, "is cut off from the others") {
				l.record.addProblem("the ready pod %s called itself cut off", p.name())
			}
			haveMet = haveMet && l.seesWholeFleet(ctx, p)
		}
		return haveMet
	})
}

func (l *lab) installLastRelease(ctx context.Context) {
	l.helmUninstall(ctx)
	l.helmInstall(ctx, l.plan.Released)
	l.startLoad(ctx)
}

// upgrade changes the chart and the image together, as docs/upgrading.md says.
func (l *lab) upgrade(ctx context.Context) {
	l.installed = l.plan.Tested
	l.rollOut(ctx)
}

// addHost changes a setting that decides where writes go, so old and new pods differ in it for a while.
func (l *lab) addHost(ctx context.Context) {
	l.hosts = hostsOf(servers)
	l.rollOut(ctx)
}

func (l *lab) rollOut(ctx context.Context) {
	old := l.pods.members()
	l.helmUpgrade(ctx)
	l.awaitPods(ctx, old...)
}

func (l *lab) scaleUpAndDown(ctx context.Context) {
	first := l.pods.members()
	grown := l.scaleTo(ctx, scaledSize)
	l.expectAmong(first, grown, "scaling up")

	// The pools renew their connections within the linger, and so come to use the new pods.
	try.To(poll.For(ctx, drainLinger))
	shrunk := l.scaleTo(ctx, fleetSize)
	l.expectAmong(shrunk, grown, "scaling down")
}

func (l *lab) scaleTo(ctx context.Context, replicas int) []pod {
	l.replicas = replicas
	l.helmUpgrade(ctx)
	l.awaitPods(ctx)
	return l.pods.members()
}

// expectAmong checks that a change has replaced none of some pods.
func (l *lab) expectAmong(some, all []pod, change string) {
	for _, p := range some {
		if !p.isAmong(all) {
			l.record.addProblem("%s has replaced the pod %s", change, p.name())
		}
	}
}

// reinstall makes the database anew meanwhile. A pod that remembered the old one would refuse to write to it.
func (l *lab) reinstall(ctx context.Context) {
	l.helmUninstall(ctx)
	l.checkLedger(ctx)
	l.createDatabase(ctx)
	l.install(ctx)
}
