package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/cluster/connquota"
	"fencepost/cluster/membership"
	"fencepost/internal/guard"
)

// This file connects package connquota, which has the rules of fleet_max_server_connections, to the local pools and the other members.

// LocalPools gives the fleet access to the server connections of this process. No method may block.
type LocalPools interface {
	// LoadByServer returns the pools' demand and open connections for each server.
	LoadByServer() map[string]connquota.ServerLoad
	// SetLimits keeps the pools from opening connections beyond the limits, and makes them close any excess.
	SetLimits(connquota.ServerLimits)
	// ClearLimits removes the limits.
	ClearLimits()
}

// applyServerLimit starts or stops the sharing of connections, according to fleet_max_server_connections. It runs at startup and after a
// reload.
func (f *fleet) applyServerLimit(now time.Time) {
	isOn := f.cfg.ServerLimit > 0
	if isOn != f.meta.SharesLimit {
		f.meta.SharesLimit = isOn
		f.announceMetaIfChanged()
		if !isOn {
			f.cfg.Pools.ClearLimits()
		}
	}
	f.stopQuotaTimer()
	if isOn {
		f.rebalanceQuota(now)
	} else {
		f.ledger.MarkRunningWithoutLimit()
	}
}

func (f *fleet) stopQuotaTimer() {
	f.shareGeneration++
	if f.shareTimer != nil {
		f.shareTimer.Stop()
	}
}

func (f *fleet) handleQuotaTick(now time.Time, msg *shareTick) {
	if msg.generation == f.shareGeneration && !f.closing {
		f.rebalanceQuota(now)
	}
}

// rebalanceQuota runs one round of the connquota.Allocator, applies the resulting limits and sends the resulting messages. It then sets the
// timer for the next round.
func (f *fleet) rebalanceQuota(now time.Time) {
	limits, messages := f.ledger.Rebalance(now, f.quotaParticipants(now), f.cfg.Pools.LoadByServer())
	f.cfg.Pools.SetLimits(limits)
	for _, n := range messages {
		f.sendQuotaMessage(n)
	}
	next, send := &shareTick{f.shareGeneration}, f.send
	f.shareTimer = guard.AfterFunc(ownerOf(send), connquota.RebalancePeriod, func() { send(next) })
}

// quotaParticipants returns the other Fencepost processes on the roster that may have server connections, and so get a share of
// fleet_max_server_connections.
//
// Two live processes with the same name both count, as during a restart on the same port. A missing process keeps its share while a server
// still shows its liveness lock, the advisory lock that proves that it is running. Any other process that may have sessions counts only
// until another one has its name or replaces it. Otherwise the fleet would lose one share for each pod that has recently died.
func (f *fleet) quotaParticipants(now time.Time) connquota.FleetState {
	all := connquota.FleetState{MaxServerConnections: f.cfg.ServerLimit, IsJoining: !f.ready && !f.joined}
	var entries []membership.Entry
	f.store.withRoll(func(r *membership.Roster) {
		entries, all.UnknownMembers = r.Snapshot().Entries, r.CountNeverSeenMembers(f.cfg.Size)
	})
	entries = slices.DeleteFunc(entries, func(e membership.Entry) bool {
		return e.Boot == f.cfg.Boot || e.HasLeft() && !f.mayHaveOrphanedSessions(now, e)
	})
	isCounted := map[string]bool{f.cfg.Member: true}
	inContact := 1
	for _, e := range entries {
		if f.isInContact(e.Boot) {
			isCounted[e.Name] = true
			inContact++
		}
	}
	replaceable := 0
	for _, e := range entries {
		switch {
		case f.isInContact(e.Boot):
			all.Others = append(all.Others, connquota.Member{Boot: e.Boot, CanAnswer: f.roster.byBoot[e.Boot].SharesLimit})
		case f.hasRecentLivenessLock(now, e.Boot):
			all.Others = append(all.Others, connquota.Member{Boot: e.Boot})
		case !isCounted[e.Name]:
			isCounted[e.Name] = true
			replaceable++
			all.Others = append(all.Others, connquota.Member{Boot: e.Boot})
		}
	}
	all.ReplacedMembers = min(replaceable, max(0, 1+len(all.Others)-f.effectiveFleetSize(inContact)))
	return all
}

// tcpRetransmissionTime is how long Linux retransmits unacknowledged data, with the default tcp_retries2. It sends no keepalive meanwhile.
// So if a member's machine is lost, a server session that was running a statement for it survives for that long.
const tcpRetransmissionTime = 16 * time.Minute

// mayHaveOrphanedSessions reports whether a Fencepost process that is presumed dead may have lost its machine recently, and so may still
// have sessions on a server. The sign is its liveness lock, the advisory lock that it holds while connected. That lock must have been seen
// after the process fell silent, and less than tcpRetransmissionTime ago. A process that merely crashes closes all its connections, so its
// lock is gone before the first scan for locks.
func (f *fleet) mayHaveOrphanedSessions(now time.Time, e membership.Entry) bool {
	return e.LockUse == membership.UsesLivenessLocks && now.Sub(f.search.LockLastSeenAt(e.Boot)) < tcpRetransmissionTime
}

// sendQuotaMessage sends n to its member. It drops a message that cannot be sent at once, because the Allocator will repeat it.
func (f *fleet) sendQuotaMessage(n connquota.Message) {
	if f.link == nil {
		return
	}
	to, message := f.roster.byBoot[n.To], encodeQuotaMessage(n)
	switch {
	case len(message) <= maxPacket:
		f.link.sendPacket(packet{message, []node{to.node}})
	case len(message) > maxMessage:
		f.journal.note(zerolog.WarnLevel, "too many servers are in use: fleet_max_server_connections is divided equally", "")
	case len(to.streams) < maxQuotaMessageStreams:
		f.link.write(to, 0, message)
	}
}

// maxQuotaMessageStreams is the number of busy streams to a member at which a quota message no longer opens another one. If that member is
// slow, most streams thus stay free for cancels and operations.
const maxQuotaMessageStreams = messagesAtOnce / 4

func (f *fleet) quotaMessageArrived(now time.Time, message []byte) {
	n, err := decodeQuotaMessage(message)
	if err != nil {
		f.skipUnreadable(err)
		return
	}
	f.counts.messages++
	f.ledger.Receive(now, n)
}

// shareRows returns m's demand and share at each server that is in this member's loads or in m's latest report. It returns nil if m is not
// alive or has no report.
func (f *fleet) shareRows(m *member, loads map[string]connquota.ServerLoad) []ShareRow {
	report := f.ledger.LatestReportOf(m.Boot)
	if report == nil || m.state != Alive {
		return nil
	}
	servers := slices.AppendSeq(slices.Collect(maps.Keys(loads)), maps.Keys(report.ByServer))
	slices.Sort(servers)
	var rows []ShareRow
	for _, server := range slices.Compact(servers) {
		part := report.ForServer(server)
		rows = append(rows, ShareRow{Server: server, Demand: part.Demand, Share: part.Claim})
	}
	return rows
}
