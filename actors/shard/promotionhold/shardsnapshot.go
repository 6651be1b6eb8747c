package promotionhold

import (
	"time"

	"fencepost/internal/role"
)

// ShardSnapshot is what the election knows at one moment. It is valid until the election's state changes.
type ShardSnapshot struct {
	Now          time.Time
	PolicyIsHold bool // on_promotion = "hold"
	SystemID     uint64
	// AwaitsHosts is set while the election waits for the first answer of a host or a source (election.Machine.Waiting).
	AwaitsHosts bool
	// WritesAreHeld is set while the election holds back writes from any writable server, including a banned one.
	WritesAreHeld bool
	// FloorTimeline is the highest timeline to which any member has seen a server promoted.
	FloorTimeline uint32
	// PromotedHost is the host that this member has seen on OwnFloorTimeline, the highest timeline that this member has seen itself.
	PromotedHost     role.Host
	OwnFloorTimeline uint32
	// FloorSeenAt is when a host was last seen on OwnFloorTimeline, perhaps by an earlier process. It is zero if that is not known.
	FloorSeenAt time.Time
	// OwnPrimary is the server that this member elected last, and PeerPrimary the one that another member reported last.
	OwnPrimary, PeerPrimary ElectedPrimary
	Servers                 Servers
}

// ElectedPrimary is a server that a member has elected. Member and SeenAt are set only if another member has elected it.
type ElectedPrimary struct {
	Host     role.Host
	Timeline uint32
	Member   string
	SeenAt   time.Time
}

// Server is one host of the shard.
type Server struct {
	Host role.Host
	// LastObservation is the host's last answer with a system identifier. LastWritable is its last answer that counted as writable, which
	// may be a read-only answer that the election tolerated.
	LastObservation, LastWritable role.Observation
	// HighestTimeline is the highest timeline on which the host has raised the floor, or could have. It stays when the host is rebuilt.
	HighestTimeline uint32
	// RoleAllowsPrimary is set if the host's configured role is "auto" or "primary".
	RoleAllowsPrimary bool
	// IsBanned is set if the server that gave LastWritable is banned from the election (see shardstate.ElectionBan).
	IsBanned bool
	// IsNamedByManagerOrDNS is set if a cluster manager names the server, or the old primary's DNS name has moved to it.
	IsNamedByManagerOrDNS bool
	// HasStoppedWriting is set if the election has demoted the server, for example as a standby, or if the server has refused a connection
	// since its last writable answer.
	HasStoppedWriting bool
	// IsResponsive is set if the server can be expected to answer as writable again: it has not stopped, and has missed no probe or connect
	// since its last writable answer.
	IsResponsive bool
	// RejectsMonitor is set while the server runs, but has no room for the monitor or has stopped accepting its login.
	RejectsMonitor bool
	// AnswerDeadline is when the server counts as gone unless it answers again.
	AnswerDeadline time.Time
	// UnreachableSince is when this member began to fail to reach the server, or zero if it has not failed since the server's last answer.
	UnreachableSince time.Time
	*HostHistory
}

// HostHistory is what this package remembers about a host. The election stores a HostHistory for each host. The zero value knows nothing.
type HostHistory struct {
	// LastSeenAsStandby is when the host was last asked and found in recovery, or zero.
	LastSeenAsStandby  time.Time
	standbyStartTime   time.Time          // start time of the server that was last seen as a standby
	standbySince       time.Time          // when that server was first seen as a standby
	staleAt            time.Time          // when it was last found to be a promoted server that lacks old commits
	cascade            cascadeEstimate    // its downstream standbys, as of when it was last a standby
	receiverSince      time.Time          // when it first showed its present WAL receiver
	recentObservations []role.Observation // its last answers during an unsettled promotion or a hold, the oldest first
}

// ClearObservations forgets the host's recent answers. The election calls it when it drops all its evidence.
func (h *HostHistory) ClearObservations() { h.recentObservations = nil }

// Servers are the shard's hosts, except those with the role "any", whose role is not checked.
type Servers []*Server

// Find returns the server for a host, or nil if the host is not in the list.
func (l Servers) Find(host role.Host) *Server {
	for _, s := range l {
		if s.Host == host {
			return s
		}
	}
	return nil
}
