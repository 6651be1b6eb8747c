package supervisor

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/cluster/readiness"
)

// This file gathers the inputs for package readiness. A member that has all its primaries does not query the other members, unless it is
// stopping.

const (
	// readinessPeriod is how often a member decides its own readiness, and how often a stopping member checks the readiness of the other
	// members.
	readinessPeriod = time.Second
	// maxHostReportDelay is added to role_check_interval to give the age at which another member's check of a host no longer counts.
	maxHostReportDelay = 4 * time.Second
)

// Readiness returns the latest decision on which clients should go to another member. It implements introspect.Process.
func (s *Fencepost) Readiness() readiness.RedirectDecision {
	if v := s.tree.frontendDeps.Readiness.Load(); v != nil {
		return *v
	}
	return readiness.RedirectDecision{}
}

// watchReadiness recomputes this member's readiness every readinessPeriod, until the process ends.
func (s *Fencepost) watchReadiness() {
	current := &s.tree.frontendDeps.Readiness
	defer current.Store(nil) // After a panic, an old verdict must not keep clients away.
	var watch readiness.LocalLossDetector
	every := time.Tick(readinessPeriod)
	for {
		select {
		case <-s.stopped:
			return
		case <-every:
			earlier := s.Readiness()
			verdict := s.decideReadiness(&watch)
			verdict.IsIsolated = isIsolated(s.Shards())
			current.Store(&verdict)
			s.logReadinessChange(earlier, verdict)
		}
	}
}

// isIsolated reports whether isolation has left this member without a primary. With a primary in another shard it stays ready, because it
// may be the last member that serves that shard.
func isIsolated(shards []ask.ShardRef) bool {
	return slices.ContainsFunc(shards, func(ref ask.ShardRef) bool { return ref.Availability.IsIsolated }) &&
		!slices.ContainsFunc(shards, func(ref ask.ShardRef) bool { return ref.Availability.HasPrimary })
}

func (s *Fencepost) decideReadiness(watch *readiness.LocalLossDetector) readiness.RedirectDecision {
	lacking := slices.DeleteFunc(s.Shards(), func(ref ask.ShardRef) bool { return !ref.Availability.LostPrimary })
	var fleet cluster.Description
	if len(lacking) > 0 {
		fleet = s.describeFleet()
	}
	reports := s.recentHostReports(fleet.Evidence)
	var losses []readiness.PrimaryLoss
	for _, ref := range lacking {
		losses = append(losses, readiness.PrimaryLoss{Shard: ref.Name, LastAnswerAt: ref.Availability.Heard, SeenByOthersAt: reports.lastPrimaryCheckAt(ref.Name)})
	}
	lost := watch.Update(time.Now(), losses)
	if len(lost) == 0 {
		return readiness.RedirectDecision{}
	}

	offers := admin.AskReadinessOffers(context.Background(), s)
	var own readiness.ServiceOffer
	var knowsOwn bool
	var neighbours []readiness.Peer
	for _, m := range fleet.Members {
		if m.Self {
			own, knowsOwn = offers[m.Boot]
		} else {
			neighbours = append(neighbours, readiness.Peer{Name: m.Member, ServiceOffer: offers[m.Boot]})
		}
	}
	if !knowsOwn {
		return readiness.RedirectDecision{}
	}
	return readiness.Decide(own, lost, neighbours)
}

// findUnreadyMembers returns the boot identifiers of the members that cannot take the clients of this stopping member. It judges them as if
// no member were draining, because their current /readyz would mislead. A member that has lost a primary reports ready as soon as no other
// member can serve more than it can, although it serves clients no better than before.
func (s *Fencepost) findUnreadyMembers(ctx context.Context) (unready []string) {
	offers := admin.AskReadinessOffersIgnoringDrain(ctx, s)
	var members []readiness.Peer
	for boot, offer := range offers {
		members = append(members, readiness.Peer{Name: boot, ServiceOffer: offer})
	}
	for _, m := range members {
		if !m.IsReadyAmong(members) {
			unready = append(unready, m.Name)
		}
	}
	return unready
}

// hostReports are the results of the other members' checks of hosts.
type hostReports []cluster.EvidenceRow

func (s *Fencepost) recentHostReports(all []cluster.EvidenceRow) (recent hostReports) {
	shards := s.Config().Shards
	for _, r := range all {
		shard := shards[r.Shard]
		if !r.Self && shard != nil && r.Age < shard.RoleCheckInterval+maxHostReportDelay {
			recent = append(recent, r)
		}
	}
	return recent
}

func (all hostReports) lastPrimaryCheckAt(shard string) (last time.Time) {
	for _, r := range all {
		if r.Shard == shard && r.Elected && r.Observation.Asked.After(last) {
			last = r.Observation.Asked
		}
	}
	return last
}

func (s *Fencepost) logReadinessChange(was, is readiness.RedirectDecision) {
	sameShard := func(a, b readiness.ShardRedirect) bool { return a.Shard == b.Shard }
	switch {
	case was.Unready == is.Unready && slices.EqualFunc(was.Detours, is.Detours, sameShard):
	case len(is.Detours) > 0:
		s.log.Warn().Strs("reasons", is.RedirectReasons()).Bool("ready", !is.Unready).Msg("logins are sent to other members")
	default:
		s.log.Info().Msg("logins are no longer sent to other members")
	}
}
