package cluster

import (
	"bytes"
	"math/rand/v2"
	"slices"
)

// The range of the peer IDs that members choose at random. The lower IDs are left to members whose settings number them from 1.
const (
	firstRandomPeerID = 1024
	lastPeerID        = 16383
)

// RandomPeerID returns a peer ID, the number that identifies a member in its cancel keys, for a member whose settings have none. The member
// may have to change it later if another has the same; see Config.Renumbered.
func RandomPeerID() uint32 {
	return firstRandomPeerID + rand.Uint32N(lastPeerID-firstRandomPeerID+1)
}

// hasUsedPeerID reports whether peerID is the member's current or a former peer ID, so that its clients may have cancel keys with that ID.
func (m *meta) hasUsedPeerID(peerID uint32) bool {
	return peerID != 0 && (m.PeerID == peerID || slices.Contains(m.FormerPeerIDs[:], peerID))
}

// EveryMember is the PeerID of a CancelFor that concerns all members. No member has this ID.
const EveryMember = 1 << 16

// isAddressedBy reports whether a CancelFor with this PeerID concerns the member.
func (m *meta) isAddressedBy(peerID uint32) bool {
	return peerID == EveryMember || m.hasUsedPeerID(peerID)
}

// mustYieldPeerIDTo reports whether m must give up its peer ID because other has the same ID. Only a random ID is ever given up. If both
// IDs are random, exactly one of the two members yields.
func (m *meta) mustYieldPeerIDTo(other *meta) bool {
	if !m.HasRandomPeerID || m.PeerID != other.PeerID {
		return false
	}
	return !other.HasRandomPeerID || bytes.Compare(m.Boot[:], other.Boot[:]) > 0
}

// resolvePeerIDCollision takes a free peer ID for new clients, if this member must yield its ID to other. Connected clients keep their
// cancel keys, so the member goes on announcing the former ID too.
func (f *fleet) resolvePeerIDCollision(other *member) {
	if !f.meta.mustYieldPeerIDTo(&other.meta) {
		return
	}
	former := f.meta.PeerID
	copy(f.meta.FormerPeerIDs[1:], f.meta.FormerPeerIDs[:])
	f.meta.FormerPeerIDs[0] = former
	f.meta.PeerID = f.roster.freePeerID()
	f.announceMetaIfChanged()
	f.cfg.Renumbered(f.meta.PeerID)
	f.cfg.Log.Info().Str("member", other.Member).Uint32("former_peer_id", former).Uint32("peer_id", f.meta.PeerID).
		Msg("fleet: another member has the same peer_id, so this one has changed its own")
}

// freePeerID returns a random peer ID that no known member currently has. The loop ends because there are far more IDs than members.
func (r *roster) freePeerID() uint32 {
	members := r.sorted()
	for {
		peerID := RandomPeerID()
		if !slices.ContainsFunc(members, func(m *member) bool { return m.PeerID == peerID }) {
			return peerID
		}
	}
}

// cancelKeyIssuers returns the other live members that may have issued a cancel key with the given peer ID.
func (r *roster) cancelKeyIssuers(peerID uint32) []*member {
	all := slices.DeleteFunc(r.others(), func(m *member) bool { return !m.isAddressedBy(peerID) })
	return slices.DeleteFunc(slices.Clone(all), func(m *member) bool { return slices.ContainsFunc(all, m.isEarlierRunOf) })
}

// isEarlierRunOf reports whether m is an earlier process of the same member as other, whose end has not been noticed yet. It is false
// unless m has a configured peer ID.
func (m *member) isEarlierRunOf(other *member) bool {
	return !m.HasRandomPeerID && m.Member == other.Member && m.since.Before(other.since)
}
