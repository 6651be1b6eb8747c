package cluster

import (
	"bytes"
	"math/rand/v2"
	"slices"
)

// The range of the numbers that members choose at random. The lower ones are left to members whose settings number them from 1.
const (
	firstRandomPeerID = 1024
	lastPeerID        = 16383
)

// RandomPeerID returns a number for a member whose settings have none. See Config.Renumbered.
func RandomPeerID() uint32 {
	return firstRandomPeerID + rand.Uint32N(lastPeerID-firstRandomPeerID+1)
}

// hasIssued reports whether clients of the member may have cancel keys with that number.
func (m *meta) hasIssued(peerID uint32) bool {
	return peerID != 0 && (m.PeerID == peerID || slices.Contains(m.FormerPeerIDs[:], peerID))
}

// yieldsTo reports whether the member must give up its number because the other has the same. Of two members with random numbers,
// exactly one yields.
func (m *meta) yieldsTo(other *meta) bool {
	if !m.HasRandomPeerID || m.PeerID != other.PeerID {
		return false
	}
	return !other.HasRandomPeerID || bytes.Compare(m.Boot[:], other.Boot[:]) > 0
}

// resolveCollision takes a free number for new clients if this member yields to the other. Connected clients keep their keys, so the
// member goes on announcing the former number too.
func (f *fleet) resolveCollision(other *member) {
	if !f.meta.yieldsTo(&other.meta) {
		return
	}
	former := f.meta.PeerID
	copy(f.meta.FormerPeerIDs[1:], f.meta.FormerPeerIDs[:])
	f.meta.FormerPeerIDs[0] = former
	f.meta.PeerID = f.roster.freePeerID()
	f.announce()
	f.cfg.Renumbered(f.meta.PeerID)
	f.cfg.Log.Info().Str("member", other.Member).Uint32("former_peer_id", former).Uint32("peer_id", f.meta.PeerID).
		Msg("fleet: another member has the same peer_id, so this one has changed its own")
}

// freePeerID returns a random number that no known member has now. There are far more numbers than members.
func (r *roster) freePeerID() uint32 {
	members := r.sorted()
	for {
		peerID := RandomPeerID()
		if !slices.ContainsFunc(members, func(m *member) bool { return m.PeerID == peerID }) {
			return peerID
		}
	}
}

// issuers returns the other living members that may have issued a key with that number.
func (r *roster) issuers(peerID uint32) []*member {
	all := slices.DeleteFunc(r.others(), func(m *member) bool { return !m.hasIssued(peerID) })
	return slices.DeleteFunc(slices.Clone(all), func(m *member) bool { return slices.ContainsFunc(all, m.isEarlierRunOf) })
}

// isEarlierRunOf reports whether a member with a configured number was restarted as the other, although its end is not known yet.
func (m *member) isEarlierRunOf(other *member) bool {
	return !m.HasRandomPeerID && m.Member == other.Member && m.since.Before(other.since)
}
