package hold

import (
	"time"

	"fencepost/internal/role"
)

// Shard is what the election knows at one moment. It is valid until the election's state changes.
type Shard struct {
	Now      time.Time
	HoldsAll bool // on_promotion = "hold"
	SystemID uint64
	// AwaitsHosts is set while the first election waits for a host that has not answered yet.
	AwaitsHosts bool
	// IsHeld is set while writes wait for any writable server, also a barred one.
	IsHeld bool
	// Timeline is the highest one to which any member has seen a server promoted.
	Timeline uint32
	// Promoted is the host that this member has seen on the highest timeline, which is OwnTimeline.
	Promoted    role.Host
	OwnTimeline uint32
	// OwnPrimary is the server that this member elected last, and PeerPrimary the one that another member reported last.
	OwnPrimary, PeerPrimary Primary
	Servers                 Servers
}

// Primary is a server that a member has elected. Member and Seen are set only if that is another member.
type Primary struct {
	Host     role.Host
	Timeline uint32
	Member   string
	Seen     time.Time
}

// Server is one host of the shard.
type Server struct {
	Host role.Host
	// Last is its last answer with a system identifier, and Writable its last writable one.
	Last, Writable role.Observation
	// Votes is set if its configured role lets it be the primary.
	Votes bool
	// IsBarred is set if Writable is the answer of a copy that has lost a conflict.
	IsBarred bool
	// IsNamed is Facts.IsNamed.
	IsNamed bool
	// HasStopped is set if it is a standby or read-only, or refuses connections.
	HasStopped bool
	// IsResponsive is set if its next writable answer can be expected.
	IsResponsive bool
	// SilentAt is when it counts as gone unless it answers again.
	SilentAt time.Time
	// AwaySince is since when this member has not got through to it, or zero.
	AwaySince time.Time
	*History
}

// History is what this package remembers of a host. The election keeps one for each. The zero value knows nothing.
type History struct {
	// StandbyAt is when the host was last asked and found in recovery, or zero.
	StandbyAt     time.Time
	standbyRun    time.Time          // the start time of the server that gave that answer
	standbySince  time.Time          // when that server first gave such an answer
	staleAt       time.Time          // when it was last found to be a promoted server that lacks old commits
	cascade       cascade            // from when it was last a standby itself
	receiverSince time.Time          // when it first showed its present WAL receiver
	recent        []role.Observation // its last answers while a promotion is unsettled, the oldest first
}

// DropAnswers is for when the election drops all its evidence.
func (h *History) DropAnswers() { h.recent = nil }

// Servers are the hosts whose role is checked.
type Servers []*Server

// Find returns nil for a host that is not among them.
func (l Servers) Find(host role.Host) *Server {
	for _, s := range l {
		if s.Host == host {
			return s
		}
	}
	return nil
}
