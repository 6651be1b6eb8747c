package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/cluster/quota"
	"fencepost/cluster/roll"
	"fencepost/internal/guard"
)

// This file connects the rules of fleet_max_server_connections, in package quota, with the pools and the other members.

// Pools are the server connections of this process. No method may block.
type Pools interface {
	// Loads returns the demand and the connections by server.
	Loads() map[string]quota.Load
	// Limit keeps the pools from opening more than this from now on, and has them close what exceeds it.
	Limit(quota.Limits)
	// Unlimit takes the limits away.
	Unlimit()
}

// applyServerLimit follows the setting, at a start and after a reload.
func (f *fleet) applyServerLimit(now time.Time) {
	isOn := f.cfg.ServerLimit > 0
	if isOn != f.meta.SharesLimit {
		f.meta.SharesLimit = isOn
		f.announce()
		if !isOn {
			f.cfg.Pools.Unlimit()
		}
	}
	f.stopSharing()
	if isOn {
		f.share(now)
	} else {
		f.ledger.SwitchOff()
	}
}

func (f *fleet) stopSharing() {
	f.shareGeneration++
	if f.shareTimer != nil {
		f.shareTimer.Stop()
	}
}

func (f *fleet) shareTick(now time.Time, msg *shareTick) {
	if msg.generation == f.shareGeneration && !f.closing {
		f.share(now)
	}
}

// share takes one step of the ledger, and sets the timer for the next.
func (f *fleet) share(now time.Time) {
	limits, notes := f.ledger.Step(now, f.sharers(now), f.cfg.Pools.Loads())
	f.cfg.Pools.Limit(limits)
	for _, n := range notes {
		f.sendNote(n)
	}
	next, send := &shareTick{f.shareGeneration}, f.send
	f.shareTimer = guard.AfterFunc(ownerOf(send), quota.Period, func() { send(next) })
}

// sharers are the runs on the roll that may have connections. Two live runs of one name both count, as in a restart on the same port.
// A missing run whose mark is on a server is running, and keeps its share. Any other run that may have sessions counts only until another
// has its name or its place. Otherwise a whole fleet would go without one share for each pod that it has lost lately.
func (f *fleet) sharers(now time.Time) quota.Fleet {
	all := quota.Fleet{Limit: f.cfg.ServerLimit, IsJoining: !f.ready && !f.joined}
	var entries []roll.Entry
	f.store.withRoll(func(r *roll.Roll) { entries, all.Unknown = r.Copy().Entries, r.Unknown(f.cfg.Size) })
	entries = slices.DeleteFunc(entries, func(e roll.Entry) bool {
		return e.Boot == f.cfg.Boot || e.HasLeft() && !f.mayHaveSessions(now, e)
	})
	isCounted := map[string]bool{f.cfg.Member: true}
	heard := 1
	for _, e := range entries {
		if f.isInContact(e.Boot) {
			isCounted[e.Name] = true
			heard++
		}
	}
	replaceable := 0
	for _, e := range entries {
		switch {
		case f.isInContact(e.Boot):
			all.Others = append(all.Others, quota.Member{Boot: e.Boot, CanAnswer: f.roster.byBoot[e.Boot].SharesLimit})
		case f.showsMark(now, e.Boot):
			all.Others = append(all.Others, quota.Member{Boot: e.Boot})
		case !isCounted[e.Name]:
			isCounted[e.Name] = true
			replaceable++
			all.Others = append(all.Others, quota.Member{Boot: e.Boot})
		}
	}
	all.Replaced = min(replaceable, max(0, 1+len(all.Others)-f.fullSize(heard)))
	return all
}

// retransmissionTime is how long Linux repeats an answer that is not acknowledged, with the default tcp_retries2. It sends no keepalive
// meanwhile, so a session that was running a statement outlasts the loss of its member's machine by that long.
const retransmissionTime = 16 * time.Minute

// mayHaveSessions reports whether a run that was written off may have lost its machine lately. That is so if its mark was seen
// after it fell silent. A process that crashes closes all its connections, so its mark is gone before anybody looks.
func (f *fleet) mayHaveSessions(now time.Time, e roll.Entry) bool {
	return e.Marking == roll.Marked && now.Sub(f.search.SeenAt(e.Boot)) < retransmissionTime
}

// sendNote drops what cannot be sent at once, because the ledger repeats it.
func (f *fleet) sendNote(n quota.Note) {
	if f.link == nil {
		return
	}
	to, message := f.roster.byBoot[n.To], encodeNote(n)
	switch {
	case len(message) <= maxPacket:
		f.link.sendPacket(packet{message, []node{to.node}})
	case len(message) > maxMessage:
		f.journal.note(zerolog.WarnLevel, "too many servers are in use: fleet_max_server_connections is divided equally", "")
	case len(to.streams) < notesAtOnce:
		f.link.write(to, 0, message)
	}
}

// notesAtOnce leaves most streams to a slow member for cancels and operations.
const notesAtOnce = messagesAtOnce / 4

func (f *fleet) noteArrived(now time.Time, message []byte) {
	n, err := decodeNote(message)
	if err != nil {
		f.skipUnreadable(err)
		return
	}
	f.counts.messages++
	f.ledger.Hear(now, n)
}

// shareRows lists the servers for which this member has a pool, or of which the other one has something to say.
func (f *fleet) shareRows(m *member, loads map[string]quota.Load) []ShareRow {
	statement := f.ledger.StatementOf(m.Boot)
	if statement == nil || m.state != Alive {
		return nil
	}
	servers := slices.AppendSeq(slices.Collect(maps.Keys(loads)), maps.Keys(statement.Parts))
	slices.Sort(servers)
	var rows []ShareRow
	for _, server := range slices.Compact(servers) {
		part := statement.At(server)
		rows = append(rows, ShareRow{Server: server, Demand: part.Demand, Share: part.Claim})
	}
	return rows
}
