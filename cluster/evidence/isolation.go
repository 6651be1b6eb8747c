package evidence

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// MembersHeard says how many members of the fleet this one hears, itself included, and how many it takes not to be alone; with Quorum 0
// that does not matter (isolated = "serve"). TTL is how long a look at a host counts.
type MembersHeard struct {
	Heard, Quorum int
	TTL           time.Duration
	// QuorumAtStart counts the members that only an earlier process has met. It applies until every host has answered once. From then on
	// the others are down or their port is blocked, and neither may stop writes.
	QuorumAtStart int
	// IsStrict is set for isolated = "fence", under which only a host's own answer shows that it was not promoted.
	IsStrict bool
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

	hasSeenAllHosts bool

	isConfirmedByManager bool        // of Decided
	notRunning           []role.Host // of Decided
}

func (j *Judge) hear(e MembersHeard) {
	if i := &j.isolation; i.members.Heard >= i.members.Quorum && e.Heard < e.Quorum {
		i.before = j.floor.Timeline
	}
	j.isolation.members = e
}

// settleIsolation says whether the shard is to grant writes, if that is new.
func (j *Judge) settleIsolation() {
	hasNeverAnswered := func(h *host) bool { return h.last.Asked.IsZero() && !slices.Contains(j.isolation.notRunning, h.name) }
	if len(j.hosts) > 0 && !slices.ContainsFunc(j.hosts, hasNeverAnswered) {
		j.isolation.hasSeenAllHosts = true
	}
	if why := j.alone(); why != j.isolation.why {
		j.isolation.why = why
		j.emit(Isolated{why})
	}
}

// alone says why a member that hears too few others cannot know who the primary is; "" if it can: it sees for itself that no other server
// was promoted, since all of them answer it, or it saw the primary being promoted after the others were lost. See
// docs/dev/decisions/0133-a-cut-off-member-stops.md for the further exceptions of isolated = "auto".
func (j *Judge) alone() string {
	i := &j.isolation
	quorum := i.members.Quorum
	if !i.hasSeenAllHosts {
		quorum = max(quorum, i.members.QuorumAtStart)
	}
	if i.members.Heard >= quorum {
		return ""
	}
	primary := j.find(j.elected)
	if primary != nil && i.before != 0 && primary.last.Timeline > i.before {
		return ""
	}
	for _, h := range j.hosts {
		isSilent := h != primary && !j.now.Before(h.last.Asked.Add(i.members.TTL))
		if isSilent && (i.members.IsStrict || j.mayHaveReplaced(h, primary)) {
			return fmt.Sprintf("this member is in contact with too few other members, and %s does not answer: another server may have been promoted", h.name)
		}
	}
	return ""
}

// mayHaveReplaced reports whether a silent host may have been promoted, while the primary still acknowledges commits. primary is nil if
// none is elected.
func (j *Judge) mayHaveReplaced(silent, primary *host) bool {
	switch {
	case slices.Contains(j.isolation.notRunning, silent.name):
		return false
	case primary == nil:
		return true
	case j.isolation.isConfirmedByManager, primary.hasSyncStandby:
		return false
	case primary.last.NoTimelines: // Aurora's storage accepts only one writer.
		return false
	}
	// A host that fell silent before the primary was promoted is the old primary, or was lost together with it.
	wasLeftBehind := silent.lastTimeline != 0 && silent.lastTimeline < primary.last.Timeline
	return !wasLeftBehind
}

// recordForIsolation notes what a host's new answer means for mayHaveReplaced.
func (j *Judge) recordForIsolation(h *host, o role.Observation) {
	h.lastTimeline = o.Timeline
	if o.Verdict == role.InRecovery { // A standby shows its timeline late, or not at all.
		h.lastTimeline = j.floor.Timeline
	}
	if o.Source == role.Probe { // Only a probe lists the WAL senders.
		h.hasSyncStandby = o.Quorum != nil && slices.ContainsFunc(o.Quorum.Senders, func(s role.WALSender) bool { return s.MayConfirm })
	}
}
