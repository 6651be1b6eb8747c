package shard

import (
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// giveWayToNewCluster runs FORGET for a developer who has created the database anew since the last start (ActorConfig.AcceptsNewCluster).
// It waits until every host has shown the same new cluster, because a host that is still down may have the only copy of the data. Once the
// remembered cluster has answered, it never acts.
func (a *decider) giveWayToNewCluster(now time.Time) {
	if !a.mem.acceptsNewCluster {
		return
	}
	remembered, answers := a.mem.record.SystemID, a.election.Named(nil)
	if len(answers) == 0 {
		return
	}
	if remembered == 0 || slices.ContainsFunc(answers, func(o role.Observation) bool { return o.SystemID == remembered }) {
		a.mem.acceptsNewCluster = false
		return
	}
	found := answers[0].SystemID
	hostsDisagree := slices.ContainsFunc(answers, func(o role.Observation) bool { return o.SystemID != found })
	if hostsDisagree || !a.hasEveryHostAnswered(answers) {
		return
	}
	a.mem.acceptsNewCluster = false
	a.logTransition(now, zerolog.WarnLevel, "forget", "", fmt.Sprintf(
		"all hosts are on this machine and belong to a new cluster, with system identifier %d, so cluster %d of the default state file is forgotten", found, remembered))
	a.forget(now, &Forget{})
}

// hasEveryHostAnswered reports whether answers has an observation for each host in the settings. One address of a name is enough, because
// a server often listens on only one of the addresses of localhost.
func (a *decider) hasEveryHostAnswered(answers []role.Observation) bool {
	for _, configured := range a.mem.settings.Hosts {
		hasAnswered := func(h election.HostConfig) bool {
			return h.Name == configured.Addr && slices.ContainsFunc(answers, func(o role.Observation) bool { return o.Host == h.Host })
		}
		if !slices.ContainsFunc(a.list, hasAnswered) {
			return false
		}
	}
	return true
}
