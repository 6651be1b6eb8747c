package admin

// showFailovers is SHOW FAILOVERS.
func showFailovers(x *execution) *table {
	t := &table{columns: "sqssssssss", names: []string{"time", "client", "user", "database", "kind", "result", "code", "reason", "detail", "outcome"}}
	for _, f := range x.ops.Failovers().Last {
		result := "failed"
		if f.Code == "" {
			result = "survived"
		}
		t.row(timestamp(f.At), f.Client, f.User, f.Database, f.Kind, result, orNull(f.Code), orNull(f.Reason), orNull(f.Detail), orNull(f.Outcome))
	}
	return t
}
