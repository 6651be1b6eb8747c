package show

import "fencepost/actors/frontend/shared"

var failoverColumns = Columns[shared.Failover]{
	{"time", Text, func(f *shared.Failover) any { return formatTimestamp(f.At) }},
	{"client", Int8, func(f *shared.Failover) any { return f.Client }},
	{"user", Text, func(f *shared.Failover) any { return f.User }},
	{"database", Text, func(f *shared.Failover) any { return f.Database }},
	{"kind", Text, func(f *shared.Failover) any { return f.Kind }},
	{"result", Text, failoverResult},
	{"code", Text, func(f *shared.Failover) any { return NullIfEmpty(f.Code) }},
	{"reason", Text, func(f *shared.Failover) any { return NullIfEmpty(f.Reason) }},
	{"detail", Text, func(f *shared.Failover) any { return NullIfEmpty(f.Detail) }},
	{"outcome", Text, func(f *shared.Failover) any { return NullIfEmpty(f.Outcome) }},
}

// showFailovers is SHOW FAILOVERS.
func showFailovers(x *Request) *Table { return failoverColumns.BuildTable(x.Process.Failovers().Last) }

func failoverResult(f *shared.Failover) any {
	if f.Code == "" {
		return "survived"
	}
	return "failed"
}
