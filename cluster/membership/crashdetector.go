package membership

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

// Gossip cannot distinguish a crash from a partition, but the servers can. Each run (one process of a member) holds an advisory lock on
// them, its liveness lock, which disappears when the run ends (docs/dev/decisions/0119-marks.md).

const (
	// minLockAbsence is how long a liveness lock must be absent before its run is presumed dead. It is several times what a monitor needs
	// to log in again after its session was terminated.
	minLockAbsence = 4 * time.Second
	// maxScanGap is the longest time between two scans of a primary for which a liveness lock counts as having been absent in between.
	maxScanGap = 3 * time.Second
	// electionPropagationTime is how long a member that is in contact may take to learn of an election.
	electionPropagationTime = 2 * time.Second
)

// LivenessLockKey returns the key of the advisory lock that a member's process holds on the servers to show that it is alive. The key is
// positive. A collision is safe: if two processes share a key, one that has crashed only stays missing instead of being presumed dead.
func LivenessLockKey(boot evidence.Boot) int32 { return int32(binary.BigEndian.Uint32(boot[:])>>1) | 1 }

// LockScan is the list of liveness locks that one server of a shard showed at one time. A liveness lock is an advisory lock that a member's
// process holds until it ends.
type LockScan struct {
	Shard    string
	At       time.Time
	LockKeys []int32
	// IsOfEstablishedPrimary is true if the server is the shard's primary, and every member that writes to it has had time to take its
	// liveness lock there. In a shard that has only hosts with the role replica, any server counts as the primary. The field is false while
	// this member is isolated. Only a scan with this field set can show that a lock is absent.
	IsOfEstablishedPrimary bool
	// HasUnreachableHost is true if another host of the shard may be running, but cannot be queried. Hosts with the role replica do not
	// count. HasUnreachablePrimary is true as well if that host is not known to be a standby.
	HasUnreachableHost, HasUnreachablePrimary bool
	// PrimaryElectedAt is when this member chose the shard's primary.
	PrimaryElectedAt time.Time
}

// SilentMember is a run (one process of a member) that is out of contact. Scans of the servers look for its liveness lock, the advisory
// lock that it holds until it ends.
type SilentMember struct {
	Boot evidence.Boot
	// LastHeardAt is when this member last received anything from the run, or zero.
	LastHeardAt time.Time
}

// CrashDetector decides which of the runs (processes of members) that are out of contact have crashed. For that it tracks their liveness
// locks, the advisory locks that they hold on the servers until they end. The zero value tracks no run. It is not safe for concurrent use.
type CrashDetector struct {
	tracked []*trackedMember
	// primaryScannedAt is the time of the last scan of each shard's primary.
	primaryScannedAt map[string]time.Time
	isMajority       bool
}

type trackedMember struct {
	SilentMember
	// lockAbsentSince is the last moment at which the run's liveness lock was on a server, or may have been.
	lockAbsentSince time.Time
	// lockSeenAt is when a scan last showed the run's liveness lock, or zero.
	lockSeenAt time.Time
}

// SetSilentMembers replaces the list of the member processes that are out of contact, and whose locks are therefore tracked. isMajority is
// true if this member is in contact with more than half of the roster.
func (s *CrashDetector) SetSilentMembers(now time.Time, runs []SilentMember, isMajority bool) {
	var tracked []*trackedMember
	for _, run := range runs {
		t := s.findTracked(run.Boot)
		if t == nil {
			t = &trackedMember{lockAbsentSince: now}
		}
		t.SilentMember = run
		tracked = append(tracked, t)
	}
	s.tracked = tracked
	s.isMajority = isMajority
	if s.primaryScannedAt == nil {
		s.primaryScannedAt = map[string]time.Time{}
	}
	maps.DeleteFunc(s.primaryScannedAt, func(_ string, at time.Time) bool { return now.Sub(at) > maxScanGap })
}

func (s *CrashDetector) findTracked(boot evidence.Boot) *trackedMember {
	for _, t := range s.tracked {
		if t.Boot == boot {
			return t
		}
	}
	return nil
}

// RecordScan updates, from one scan of a server's locks, when each silent member's liveness lock was last seen and since when it has been
// absent. SetSilentMembers must have been called before.
func (s *CrashDetector) RecordScan(scan LockScan) {
	followsGap := scan.At.Sub(s.primaryScannedAt[scan.Shard]) > maxScanGap
	for _, t := range s.tracked {
		isSeen := slices.Contains(scan.LockKeys, LivenessLockKey(t.Boot))
		if isSeen {
			t.lockSeenAt = scan.At
		}
		mayHaveBeenThere := scan.IsOfEstablishedPrimary && (followsGap || s.mayWriteElsewhere(t, scan))
		if (isSeen || mayHaveBeenThere) && scan.At.After(t.lockAbsentSince) {
			t.lockAbsentSince = scan.At
		}
	}
	if scan.IsOfEstablishedPrimary {
		s.primaryScannedAt[scan.Shard] = scan.At
	}
}

// mayWriteElsewhere reports whether the silent member t may be cut off together with another primary, which this member cannot query. The
// absence of its lock from the scanned server then proves nothing.
func (s *CrashDetector) mayWriteElsewhere(t *trackedMember, scan LockScan) bool {
	if !s.isMajority {
		return scan.HasUnreachableHost // The other members may have promoted a standby.
	}
	knowsOfElection := t.LastHeardAt.After(scan.PrimaryElectedAt.Add(electionPropagationTime))
	return scan.HasUnreachablePrimary && !knowsOfElection
}

// LockLastSeenAt returns when a scan last showed the liveness lock of the member process with this boot identifier. It returns zero if no
// scan has shown the lock since contact with that process was lost.
func (s *CrashDetector) LockLastSeenAt(boot evidence.Boot) time.Time {
	if t := s.findTracked(boot); t != nil {
		return t.lockSeenAt
	}
	return time.Time{}
}

// IsPresumedDead reports whether a member's process counts as crashed. It does once its liveness lock, the advisory lock that it holds
// until it ends, has been absent from the primaries of all the given shards for minLockAbsence.
func (s *CrashDetector) IsPresumedDead(run Entry, shards []string) bool {
	t := s.findTracked(run.Boot)
	if t == nil || len(shards) == 0 {
		return false
	}
	// Another member may have been in contact with the run meanwhile, or have seen its liveness lock.
	lastSign := slices.MaxFunc([]time.Time{t.lockAbsentSince, run.UpdatedAt}, time.Time.Compare)
	cannotTell := func(shard string) bool { return s.primaryScannedAt[shard].Sub(lastSign) < minLockAbsence }
	return !slices.ContainsFunc(shards, cannotTell)
}
