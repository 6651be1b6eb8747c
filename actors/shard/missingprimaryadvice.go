package shard

import (
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// This file looks for signs that a missing primary is still running, in which case no hint may advise a promotion. The result is only shown
// to people: no election depends on it.

// signOfLifeTTL is how long a server's answer counts as a sign that it is running.
const signOfLifeTTL = 15 * time.Second

// SignStandbyStillStreaming is the weakest sign in Row.SignOfLife. Unlike the others, it does not prove that the primary is running.
const SignStandbyStillStreaming = "a standby still has its replication connection, which can outlast a dead machine by wal_receiver_timeout"

// peerPrimaryContact says which other member most recently had an answer from its primary, and when.
type peerPrimaryContact struct {
	member string
	at     time.Time
}

func (s *peerPrimaryContact) update(m *evidence.PeerObserved) {
	if m.Record.Seat != 0 && m.Record.At.After(s.at) {
		*s = peerPrimaryContact{m.Member, m.Record.At}
	}
}

func (a *decider) signOfLife(now time.Time) string {
	return findSignOfLife(now, a.election.Hosts(now), a.monitors.hosts, a.conns, a.sighting)
}

// findSignOfLife returns the text for Row.SignOfLife: evidence that the missing primary is still running, or "" if there is none.
func findSignOfLife(now time.Time, rows []election.HostRow, monitors map[role.Host]*watched, conns connections, seen peerPrimaryContact) string {
	// streams counts the standbys' replication connections. A standby may stream from another host that answers, so the WAL senders of such
	// hosts are subtracted.
	streams := 0
	for _, h := range rows {
		w := monitors[h.Host]
		if w == nil || h.Foreign {
			continue
		}
		// An answer from before the monitor's failure says nothing about the time since.
		isNews := func(at time.Time) bool { return at.After(w.since) && now.Sub(at) < signOfLifeTTL }
		switch {
		case w.kind == monitor.Up && !w.late:
			streams -= h.Last.Senders + h.Last.PrimarySenders
			if h.Last.Receiver != 0 {
				streams++
			}
		case h.Role == election.RoleReplica, h.Withheld, h.Last.Verdict == role.InRecovery:
		case w.cause.IsTLS(), w.isResponding(), w.kind == monitor.Starting:
			return string(h.Host) + " answers, although with an error"
		case !conns.none(h.Host) && isNews(h.Heard):
			return string(h.Host) + " has just answered on an open connection"
		case isNews(seen.at):
			return "member " + seen.member + " has just had an answer from the primary"
		}
	}
	if streams > 0 {
		return SignStandbyStillStreaming
	}
	return ""
}

// missingPrimaryAdvice returns the operator's advice for a missing primary. It suggests a promotion only if there is no sign that the
// primary is running.
func (e explainer) missingPrimaryAdvice() string {
	switch e.signOfLife(time.Now()) {
	case "":
		return "Bring that server back, or promote one of its standbys if it is down."
	case SignStandbyStillStreaming:
		return "Check that server from another machine, and bring it back if it is down. Promote nothing yet: a standby may still be connected to it."
	default:
		return "That server seems to be running, so promote nothing: fencepost explain says why it cannot be used."
	}
}
