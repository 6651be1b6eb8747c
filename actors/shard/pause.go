package shard

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// ErrNoPrimaryToPause says that there is nothing to switch over from.
var ErrNoPrimaryToPause = errors.New("no primary is known")

// pause is one that is under way, or the last one.
type pause struct {
	id    string
	from  role.Host
	of    role.Observation // the server behind from
	began time.Time
	until time.Time
	ended bool
	past  []pastPause // those before it, the last one behind
}

// pastPause is one that has ended.
type pastPause struct {
	id   string
	from role.Host
}

// maxPastPauses is how many are known by their IDs.
const maxPastPauses = 100

// electedServer is the election's view, with a way to recognize its primary under another address.
type electedServer struct {
	election.View
	isAt func(address role.Host) bool
}

func (a *decider) electedServer() electedServer {
	return electedServer{a.election.View(), a.election.LeadsToPrimary}
}

// request begins a pause of writes to the elected host, or prolongs the one with the same ID.
func (p *pause) request(now time.Time, m *PauseWrites, v electedServer) (answer PauseState, began bool) {
	elected := p.primary(v)
	answer.Elected = string(elected)
	from := cmp.Or(role.Host(m.From), elected)
	past := slices.IndexFunc(p.past, func(p pastPause) bool { return p.id == m.ID })
	switch {
	case past >= 0:
		answer.From = string(p.past[past].from)
	case p.id == m.ID && p.ended:
	case p.id == m.ID:
		p.until = now.Add(m.For)
		if p.of.Host == "" && elected == p.from { // The pause has begun before the election.
			p.of = v.Evidence
		}
	case p.active():
		answer.Err = errors.New("another switchover of the shard is under way")
	case elected != "" && elected != from && !v.isAt(from): // The switchover is over. To pause the new primary would begin another one.
		answer.From = m.From
	case from == "":
		answer.Err = ErrNoPrimaryToPause
	default:
		if p.id != "" {
			p.past = append(p.past[max(0, len(p.past)-maxPastPauses+1):], pastPause{p.id, p.from})
		}
		*p = pause{id: m.ID, from: from, of: v.Evidence, began: now, until: now.Add(m.For), past: p.past}
		began = true
	}
	if p.id == m.ID {
		answer.Paused, answer.From = !p.ended, string(p.from)
		if v.Evidence.SameServer(p.of) { // a lapsed pause must not pass for a switchover that is done
			answer.Elected = answer.From
		}
	}
	return answer, began
}

// active reports whether writes wait for a switchover.
func (p *pause) active() bool { return p.id != "" && !p.ended }

// primary is the elected host. The paused server stays p.from under any of its addresses: the operator is about to demote it. A
// member that joins during the switchover, or sees the server restart, knows it only by the address p.from. That address may be a virtual
// one that moves to the successor, so it does not count on a later timeline.
func (p *pause) primary(v electedServer) role.Host {
	isOnPausedTimeline := p.of.Host == "" || v.Evidence.Timeline == p.of.Timeline
	isAtPausedAddress := isOnPausedTimeline && v.isAt(p.from)
	if p.active() && (v.Evidence.SameServer(p.of) || isAtPausedAddress) {
		return p.from
	}
	return v.Elected
}

// over says why an active pause ends now; "" if it does not.
func (p *pause) over(now time.Time, v electedServer) string {
	switch elected := p.primary(v); {
	case !p.active():
	case elected != "" && elected != p.from:
		return "another host is the primary: writes resume"
	case !now.Before(p.until):
		return "aborted: writes resume"
	}
	return ""
}
