package kubernetes

import (
	"context"
	"slices"
)

// stage is a step, or a part of one that has a promise of its own. It begins and ends with three ready pods and running applications,
// except that the first one begins without a release.
type stage struct {
	step    string // for -steps
	name    string
	promise promise
	run     func(*lab, context.Context)
}

const firstStep = "install"

var allStages = []stage{
	{firstStep, "install", unnoticed, (*lab).install},
	{"upgrade", "install last release", unnoticed, (*lab).installLastRelease},
	{"upgrade", "upgrade", unnoticed, (*lab).upgrade},
	{"hosts", "hosts", unnoticedChange, (*lab).addHost},
	{"scale", "scale", unnoticed, (*lab).scaleUpAndDown},
	{"evict", "evict", unnoticed, (*lab).evict},
	{"force-delete", "force-delete", losesOnePod, (*lab).forceDelete},
	{"force-delete", "switchover", unnoticed, (*lab).switchOver},
	{"delete-all", "delete-all", endsSessions, (*lab).deleteAll},
	{"failover", "failover", waitsForPromotion, (*lab).failOver},
	{"move", "move", waitsForAddress, (*lab).movePrimary},
	{"password", "password", unnoticed, (*lab).rotatePassword},
	{"reinstall", "reinstall", unnoticed, (*lab).reinstall},
	{"url", "url", waitsForPromotion, (*lab).serveURL},
	{"pgbouncer", "pgbouncer", waitsForPromotion, (*lab).serveAsPgBouncer},
}

func stepNames() (names []string) {
	for _, s := range allStages {
		names = append(names, s.step)
	}
	return slices.Compact(names)
}

// stagesOf returns the stages of these steps, after the one that installs the release.
func stagesOf(steps []string) (stages []stage) {
	later := slices.DeleteFunc(slices.Clone(steps), func(step string) bool { return step == firstStep })
	for _, step := range append([]string{firstStep}, later...) {
		for _, s := range allStages {
			if s.step == step {
				stages = append(stages, s)
			}
		}
	}
	return stages
}
