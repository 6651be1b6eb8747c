package show

import (
	"strings"
	"time"

	"fencepost/internal/catalog/watch"
)

// showCatalog is SHOW CATALOG: a row for each database that was looked at, and behind it one for each function that makes it pay.
func showCatalog(x *Request) *Table {
	t := &Table{Columns: "ssssssssssqqqiq", Names: []string{"shard", "database", "server", "function", "effects", "why", "reached_by", "extension",
		"state", "error", "age_us", "interval_us", "look_us", "functions", "looks"}}
	for _, s := range x.Process.Catalogs().Statuses(time.Now()) {
		server := "primary"
		if s.Standby {
			server = "standby"
		}
		row := map[string]any{"shard": s.Shard, "database": s.Database, "server": server, "state": catalogState(s),
			"interval_us": s.Interval.Microseconds(), "looks": int64(s.Looks)}
		if s.Catalog != nil {
			row["age_us"], row["look_us"], row["functions"] = s.Age.Microseconds(), s.Cost.Microseconds(), s.Catalog.Functions()
		}
		if s.Err != nil {
			row["error"] = strings.ToValidUTF8(s.Err.Error(), "?") // in the encoding of whoever lent the connection
		}
		t.blank(row)
		for _, f := range s.Catalog.Suspects() {
			t.blank(map[string]any{"shard": s.Shard, "database": s.Database, "server": server, "function": f.Name, "effects": f.Does.String(),
				"why": f.Why, "reached_by": OrNull(f.ReachedBy), "extension": OrNull(f.Extension)})
		}
	}
	return t
}

func catalogState(s watch.Status) string {
	switch {
	case s.Known:
		return "known"
	case s.Catalog == nil:
		return "unknown"
	}
	return "outdated"
}
