package commitoutcome

import (
	"maps"
	"slices"
	"time"

	"fencepost/internal/role"
)

// maxProbeGap is the longest gap between two probes of a standby that still counts as continuous observation. The standby's primary is
// assumed not to crash, recover, stream to the standby and fail again within that time. By default, a standby that has failed to reconnect
// waits five seconds before it tries again.
const maxProbeGap = 2 * time.Second

// FailoverHistory remembers what the monitors of a shard have seen of its hosts. The zero value has seen nothing.
type FailoverHistory struct {
	hosts map[role.Host]*watchedHost
	runs  runHistory
	// lastPrimaryProbe is the last answer from any server that was out of recovery.
	lastPrimaryProbe role.Observation
}

type watchedHost struct {
	// last is the host's last answer to a probe, and lastAsPrimary is its last answer out of recovery.
	last, lastAsPrimary role.Observation
	// receiver is the process ID of the host's last WAL receiver, and stream is the WAL that this process has received.
	receiver uint32
	stream   WALRangeOfOneStream
	// reconnected is when the last WAL receiver was first seen. It is zero if the host's first answer already showed that receiver.
	reconnected time.Time
	// earlierStream is the last stream before the present one that has brought WAL, provided that the standby had replayed all of it. It is
	// needed from PostgreSQL 19 on, where a WAL receiver is visible while it only tries to connect, as it does after its primary's death.
	earlierStream WALRangeOfOneStream
	hasDiverged   bool
	// isPromoting is set while a server in recovery shows a later timeline that did not come through a WAL receiver.
	isPromoting bool
	// promotedTo is the run that began with the host's promotion. It is set only if one connection has seen the server in recovery and then
	// out of it, which proves that the server has not restarted in between.
	promotedTo PrimaryRun
}

// WALRangeOfOneStream is the range of WAL that a standby has received over one replication connection. It therefore comes from one upstream server,
// with no restart of that server in between.
type WALRangeOfOneStream struct {
	// Since is when the replication connection was first seen. From is the standby's WAL position at that time, and To is the last position
	// that the connection is known to have reached.
	Since    time.Time
	From, To uint64
	// Upstream is the primary from which the WAL came, or zero while that is not known.
	Upstream PrimaryRun
}

func (s WALRangeOfOneStream) hasBroughtWAL() bool { return s.To > s.From }

// ContinuityEvidence is what the monitors have seen of whether the present primary continues the WAL of the lost server.
type ContinuityEvidence struct {
	// AwaitsProbe says that the shard has monitors, and that none has seen the present primary in that role yet. The next probe will show
	// more.
	AwaitsProbe bool
	// IsSameCluster says that the present primary has the system identifier of the lost server. The transaction IDs of another cluster
	// prove nothing.
	IsSameCluster bool
	// IsSameHost says that the present primary has both the system identifier and the address of the lost server, and was not seen running
	// at the same time as that server. LostFlushLSN is how far the lost server's WAL is known to have been on disk.
	IsSameHost   bool
	LostFlushLSN uint64
	// SawPromotion says that a monitor has seen the present primary's promotion, so that its RecoveryEndLSN is the position of that
	// promotion. The fields below count only if it is set.
	SawPromotion bool
	ReceivedWAL  WALRangeOfOneStream
	// HasDiverged says that the present primary, while it was a standby, had WAL of another history than its primary's.
	HasDiverged bool
	// SawOtherWriter says that another PrimaryRun was seen on the lost server's timeline after the receipt was requested. That may be the
	// lost server after a restart, or another server out of recovery.
	SawOtherWriter bool
}

// RecordProbe records the answer to a monitor's probe. hasForked says that the server's WAL has diverged from its primary's. It counts only
// for a server in recovery.
func (w *FailoverHistory) RecordProbe(o role.Observation, hasForked bool) {
	h := w.host(o.Host)
	before := h.last
	h.last = o
	wasStandby := before.Verdict == role.InRecovery && before.SameServer(o)
	sameConnection := wasStandby && !o.Dialled.IsZero() && before.Dialled.Equal(o.Dialled)
	// If the WAL receiver has ended since the last probe, it has brought all the WAL that the standby has now.
	hasJustEnded := sameConnection && before.Receiver != 0 && o.Answered.Sub(before.Asked) <= maxProbeGap

	if o.Verdict.OutOfRecovery() {
		w.inferBusyUpstreams(h.lastAsPrimary, o)
		w.inferIdleUpstreams(o)
		w.lastPrimaryProbe = o
		h.lastAsPrimary = o
		w.runs.recordProbe(o)
		if sameConnection {
			h.promotedTo = primaryRunOf(o)
		}
		if hasJustEnded {
			h.stream.To = o.Recovered
		}
		return
	}
	h.promotedTo = PrimaryRun{}
	// A promotion writes the new timeline into the control file before recovery ends. That looks like a fork, but changes no earlier WAL.
	hasNewTimeline := h.isPromoting || o.Timeline > before.Timeline
	h.isPromoting = sameConnection && o.Receiver == 0 && hasNewTimeline
	if !h.isPromoting {
		h.hasDiverged = hasForked
	}
	switch {
	case !wasStandby, o.Receiver != 0 && o.Receiver != h.receiver:
		if h.stream.hasBroughtWAL() {
			h.earlierStream = h.stream
		}
		if !wasStandby || o.LagBytes > 0 || o.LSN != h.earlierStream.To {
			h.earlierStream = WALRangeOfOneStream{}
		}
		h.receiver = o.Receiver
		h.stream = WALRangeOfOneStream{Since: o.Answered, From: o.LSN, To: o.LSN}
		if before.Answered.IsZero() {
			w.reinferIdleUpstreams()
		} else {
			h.reconnected = o.Answered
		}
	case o.Receiver != 0, hasJustEnded:
		h.stream.To = o.LSN
	}
	if hasJustEnded && o.Receiver == 0 && !h.hasDiverged {
		w.runs.recordEndedStream(h.stream)
	}
}

func (w *FailoverHistory) host(name role.Host) *watchedHost {
	if w.hosts == nil {
		w.hosts = map[role.Host]*watchedHost{}
	}
	if w.hosts[name] == nil {
		w.hosts[name] = new(watchedHost)
	}
	return w.hosts[name]
}

func (w *FailoverHistory) hostsInOrder() (hosts []*watchedHost) {
	for _, name := range slices.Sorted(maps.Keys(w.hosts)) {
		hosts = append(hosts, w.hosts[name])
	}
	return hosts
}

// RetainHosts forgets the hosts that are no longer listed.
func (w *FailoverHistory) RetainHosts(isListed func(role.Host) bool) {
	maps.DeleteFunc(w.hosts, func(name role.Host, _ *watchedHost) bool { return !isListed(name) })
}

// EvidenceFor returns what the monitors have seen of the present primary and of the lost server. The parameter asked is the time at which
// the receipt was requested from the lost server.
func (w *FailoverHistory) EvidenceFor(present, lost PrimaryRun, asked time.Time) (t ContinuityEvidence) {
	presentRun, sawPresent := w.runs.find(present)
	lostRun, sawLost := w.runs.find(lost)
	t.AwaitsProbe = len(w.hosts) > 0 && !sawPresent
	t.IsSameCluster = sawPresent && sawLost && presentRun.systemID == lostRun.systemID
	ranSideBySide := presentRun.firstAnswered.Before(lostRun.lastAsked) // An address may have moved from one running server to the other.
	t.IsSameHost = t.IsSameCluster && presentRun.host == lostRun.host && !ranSideBySide
	t.LostFlushLSN = lostRun.flushed
	for _, h := range w.hostsInOrder() {
		if h.promotedTo == present {
			t.SawPromotion = true
			t.HasDiverged = t.HasDiverged || h.hasDiverged
			t.ReceivedWAL = h.stream
			if !h.stream.hasBroughtWAL() {
				t.ReceivedWAL = h.earlierStream
			}
		}
		writer := primaryRunOf(h.lastAsPrimary)
		if writer.Timeline == lost.Timeline && writer != lost && !h.lastAsPrimary.Answered.Before(asked) {
			t.SawOtherWriter = true
		}
	}
	return t
}

func primaryRunOf(o role.Observation) PrimaryRun {
	return PrimaryRun{StartedMicros: o.Started.UnixMicro(), Timeline: o.Timeline, RecoveryEndLSN: o.Recovered}
}

// isRestartOrSuccessor reports whether the present primary is the lost server after a restart, or its successor. Another host on the same
// timeline is neither: it has a conflicting history, and the lost server may come back as the primary.
func (t ContinuityEvidence) isRestartOrSuccessor(lost, present PrimaryRun) bool {
	if present.Timeline == lost.Timeline {
		return t.IsSameHost
	}
	return present.Timeline > lost.Timeline && (t.IsSameCluster || t.SawPromotion)
}
