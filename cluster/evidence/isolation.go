package evidence

import (
	"fmt"
	"time"
)

// MembersHeard says how many members of the fleet this one hears, itself included, and how many it takes not to be alone; with Quorum 0
// that does not matter (isolated = "serve"). TTL is how long a look at a host counts.
type MembersHeard struct {
	Heard, Quorum int
	TTL           time.Duration
}

// Isolated says that the shard is to grant no new writes, and why; with "" it may again.
type Isolated struct{ Why string }

func (MembersHeard) event() {}
func (Isolated) effect()    {}

func (e MembersHeard) String() string {
	return fmt.Sprintf("%d members heard, quorum %d", e.Heard, e.Quorum)
}
func (e Isolated) String() string { return fmt.Sprintf("isolated: %q", e.Why) }

// isolation is when a member may have been cut off together with an old primary.
type isolation struct {
	members MembersHeard
	before  uint32 // the floor's timeline when the others were lost
	why     string // of the last effect
}

func (j *Judge) hear(e MembersHeard) {
	if i := &j.isolation; i.members.Heard >= i.members.Quorum && e.Heard < e.Quorum {
		i.before = j.floor.Timeline
	}
	j.isolation.members = e
}

// settleIsolation says whether the shard is to grant writes, if that is new.
func (j *Judge) settleIsolation() {
	if why := j.alone(); why != j.isolation.why {
		j.isolation.why = why
		j.emit(Isolated{why})
	}
}

// alone says why a member that hears too few others cannot know who the primary is; "" if it can: it sees for itself that no other server
// was promoted, since all of them answer it, or it saw the primary being promoted after the others were lost.
func (j *Judge) alone() string {
	i := &j.isolation
	if i.members.Heard >= i.members.Quorum {
		return ""
	}
	if h := j.find(j.elected); h != nil && i.before != 0 && h.last.Timeline > i.before {
		return ""
	}
	for _, h := range j.hosts {
		if h.addr != j.elected && !j.now.Before(h.last.Asked.Add(i.members.TTL)) {
			return fmt.Sprintf("this member is in contact with too few other members, and %s does not answer: another server may have been promoted "+
				"(isolated = fence)", h.name)
		}
	}
	return ""
}
