package top

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// tab is one table. The columns are the console's, the important ones first; the first keys of them name a row. Those
// without keys can show the whole fleet, and are named by usageKeys.
type tab struct {
	name, show string
	keys       int
	columns    []string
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

var usageKeys = strings.Fields("host server_pid database user application_name query_id")

func (t *tab) key(r row) (key string) {
	names := t.columns[:t.keys]
	if t.keys == 0 {
		names = usageKeys
	}
	for _, c := range names {
		key += r[c] + "\x00"
	}
	return key
}

func number(s string) float64 {
	n, _ := strconv.ParseFloat(s, 64) // 0 for a text
	return n
}

// withFractions joins PgBouncer's two columns of a wait.
func withFractions(rows []row) {
	for _, r := range rows {
		for _, c := range []string{"wait", "maxwait"} {
			if r[c] != "" {
				r[c] = fmt.Sprintf("%.3f", number(r[c])+number(r[c+"_us"])/1e6)
			}
		}
	}
}

// shorten makes room for the text of a row of SHOW QUERIES.
func shorten(rows []row) {
	for _, r := range rows {
		r["share"], r["idle_ms"] = r["share_percent"], r["idle_in_transaction_ms"]
		for _, c := range []string{"wait_ms", "server_ms", "idle_ms"} {
			r[c], _, _ = strings.Cut(r[c], ".")
		}
	}
}

// joinPools adds to SHOW POOLS what the other tables say, and the rate since the rows before. It drops the console's own pool.
func joinPools(pools, latency, databases, before []row, seconds float64) []row {
	t, byKey, paused := &tabs[0], map[string]row{}, map[string]string{}
	for _, d := range databases {
		paused[d["name"]] = d["paused"]
	}
	for _, p := range pools {
		byKey[t.key(p)], p["paused"] = p, paused[p["database"]]
	}
	for _, l := range latency {
		if p := byKey[t.key(l)]; p != nil && l["kind"] == "xact" {
			p["count"] = l["count"]
		} else if p != nil && l["kind"] == "query" {
			p["p99_us"] = l["p99_us"]
		}
	}
	for _, old := range before {
		if p := byKey[t.key(old)]; p != nil && seconds > 0 {
			p["xact/s"] = fmt.Sprintf("%.0f", max(number(p["count"])-number(old["count"]), 0)/seconds)
		}
	}
	return slices.DeleteFunc(pools, func(p row) bool { return p["database"] == "pgbouncer" })
}

// compare orders numbers by value and texts by the alphabet.
func compare(a, b string) int { return cmp.Or(cmp.Compare(number(a), number(b)), cmp.Compare(a, b)) }
