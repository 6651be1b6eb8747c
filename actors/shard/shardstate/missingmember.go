package shardstate

import (
	"net/netip"
	"time"

	"fencepost/cluster/evidence"
	"fencepost/cluster/membership"
)

// MissingMember is the stored roster entry of a fleet member that is missing or was written off.
type MissingMember struct {
	BootID      string         `json:"boot"`
	Name        string         `json:"member"`
	Addr        netip.AddrPort `json:"address"`
	Changes     uint32         `json:"changes"`
	LastHeardAt time.Time      `json:"heard"`
	// HasLivenessLock is set if the entry's LockUse is membership.UsesLivenessLocks.
	HasLivenessLock bool `json:"marked,omitempty"`
}

func (a MissingMember) key() string { return a.BootID }

// MissingMemberFromRoster converts a roster entry to the form in which a Record stores it.
func MissingMemberFromRoster(e membership.Entry) MissingMember {
	return MissingMember{
		BootID:          e.Boot.String(),
		Name:            e.Name,
		Addr:            e.Addr,
		Changes:         e.PresenceChanges,
		LastHeardAt:     WallTime(e.UpdatedAt),
		HasLivenessLock: e.LockUse == membership.UsesLivenessLocks,
	}
}

// ToRosterEntry is the reverse of MissingMemberFromRoster. It returns false if the stored BootID is not valid for the fleet's gossip.
func (a MissingMember) ToRosterEntry(now time.Time) (membership.Entry, bool) {
	boot, err := evidence.ParseBoot(a.BootID)
	e := membership.Entry{Boot: boot, Name: a.Name, Addr: a.Addr, PresenceChanges: a.Changes, UpdatedAt: ToProcessClock(now, a.LastHeardAt)}
	if a.HasLivenessLock {
		e.LockUse = membership.UsesLivenessLocks
	}
	return e, err == nil
}
