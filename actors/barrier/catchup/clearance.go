package catchup

import (
	"time"

	"fencepost/internal/role"
)

// Clearance says which standbys may serve one read. The zero value admits none.
type Clearance struct {
	// Unproved: any may, whatever it lacks. The other fields are empty.
	Unproved bool
	// Primary has placed the read, under a view of this Epoch, in answer to a question of that time.
	Primary string
	Epoch   uint64
	Asked   time.Time
	// End is the position that they have reached.
	End      uint64
	Standbys []Standby
	// RepeatableRead says that this is the primary's default isolation level.
	RepeatableRead bool
}

// Unproved is the clearance of a read that may lag.
var Unproved = Clearance{Unproved: true}

// Standby is one that has reached a position.
type Standby struct {
	Host   string
	Server *role.Proof // of the connection on which it has said so
	Asked  time.Time
}

// At is the standby of a host; nil if that has not reached the position.
func (p *Clearance) At(host string) *Standby {
	for i := range p.Standbys {
		if p.Standbys[i].Host == host {
			return &p.Standbys[i]
		}
	}
	return nil
}

// Admission is what a connection is worth for a read.
type Admission uint8

// The admissions.
const (
	Unknown  Admission = iota // it may lack commits
	Admitted                  // it has them all
	Outlived                  // it leads to another server than the barrier's connection, and is the older of the two
	Moved                     // likewise, and it is the newer
)

// Admits judges a connection to a host by what the server said at its login.
//
// A standby that restarts goes back in the WAL, also after the crash of one process, which leaves its start time as it was. But no connection
// outlives that. So a position holds for the connections that were open when it was asked for, and a later one must have shown it itself.
func (p *Clearance) Admits(host string, login *role.Proof) Admission {
	switch s := p.At(host); {
	case login == nil || !login.InRecovery:
		return Unknown
	case p.Unproved:
		return Admitted
	case s == nil:
		return Unknown
	case login.Started.IsZero() != s.Server.Started.IsZero(): // One of the roles may not see which server it has reached.
		return Unknown
	case !login.Started.Equal(s.Server.Started) || login.SystemID != 0 && s.Server.SystemID != 0 && login.SystemID != s.Server.SystemID:
		if login.Asked.Before(s.Server.Asked) {
			return Outlived
		}
		return Moved
	case login.Answered.Before(s.Asked), login.Replayed >= p.End:
		return Admitted
	}
	return Unknown
}

// Holds reports whether the server that has placed the read is the primary still, by the rule for a write's proof. doubted is when the shard's
// doubt rose; zero: it has none.
func (p *Clearance) Holds(primary string, epoch uint64, doubted time.Time) bool {
	return p.Unproved || primary != "" && primary == p.Primary && epoch == p.Epoch && p.Asked.After(doubted)
}
