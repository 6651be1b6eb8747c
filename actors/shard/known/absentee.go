package known

import (
	"net/netip"
	"time"

	"fencepost/cluster/evidence"
	"fencepost/cluster/roll"
)

// Absentee is the roll's entry of a member that is missing or was written off.
type Absentee struct {
	Boot    string         `json:"boot"`
	Name    string         `json:"member"`
	Addr    netip.AddrPort `json:"address"`
	Changes uint32         `json:"changes"`
	Heard   time.Time      `json:"heard"`
	// IsMarked stands for roll.Marked.
	IsMarked bool `json:"marked,omitempty"`
}

func (a Absentee) key() string { return a.Boot }

// AbsenteeOf is an entry as a Record has it.
func AbsenteeOf(e roll.Entry) Absentee {
	return Absentee{Boot: e.Boot.String(), Name: e.Name, Addr: e.Addr, Changes: e.Changes, Heard: Stamp(e.At), IsMarked: e.Marking == roll.Marked}
}

// Entry is the reverse of AbsenteeOf. It returns false if the gossip could not carry the entry.
func (a Absentee) Entry(now time.Time) (roll.Entry, bool) {
	boot, err := evidence.ParseBoot(a.Boot)
	e := roll.Entry{Boot: boot, Name: a.Name, Addr: a.Addr, Changes: a.Changes, At: Past(now, a.Heard)}
	if a.IsMarked {
		e.Marking = roll.Marked
	}
	return e, err == nil
}
