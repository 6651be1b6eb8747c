package shard

import (
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// This file finds what speaks against advising a promotion. It is for people: no election depends on it.

// signLasts is how long an answer counts as a sign of life.
const signLasts = 15 * time.Second

// StandbyStreams is the only Row.SignOfLife that does not prove that the primary runs.
const StandbyStreams = "a standby still has its replication connection, which can outlast a dead machine by wal_receiver_timeout"

// sighting is the latest answer that another member has had from its primary.
type sighting struct {
	member string
	at     time.Time
}

func (s *sighting) hear(m *evidence.PeerObserved) {
	if m.Record.Seat != 0 && m.Record.At.After(s.at) {
		*s = sighting{m.Member, m.Record.At}
	}
}

func (a *decider) signOfLife(now time.Time) string {
	return findSignOfLife(now, a.election.Hosts(now), a.monitors.hosts, a.conns, a.sighting)
}

// findSignOfLife returns Row.SignOfLife.
func findSignOfLife(now time.Time, rows []election.HostRow, monitors map[role.Host]*watched, conns connections, seen sighting) string {
	// A standby may stream from another host that answers, so the senders of these are subtracted.
	streams := 0
	for _, h := range rows {
		w := monitors[h.Host]
		if w == nil || h.Foreign {
			continue
		}
		// An answer from before the monitor's failure says nothing about the time since.
		isNews := func(at time.Time) bool { return at.After(w.since) && now.Sub(at) < signLasts }
		switch {
		case w.kind == monitor.Up && !w.late:
			streams -= h.Last.Senders + h.Last.PrimarySenders
			if h.Last.Receiver != 0 {
				streams++
			}
		case h.Role == election.Replica, h.Withheld, h.Last.Verdict == role.InRecovery:
		case w.cause.IsTLS(), w.isAnswered(), w.kind == monitor.Starting:
			return string(h.Host) + " answers, although with an error"
		case !conns.none(h.Host) && isNews(h.Heard):
			return string(h.Host) + " has just answered on an open connection"
		case isNews(seen.at):
			return "member " + seen.member + " has just had an answer from the primary"
		}
	}
	if streams > 0 {
		return StandbyStreams
	}
	return ""
}

// wayBack is the advice for a primary that is missing.
func (e explainer) wayBack() string {
	switch e.signOfLife(time.Now()) {
	case "":
		return "Bring that server back, or promote one of its standbys if it is down."
	case StandbyStreams:
		return "Check that server from another machine, and bring it back if it is down. Promote nothing yet: a standby may still be connected to it."
	default:
		return "That server seems to be running, so promote nothing: fencepost explain says why it cannot be used."
	}
}
