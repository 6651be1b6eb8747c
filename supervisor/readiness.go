package supervisor

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/cluster/readiness"
	"fencepost/internal/role"
)

// This file gathers what package readiness decides by. A member that has all its primaries asks nobody, unless it is stopping.

const (
	// readinessPeriod is how often a member judges its own readiness, and how often a stopping one judges that of the others.
	readinessPeriod = time.Second
	// reportDelay is how much older than role_check_interval another member's last check of its primary may be.
	reportDelay = 4 * time.Second
)

// Readiness implements admin.Operations.
func (s *Fencepost) Readiness() readiness.Verdict {
	if v := s.tree.frontendDeps.Readiness.Load(); v != nil {
		return *v
	}
	return readiness.Verdict{}
}

// watchReadiness renews the verdict until the process ends.
func (s *Fencepost) watchReadiness() {
	current := &s.tree.frontendDeps.Readiness
	defer current.Store(nil) // After a panic, an old verdict must not keep clients away.
	var watch readiness.Watch
	every := time.Tick(readinessPeriod)
	for {
		select {
		case <-s.stopped:
			return
		case <-every:
			earlier := s.Readiness()
			verdict := s.judgeReadiness(&watch)
			current.Store(&verdict)
			s.logReadiness(earlier, verdict)
		}
	}
}

func (s *Fencepost) judgeReadiness(watch *readiness.Watch) readiness.Verdict {
	lacking := slices.DeleteFunc(s.Shards(), func(ref ask.ShardRef) bool { return !ref.Reach.LostPrimary })
	var fleet cluster.Description
	if len(lacking) > 0 {
		fleet = s.describeFleet()
	}
	reports := s.recentReports(fleet.Evidence)
	var losses []readiness.Loss
	for _, ref := range lacking {
		losses = append(losses, readiness.Loss{Shard: ref.Name, Heard: ref.Reach.Heard, SeenByOthers: reports.lastOfPrimary(ref.Name)})
	}
	lost := watch.Step(time.Now(), losses)
	if len(lost) == 0 {
		return readiness.Verdict{}
	}

	// A stopping member offers something only while it serves alone. The checks of an older version do not show that it is stopping.
	inferOffer := func(boot string) readiness.Offer {
		isStopping := func(m cluster.MemberRow) bool { return m.Boot == boot && m.Draining }
		if slices.ContainsFunc(fleet.Members, isStopping) {
			return readiness.Offer{}
		}
		return reports.offerOf(boot)
	}
	offers := admin.AskOffers(context.Background(), s, inferOffer)
	var own readiness.Offer
	var knowsOwn bool
	var neighbours []readiness.Neighbour
	for _, m := range fleet.Members {
		if m.Self {
			own, knowsOwn = offers[m.Boot]
		} else {
			neighbours = append(neighbours, readiness.Neighbour{Name: m.Member, Offer: offers[m.Boot]})
		}
	}
	if !knowsOwn {
		return readiness.Verdict{}
	}
	return readiness.Decide(own, lost, neighbours)
}

// findUnreadyMembers returns the boot identifiers of the members that cannot take this one's clients. Their present /readyz would not tell:
// a member that has lost a primary becomes ready when its last better neighbour sends clients away, but it serves them no better for that.
func (s *Fencepost) findUnreadyMembers(ctx context.Context) (unready []string) {
	offers := admin.AskOffersOfStayingMembers(ctx, s)
	var members []readiness.Neighbour
	for boot, offer := range offers {
		members = append(members, readiness.Neighbour{Name: boot, Offer: offer})
	}
	for _, m := range members {
		if !m.IsReadyBeside(members) {
			unready = append(unready, m.Name)
		}
	}
	return unready
}

// hostReports are other members' checks of hosts.
type hostReports []cluster.EvidenceRow

func (s *Fencepost) recentReports(all []cluster.EvidenceRow) (recent hostReports) {
	shards := s.Config().Shards
	for _, r := range all {
		shard := shards[r.Shard]
		if !r.Self && shard != nil && r.Age < shard.RoleCheckInterval+reportDelay {
			recent = append(recent, r)
		}
	}
	return recent
}

func (all hostReports) lastOfPrimary(shard string) (last time.Time) {
	for _, r := range all {
		if r.Shard == shard && r.Elected && r.Observation.Asked.After(last) {
			last = r.Observation.Asked
		}
	}
	return last
}

// offerOf infers what a member can serve from its checks. They do not show a pause.
func (all hostReports) offerOf(boot string) (o readiness.Offer) {
	for _, r := range all {
		switch {
		case r.Boot != boot:
		case r.Elected:
			o.Primaries = append(o.Primaries, r.Shard)
		case r.Observation.Verdict == role.InRecovery:
			o.Standbys = append(o.Standbys, r.Shard)
		}
	}
	return o
}

func (s *Fencepost) logReadiness(was, is readiness.Verdict) {
	sameShard := func(a, b readiness.Detour) bool { return a.Shard == b.Shard }
	switch {
	case was.Unready == is.Unready && slices.EqualFunc(was.Detours, is.Detours, sameShard):
	case len(is.Detours) > 0:
		s.log.Warn().Strs("reasons", is.Reasons()).Bool("ready", !is.Unready).Msg("logins are sent to other members")
	default:
		s.log.Info().Msg("logins are no longer sent to other members")
	}
}
