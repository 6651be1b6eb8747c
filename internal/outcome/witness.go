package outcome

import (
	"maps"
	"slices"
	"time"

	"fencepost/internal/role"
)

// maxUnwatched is the longest time between two probes of a standby in which its primary is assumed not to have crashed, recovered, fed
// it again and lost it again. PostgreSQL's standbys wait five seconds before they reconnect, by default.
const maxUnwatched = 2 * time.Second

// Witness remembers what the monitors of a shard have seen of its hosts. The zero value has seen nothing.
type Witness struct {
	hosts map[role.Host]*watchedHost
	runs  runs
	// primary is the last answer of a server out of recovery.
	primary role.Observation
}

type watchedHost struct {
	// last is the monitor's last answer, and lastAsPrimary its last one out of recovery.
	last, lastAsPrimary role.Observation
	// receiver is the process of the last WAL receiver, and stream is what that has brought.
	receiver uint32
	stream   Stream
	// reconnected is when that receiver was first seen. It is zero if the host's first answer has shown it.
	reconnected time.Time
	// earlier is the last stream before that which has brought WAL, if the standby had replayed all of it. From PostgreSQL 19 on, a
	// receiver shows while it only tries to connect, as it does after its primary's death.
	earlier   Stream
	hasForked bool
	// isPromoting is set while a server in recovery shows a later timeline that no receiver has brought.
	isPromoting bool
	// promotedTo is set if one connection has seen the server in recovery and then out of it, so that it has not restarted in between.
	promotedTo Server
}

// Stream is the WAL that a standby has received over one connection, and so from one run of its upstream server.
type Stream struct {
	// Since is when that connection was first seen, and From is how far the standby had come by then.
	Since    time.Time
	From, To uint64
	// Source is the primary whose WAL it carries, or zero while that is not known.
	Source Server
}

func (s Stream) hasBroughtWAL() bool { return s.To > s.From }

// Testimony is what the monitors can say about the present primary.
type Testimony struct {
	// IsPending says that the shard has monitors, and none has seen it as the primary yet. The next probe will tell more.
	IsPending bool
	// IsSameCluster says that it has the system identifier of the lost server. The IDs of another cluster prove nothing.
	IsSameCluster bool
	// IsSameHost says that it also has the lost server's address. Kept is how far the lost server's WAL is known to have been on disk.
	IsSameHost bool
	Kept       uint64
	// SawPromotion says that its RecoveryEnd is the position of its promotion. The fields below count only then.
	SawPromotion bool
	Stream       Stream
	// HasForked says that it had WAL of another history than its primary's.
	HasForked bool
	// SawRival says that the lost server has restarted after the receipt, or that another one has written on its timeline.
	SawRival bool
}

// Probed takes the answer to a monitor's probe. hasForked counts only for a server in recovery.
func (w *Witness) Probed(o role.Observation, hasForked bool) {
	h := w.host(o.Host)
	before := h.last
	h.last = o
	wasStandby := before.Verdict == role.InRecovery && before.SameServer(o)
	sameConnection := wasStandby && !o.Dialled.IsZero() && before.Dialled.Equal(o.Dialled)
	// A receiver that has ended since the last probe has brought all that the standby has now.
	hasJustEnded := sameConnection && before.Receiver != 0 && o.Answered.Sub(before.Asked) <= maxUnwatched

	if o.Verdict.OutOfRecovery() {
		w.traceBusyStreams(h.lastAsPrimary, o)
		w.traceIdleStreams(o)
		w.primary = o
		h.lastAsPrimary = o
		w.runs.note(o)
		if sameConnection {
			h.promotedTo = serverOf(o)
		}
		if hasJustEnded {
			h.stream.To = o.Recovered
		}
		return
	}
	h.promotedTo = Server{}
	// A promotion writes the new timeline into the control file before recovery ends. That looks like a fork, but changes no earlier WAL.
	hasNewTimeline := h.isPromoting || o.Timeline > before.Timeline
	h.isPromoting = sameConnection && o.Receiver == 0 && hasNewTimeline
	if !h.isPromoting {
		h.hasForked = hasForked
	}
	switch {
	case !wasStandby, o.Receiver != 0 && o.Receiver != h.receiver:
		if h.stream.hasBroughtWAL() {
			h.earlier = h.stream
		}
		if !wasStandby || o.LagBytes > 0 || o.LSN != h.earlier.To {
			h.earlier = Stream{}
		}
		h.receiver = o.Receiver
		h.stream = Stream{Since: o.Answered, From: o.LSN, To: o.LSN}
		if before.Answered.IsZero() {
			w.recountIdleStreams()
		} else {
			h.reconnected = o.Answered
		}
	case o.Receiver != 0, hasJustEnded:
		h.stream.To = o.LSN
	}
	if hasJustEnded && o.Receiver == 0 && !h.hasForked {
		w.runs.noteEnded(h.stream)
	}
}

func (w *Witness) host(name role.Host) *watchedHost {
	if w.hosts == nil {
		w.hosts = map[role.Host]*watchedHost{}
	}
	if w.hosts[name] == nil {
		w.hosts[name] = new(watchedHost)
	}
	return w.hosts[name]
}

func (w *Witness) hostsInOrder() (hosts []*watchedHost) {
	for _, name := range slices.Sorted(maps.Keys(w.hosts)) {
		hosts = append(hosts, w.hosts[name])
	}
	return hosts
}

// Keep forgets the hosts that are no longer listed.
func (w *Witness) Keep(isListed func(role.Host) bool) {
	maps.DeleteFunc(w.hosts, func(name role.Host, _ *watchedHost) bool { return !isListed(name) })
}

// Testify says what was seen of the present primary, for a receipt that the lost server was asked for at the given time.
func (w *Witness) Testify(present, lost Server, asked time.Time) (t Testimony) {
	presentRun, sawPresent := w.runs.find(present)
	lostRun, sawLost := w.runs.find(lost)
	t.IsPending = len(w.hosts) > 0 && !sawPresent
	t.IsSameCluster = sawPresent && sawLost && presentRun.systemID == lostRun.systemID
	ranSideBySide := presentRun.firstAnswered.Before(lostRun.lastAsked) // An address may have moved from one to the other.
	t.IsSameHost = t.IsSameCluster && presentRun.host == lostRun.host && !ranSideBySide
	t.Kept = lostRun.flushed
	for _, h := range w.hostsInOrder() {
		if h.promotedTo == present {
			t.SawPromotion = true
			t.HasForked = t.HasForked || h.hasForked
			t.Stream = h.stream
			if !h.stream.hasBroughtWAL() {
				t.Stream = h.earlier
			}
		}
		writer := serverOf(h.lastAsPrimary)
		if writer.Timeline == lost.Timeline && writer != lost && !h.lastAsPrimary.Answered.Before(asked) {
			t.SawRival = true
		}
	}
	return t
}

func serverOf(o role.Observation) Server {
	return Server{StartedMicros: o.Started.UnixMicro(), Timeline: o.Timeline, RecoveryEnd: o.Recovered}
}

// continues reports whether the present primary is the lost one after a restart, or a successor. Another host on the same timeline is
// neither: it has a rival history, and the lost server may come back as the primary.
func (t Testimony) continues(lost, present Server) bool {
	if present.Timeline == lost.Timeline {
		return t.IsSameHost
	}
	return present.Timeline > lost.Timeline && (t.IsSameCluster || t.SawPromotion)
}
