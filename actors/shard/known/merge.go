package known

import (
	"cmp"
	"fmt"
	"slices"
)

// MaxClaims bounds Cluster.Claims. The highest timelines stay.
const MaxClaims = 32

// Merge returns what two records know together. It is idempotent, commutative and associative, so records may arrive late, twice and
// in any order. Only a later FORGET takes back what is known of a cluster.
func Merge(a, b Record) Record {
	merged := Record{
		Generation: max(a.Generation, b.Generation),
		ForgetAt:   later(a.ForgetAt, b.ForgetAt),
		Bars:       a.Bars.merge(b.Bars),
		Forgotten:  a.Forgotten.merge(b.Forgotten),
		Standing:   a.Standing.merge(b.Standing),
		Forks:      a.Forks.merge(b.Forks),
		Members:    a.Members.merge(b.Members),
		Missing:    a.Missing.merge(b.Missing),
		Notice:     a.Notice.merge(b.Notice),
		Lost:       a.Lost.Merge(b.Lost...),
	}
	// Nothing in two records says which of two clusters is right. Learn decides that before it merges.
	switch order := cmp.Or(a.ForgetAt.Compare(b.ForgetAt), cmp.Compare(a.SystemID, b.SystemID)); {
	case order > 0:
		merged.Cluster = a.Cluster
	case order < 0:
		merged.Cluster = b.Cluster
	default:
		merged.Cluster = mergeCluster(a.Cluster, b.Cluster)
	}
	return merged
}

func mergeCluster(a, b Cluster) Cluster {
	merged := Cluster{
		SystemID:  a.SystemID,
		Floor:     greater(a.Floor, b.Floor, a.Floor.compare(b.Floor)),
		Claims:    best(slices.Concat(a.Claims, b.Claims), MaxClaims, Claim.key, Claim.compare),
		Primary:   a.Primary.merge(b.Primary),
		Settled:   max(a.Settled, b.Settled),
		Promotion: a.Promotion.merge(b.Promotion),
		Cascaded:  a.Cascaded.merge(b.Cascaded),
	}
	if merged.Promotion.Timeline <= merged.Settled {
		merged.Promotion = Promotion{}
	}
	return merged
}

func (s Sighting) compare(other Sighting) int {
	return cmp.Or(cmp.Compare(s.Timeline, other.Timeline), s.Seen.Compare(other.Seen))
}

func (c Claim) key() string { return fmt.Sprintf("%s/%d", c.Host, c.Timeline) }

func (c Claim) compare(other Claim) int {
	return cmp.Or(cmp.Compare(c.Timeline, other.Timeline), c.Seen.Compare(other.Seen))
}

func (p Promotion) merge(other Promotion) Promotion {
	if p.Timeline != other.Timeline {
		return greater(p, other, cmp.Compare(p.Timeline, other.Timeline))
	}
	p.Served = max(p.Served, other.Served)
	p.OldPrimary = max(p.OldPrimary, other.OldPrimary)
	p.Stale = p.Stale || other.Stale
	p.Contested = p.Contested || other.Contested
	return p
}

func (n *Notice) merge(other *Notice) *Notice {
	if n == nil || other == nil {
		return cmp.Or(n, other)
	}
	return greater(n, other, cmp.Or(cmp.Compare(n.Generation, other.Generation), n.Posted.Compare(other.Posted), n.Changed.Compare(other.Changed)))
}
