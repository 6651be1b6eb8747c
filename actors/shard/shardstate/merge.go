package shardstate

import (
	"cmp"
	"fmt"
	"slices"
)

// MaxFloorClaims bounds ClusterState.Claims, the floors adopted from other members. The claims with the highest timelines stay.
const MaxFloorClaims = 32

// Merge combines the knowledge of two records. It is idempotent, commutative and associative, so records may arrive late, twice and in any
// order. The two ClusterStates are combined only if they follow the same FORGET and are about the same cluster. Otherwise the state with
// the later FORGET is kept or, after the same FORGET, the state with the higher system identifier.
func Merge(a, b Record) Record {
	merged := Record{
		Generation:           max(a.Generation, b.Generation),
		ForgetAt:             later(a.ForgetAt, b.ForgetAt),
		Bans:                 a.Bans.merge(b.Bans),
		PromotedBeforeForget: a.PromotedBeforeForget.merge(b.PromotedBeforeForget),
		IdentityConfidence:   a.IdentityConfidence.merge(b.IdentityConfidence),
		Forks:                a.Forks.merge(b.Forks),
		MemberAddrs:          a.MemberAddrs.merge(b.MemberAddrs),
		MissingMembers:       a.MissingMembers.merge(b.MissingMembers),
		WebhookNotice:        a.WebhookNotice.merge(b.WebhookNotice),
		LostCommits:          a.LostCommits.Merge(b.LostCommits...),
	}
	// Nothing in two records says which of two clusters is right. Reconcile decides that before it merges.
	switch order := cmp.Or(a.ForgetAt.Compare(b.ForgetAt), cmp.Compare(a.SystemID, b.SystemID)); {
	case order > 0:
		merged.ClusterState = a.ClusterState
	case order < 0:
		merged.ClusterState = b.ClusterState
	default:
		merged.ClusterState = mergeCluster(a.ClusterState, b.ClusterState)
	}
	return merged
}

func mergeCluster(a, b ClusterState) ClusterState {
	merged := ClusterState{
		SystemID:         a.SystemID,
		Floor:            pickByOrder(a.Floor, b.Floor, a.Floor.compare(b.Floor)),
		Claims:           greatestPerKey(slices.Concat(a.Claims, b.Claims), MaxFloorClaims, FloorClaim.key, FloorClaim.compare),
		Primary:          a.Primary.merge(b.Primary),
		SettledTimeline:  max(a.SettledTimeline, b.SettledTimeline),
		Promotion:        a.Promotion.merge(b.Promotion),
		CascadedStandbys: a.CascadedStandbys.merge(b.CascadedStandbys),
		ServedReadOnly:   a.ServedReadOnly.merge(b.ServedReadOnly),
		Leaders:          a.Leaders.merge(b.Leaders),
	}
	if merged.Promotion.Timeline <= merged.SettledTimeline {
		merged.Promotion = UnelectedPromotion{}
	}
	return merged
}

func (s TimelineSighting) compare(other TimelineSighting) int {
	return cmp.Or(cmp.Compare(s.Timeline, other.Timeline), s.Seen.Compare(other.Seen))
}

func (c FloorClaim) key() string { return fmt.Sprintf("%s/%d", c.Host, c.Timeline) }

func (c FloorClaim) compare(other FloorClaim) int {
	return cmp.Or(cmp.Compare(c.Timeline, other.Timeline), c.SeenAt.Compare(other.SeenAt))
}

func (p UnelectedPromotion) merge(other UnelectedPromotion) UnelectedPromotion {
	if p.Timeline != other.Timeline {
		return pickByOrder(p, other, cmp.Compare(p.Timeline, other.Timeline))
	}
	p.OldTimeline = max(p.OldTimeline, other.OldTimeline)
	p.OldPrimary = max(p.OldPrimary, other.OldPrimary)
	p.LacksOldCommits = p.LacksOldCommits || other.LacksOldCommits
	p.Contested = p.Contested || other.Contested
	return p
}

func (n *WebhookNotice) merge(other *WebhookNotice) *WebhookNotice {
	if n == nil || other == nil {
		return cmp.Or(n, other)
	}
	return pickByOrder(n, other, cmp.Or(cmp.Compare(n.Generation, other.Generation), n.PostedAt.Compare(other.PostedAt), n.OutcomeChangedAt.Compare(other.OutcomeChangedAt)))
}
