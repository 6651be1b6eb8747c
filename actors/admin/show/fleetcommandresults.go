package show

import (
	"fencepost/actors/admin/orders"
	"fencepost/cluster"
)

var fleetCommandColumns = Columns[cluster.Answer]{
	{"member", Text, func(a *cluster.Answer) any { return NullIfEmpty(a.Member) }},
	{"address", Text, func(a *cluster.Answer) any { return NullIfEmpty(a.Address) }},
	{"result", Text, func(*cluster.Answer) any { return "ok" }},
}

// FleetCommandTable is the result of a command that every member of the fleet has carried out.
func FleetCommandTable(answers []cluster.Answer) *Table {
	return fleetCommandColumns.BuildTable(answers)
}

var switchoverColumns = Columns[orders.Switched]{
	{"member", Text, func(m *orders.Switched) any { return NullIfEmpty(m.Member) }},
	{"paused_ms", Int8, func(m *orders.Switched) any { return NullIfZero(uint64(m.Paused.Milliseconds())) }},
	{"from", Text, func(m *orders.Switched) any { return m.From }},
	{"to", Text, func(m *orders.Switched) any { return m.To }},
}

// SwitchoverTable is the result of SWITCHOVER, with a row for each member.
func SwitchoverTable(members []orders.Switched) *Table { return switchoverColumns.BuildTable(members) }
