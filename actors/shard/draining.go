package shard

import (
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// knownStandby is a host that was seen in recovery. It is draining while it is out of the list, by RELOAD or DNS, and has connections.
// It then keeps a monitor: a frozen standby often leaves DNS for that very reason, and its reads would otherwise wait for ever. Its
// answers count neither in the election nor in the fleet.
type knownStandby struct {
	election.HostConfig
	last  role.Observation
	heard time.Time
}

// knownStandbys are in the order in which they were first seen.
type knownStandbys []*knownStandby

// spareStandbys is how many standbys beyond the list stay known without a connection. A lane may still report one: after a restart
// of the actor, or if its login crossed the removal.
const spareStandbys = 64

func (l knownStandbys) find(h role.Host) *knownStandby {
	if i := slices.IndexFunc(l, func(s *knownStandby) bool { return s.Host == h }); i >= 0 {
		return l[i]
	}
	return nil
}

// hear notes a sign of life.
func (l knownStandbys) hear(h role.Host, at time.Time) {
	if s := l.find(h); s != nil && at.After(s.heard) {
		s.heard = at
	}
}

// learn follows the election's rows. The election knows nothing of a host that is back in the list, so learn fills in when a
// standby with connections was heard last.
func (l *knownStandbys) learn(rows []election.HostRow, conns connections) {
	for i, row := range rows {
		s := l.find(row.Host)
		switch {
		case row.Last.Verdict.OutOfRecovery():
			*l = slices.DeleteFunc(*l, func(other *knownStandby) bool { return other == s })
		case row.Last.Verdict == role.InRecovery:
			if s == nil {
				s = new(knownStandby)
				*l = append(*l, s)
			}
			s.HostConfig, s.last = election.HostConfig{Host: row.Host, Name: row.Name, Role: row.Role}, row.Last
		case s != nil && row.Heard.Before(s.heard) && !conns.none(row.Host):
			rows[i].Heard = s.heard
		}
		l.hear(row.Host, row.Heard)
	}
}

// draining returns the standbys that are draining, and forgets the oldest unused ones beyond spareStandbys.
func (l *knownStandbys) draining(list hostList, conns connections) (found knownStandbys) {
	surplus := len(*l) - len(list) - spareStandbys
	*l = slices.DeleteFunc(*l, func(s *knownStandby) bool {
		switch {
		case list.has(s.Host):
		case conns.none(s.Host):
			surplus--
			return surplus >= 0
		default:
			found = append(found, s)
		}
		return false
	})
	return found
}

// withList returns list and these hosts behind it.
func (l knownStandbys) withList(list hostList) hostList {
	for _, d := range l {
		list = append(slices.Clip(list), d.HostConfig)
	}
	return list
}

// withRows returns rows and a row for each of these hosts behind them.
func (l knownStandbys) withRows(rows []election.HostRow) []election.HostRow {
	for _, d := range l {
		rows = append(slices.Clip(rows), election.HostRow{Host: d.Host, Last: d.last, Heard: d.heard})
	}
	return rows
}

// snapshot returns a copy that other goroutines may read.
func (l knownStandbys) snapshot() *knownStandbys {
	copied := make(knownStandbys, len(l))
	for i, s := range l {
		copied[i] = new(*s)
	}
	return &copied
}

// adoptStandby is for a connection that a reload has moved here from another shard. If its standby hangs already, this shard would
// never learn that it is one, and its read would wait for ever.
func (a *decider) adoptStandby(h role.Host, from *Shard) {
	theirs := from.standbys.Load()
	isKnown := a.mem.standbys.find(h) != nil || !a.election.Last(h).Asked.IsZero()
	if isKnown || theirs == nil || theirs.find(h) == nil {
		return
	}
	a.mem.standbys = append(a.mem.standbys, new(*theirs.find(h)))
	if w := a.monitors.hosts[h]; w != nil {
		w.standby = true
	}
}
