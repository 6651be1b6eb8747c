package shard

import (
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/role"
)

// draining is a standby that has left the list, by RELOAD or DNS, and still has connections. It keeps its monitor until the last one
// is closed: a frozen standby often leaves DNS for that very reason, and its reads would otherwise wait for ever. Its answers count
// neither in the election nor in the fleet.
type draining struct {
	election.HostConfig
	last  role.Observation
	heard time.Time
}

type drainingHosts []*draining

func (l drainingHosts) find(h role.Host) *draining {
	if i := slices.IndexFunc(l, func(d *draining) bool { return d.Host == h }); i >= 0 {
		return l[i]
	}
	return nil
}

// replace follows a new list of hosts. rows are the election's under the old list.
func (l *drainingHosts) replace(old, list hostList, rows []election.HostRow, inUse func(role.Host) bool) {
	l.dropListed(list)
	for _, row := range rows {
		i := slices.IndexFunc(old, func(c election.HostConfig) bool { return c.Host == row.Host })
		if i >= 0 && !list.has(row.Host) && inUse(row.Host) {
			*l = append(*l, &draining{old[i], row.Last, row.Heard})
		}
	}
}

// dropListed forgets the hosts that are back in the list.
func (l *drainingHosts) dropListed(list hostList) {
	*l = slices.DeleteFunc(*l, func(d *draining) bool { return list.has(d.Host) })
}

// dropUnused forgets the hosts without connections.
func (l *drainingHosts) dropUnused(conns connections) {
	*l = slices.DeleteFunc(*l, func(d *draining) bool { return conns.none(d.Host) })
}

// withList returns list and these hosts behind it.
func (l drainingHosts) withList(list hostList) hostList {
	for _, d := range l {
		list = append(slices.Clip(list), d.HostConfig)
	}
	return list
}

// withRows returns rows and a row for each of these hosts behind them.
func (l drainingHosts) withRows(rows []election.HostRow) []election.HostRow {
	for _, d := range l {
		rows = append(slices.Clip(rows), election.HostRow{Host: d.Host, Last: d.last, Heard: d.heard})
	}
	return rows
}
