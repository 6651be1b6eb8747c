package show

// showFailovers is SHOW FAILOVERS.
func showFailovers(x *Request) *Table {
	t := &Table{Columns: "sqssssssss", Names: []string{"time", "client", "user", "database", "kind", "result", "code", "reason", "detail", "outcome"}}
	for _, f := range x.Process.Failovers().Last {
		result := "failed"
		if f.Code == "" {
			result = "survived"
		}
		t.Add(timestamp(f.At), f.Client, f.User, f.Database, f.Kind, result, OrNull(f.Code), OrNull(f.Reason), OrNull(f.Detail), OrNull(f.Outcome))
	}
	return t
}
