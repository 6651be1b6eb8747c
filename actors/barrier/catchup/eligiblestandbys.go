package catchup

import (
	"time"

	"fencepost/internal/role"
)

// EligibleStandbys says which standbys may serve one read. The zero value admits none.
type EligibleStandbys struct {
	// AllowsLag says that any standby may serve the read, however far it lags. The other fields are then empty.
	AllowsLag bool
	// Primary is the host that has reported TargetLSN. It answered a query that was sent at PrimaryAskedAt, under a view with this Epoch.
	Primary        string
	Epoch          uint64
	PrimaryAskedAt time.Time
	// TargetLSN is the WAL position that the Standbys have reached.
	TargetLSN uint64
	Standbys  []CaughtUpStandby
	// DefaultsToRepeatableRead says that REPEATABLE READ is the primary's default isolation level.
	DefaultsToRepeatableRead bool
}

// AnyStandby admits every standby. It is for a read that tolerates lag.
var AnyStandby = EligibleStandbys{AllowsLag: true}

// CaughtUpStandby is a standby that has reached a read's target position.
type CaughtUpStandby struct {
	Host    string
	Proof   *role.Proof // from the connection on which the standby has reported its position
	AskedAt time.Time
}

// Find returns the entry of a host, or nil if the host is not among the Standbys. With AllowsLag it always returns nil.
func (p *EligibleStandbys) Find(host string) *CaughtUpStandby {
	for i := range p.Standbys {
		if p.Standbys[i].Host == host {
			return &p.Standbys[i]
		}
	}
	return nil
}

// ConnVerdict says whether a particular connection to a standby may serve a read.
type ConnVerdict uint8

// The verdicts.
const (
	MayLackCommits     ConnVerdict = iota // the server may lack commits that the read must see
	HasAllCommits                         // the server has all commits that the read must see
	LeadsToOlderServer                    // the connection leads to another server than the barrier's, and is older than the barrier's
	LeadsToNewerServer                    // the connection leads to another server than the barrier's, and is newer than the barrier's
)

// CheckConnection decides whether a connection to a host may serve the read, from the proof that the server gave at the connection's login.
//
// A standby that restarts goes back in the WAL. That also happens after the crash of a single server process, which leaves the server's
// start time unchanged. But no connection survives such a restart. So the WAL position that a standby has reported holds for the
// connections that were open when it was queried. A connection that was opened later must have shown TargetLSN, or a later position, in its
// own proof.
func (p *EligibleStandbys) CheckConnection(host string, login *role.Proof) ConnVerdict {
	switch s := p.Find(host); {
	case login == nil || !login.InRecovery:
		return MayLackCommits
	case p.AllowsLag:
		return HasAllCommits
	case s == nil:
		return MayLackCommits
	case login.Started.IsZero() != s.Proof.Started.IsZero(): // One of the two login roles is not allowed to see which server it has reached.
		return MayLackCommits
	case !login.Started.Equal(s.Proof.Started) || login.SystemID != 0 && s.Proof.SystemID != 0 && login.SystemID != s.Proof.SystemID:
		if login.Asked.Before(s.Proof.Asked) {
			return LeadsToOlderServer
		}
		return LeadsToNewerServer
	case login.Answered.Before(s.AskedAt), login.Replayed >= p.TargetLSN:
		return HasAllCommits
	}
	return MayLackCommits
}

// IsPrimaryUnchanged reports whether the server that reported TargetLSN is still the primary. The rule is that for the proof of a write:
// the host and the epoch must be the same, and the server must have been asked after doubted. That is when the shard's doubt was raised, or
// zero if it has none. The result is always true with AllowsLag.
func (p *EligibleStandbys) IsPrimaryUnchanged(primary string, epoch uint64, doubted time.Time) bool {
	return p.AllowsLag || primary != "" && primary == p.Primary && epoch == p.Epoch && p.PrimaryAskedAt.After(doubted)
}
