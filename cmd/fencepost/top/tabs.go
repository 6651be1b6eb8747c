package top

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// tab is one table of the dashboard. columns lists columns of the console, the important ones first. The first keyColumnCount columns
// identify a row. A tab whose keyColumnCount is 0 can show the whole fleet, and its rows are identified by fleetTabKeyColumns.
type tab struct {
	name, showArgument string
	keyColumnCount     int
	columns            []string
}

var tabs = []tab{
	{"Pools", "POOLS; SHOW LATENCY; SHOW DATABASES", 2, strings.Fields("database user cl_active cl_waiting maxwait sv_active sv_idle xact/s p99_us paused pool_mode")},
	{"Clients", "CLIENTS", 1, strings.Fields("id database user state wait addr port application_name pinned request_time tls")},
	{"Servers", "SERVERS", 1, strings.Fields("id database user state addr port remote_pid application_name request_time tls")},
	{"Shards", "REPLICATION", 2, strings.Fields("shard address role lag_ms reads monitor timeline evidence_age_ms note")},
	{"Fleet", "FLEET", 2, strings.Fields("member address state clients servers last_heard_ms version draining problems")},
	{"Elections", "ELECTIONS", 5, strings.Fields("at shard kind host reason")},
	{"Holders", "HOLDERS", 0, strings.Fields("held_ms state database application_name server_pid query")},
	{"Queries", "QUERIES", 0, strings.Fields("share calls errors wait_ms server_ms idle_ms database query")},
}

var fleetTabKeyColumns = strings.Fields("host server_pid database user application_name query_id")

func (t *tab) rowKey(r row) (key string) {
	names := t.columns[:t.keyColumnCount]
	if t.keyColumnCount == 0 {
		names = fleetTabKeyColumns
	}
	for _, c := range names {
		key += r[c] + "\x00"
	}
	return key
}

func parseNumberOrZero(s string) float64 {
	n, _ := strconv.ParseFloat(s, 64) // 0 if s is not a number
	return n
}

// mergeWaitMicroseconds adds PgBouncer's microsecond columns, wait_us and maxwait_us, to the seconds in wait and maxwait.
func mergeWaitMicroseconds(rows []row) {
	for _, r := range rows {
		for _, c := range []string{"wait", "maxwait"} {
			if r[c] != "" {
				r[c] = fmt.Sprintf("%.3f", parseNumberOrZero(r[c])+parseNumberOrZero(r[c+"_us"])/1e6)
			}
		}
	}
}

// compactQueryColumns shortens the names and values of the columns of SHOW QUERIES, to leave more space for the query text.
func compactQueryColumns(rows []row) {
	for _, r := range rows {
		r["share"], r["idle_ms"] = r["share_percent"], r["idle_in_transaction_ms"]
		for _, c := range []string{"wait_ms", "server_ms", "idle_ms"} {
			r[c], _, _ = strings.Cut(r[c], ".")
		}
	}
}

// addPoolStats extends the rows of SHOW POOLS with columns from SHOW LATENCY and SHOW DATABASES, and drops the console's own pool. It also
// computes the transaction rate. For that, the parameter before holds the rows that were fetched the given number of seconds earlier.
func addPoolStats(pools, latency, databases, before []row, seconds float64) []row {
	t, byKey, paused := &tabs[0], map[string]row{}, map[string]string{}
	for _, d := range databases {
		paused[d["name"]] = d["paused"]
	}
	for _, p := range pools {
		byKey[t.rowKey(p)], p["paused"] = p, paused[p["database"]]
	}
	for _, l := range latency {
		if p := byKey[t.rowKey(l)]; p != nil && l["kind"] == "xact" {
			p["count"] = l["count"]
		} else if p != nil && l["kind"] == "query" {
			p["p99_us"] = l["p99_us"]
		}
	}
	for _, old := range before {
		if p := byKey[t.rowKey(old)]; p != nil && seconds > 0 {
			p["xact/s"] = fmt.Sprintf("%.0f", max(parseNumberOrZero(p["count"])-parseNumberOrZero(old["count"]), 0)/seconds)
		}
	}
	return slices.DeleteFunc(pools, func(p row) bool { return p["database"] == "pgbouncer" })
}

// compareCells orders numbers by value and other text alphabetically.
func compareCells(a, b string) int {
	return cmp.Or(cmp.Compare(parseNumberOrZero(a), parseNumberOrZero(b)), cmp.Compare(a, b))
}
