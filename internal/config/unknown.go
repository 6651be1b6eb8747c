package config

import (
	"cmp"
	"slices"
	"strings"
)

// pgbouncerOnly are the settings of PgBouncer, by section, that Fencepost lacks under that name, with what to use instead and why.
// Without this list the nearest of our names would be suggested, which is another setting.
var pgbouncerOnly = map[string]map[string]string{
	"fencepost": {
		"cancel_wait_timeout":   "use cancel_ack_timeout",
		"verbose":               "use log_level",
		"conffile":              "use the command line to name the file",
		"job_name":              "remove it: it names a Windows service",
		"service_name":          "remove it: it names a Windows service",
		"stats_users_prefix":    "use stats_users: only Zalando's build of PgBouncer takes a prefix",
		"pkt_buf":               "remove it: the connections of an event loop share one buffer",
		"sbuf_loopcnt":          "remove it: the event loop already limits how long it serves one connection",
		"suspend_timeout":       "remove it: SUSPEND returns at once and drops no client",
		"dns_nxdomain_ttl":      "remove it: the next attempt to connect repeats a failed lookup",
		"dns_zone_check_period": "use dns_max_ttl: Fencepost resolves host names, and does not check zone serial numbers",
		"resolv_conf":           "use the system's resolv.conf: Go's resolver reads no other",
		"client_tls13_ciphers":  noTLS13Ciphers,
		"server_tls13_ciphers":  noTLS13Ciphers,
		"client_tls_dheparams":  "use client_tls_ecdhcurve: Go's TLS does not support DHE key exchange",
	},
	"databases": {
		"host":         `use hosts = ["HOST:PORT"]`,
		"port":         `use hosts = ["HOST:PORT"]`,
		"reserve_pool": "use reserve_pool_size",
	},
}

const noTLS13Ciphers = "remove it: the TLS 1.3 ciphers of Go cannot be configured, and all are secure"

// InsteadOf says what takes the place of a key of [pgbouncer] that Fencepost lacks; "" for any other key.
func InsteadOf(key string) string { return pgbouncerOnly["fencepost"][key] }

// PgBouncerOnly returns the keys that InsteadOf knows, sorted.
func PgBouncerOnly() []string { return sortedKeys(pgbouncerOnly["fencepost"]) }

// unknownSetting is the rule for a key that the section does not have.
func unknownSetting(section, key string, known []setting) string {
	if hint, ok := pgbouncerOnly[section][key]; ok {
		return "unknown key, only PgBouncer has it; " + hint
	}
	keys := keysOf(known)
	for _, longer := range []string{"default_" + key, "monitor_" + key} {
		if slices.Contains(keys, longer) {
			return "unknown key" + DidYouMean(longer, keys)
		}
	}
	if header := sectionOfKey(key); header != "" {
		return "unknown key here, it belongs to " + header
	}
	return "unknown key" + DidYouMean(key, keys)
}

// sectionOfKey returns the header of the section in which a key most likely belongs; "" if it is none of these sections' keys.
func sectionOfKey(key string) string {
	isIn := func(known []setting) bool { return slices.Contains(keysOf(known), key) }
	switch {
	case isIn(fencepostSettings):
		return "[fencepost]"
	case isIn(shardSettings):
		return "[shards.NAME]"
	case isIn(databaseSettings) && key != "password":
		return "[databases.NAME]"
	case isIn(userSettings):
		return "[users.NAME]"
	case isIn(fleetSettings) && key != "name": // In another section, it is meant as the name of that section.
		return "[fleet]"
	}
	return ""
}

const knownSections = "the sections are [fencepost], [shards.NAME], [databases.NAME], [users.NAME], [fleet] and [peers.NUMBER]"

// unknownSection is the rule for a name at the top level of the file that is none of our sections.
func unknownSection(name string, value any) string {
	switch value.(type) {
	case map[string]any, []map[string]any:
	default:
		return "stands above the first section: move it below " + cmp.Or(sectionOfKey(name), "the header of its section")
	}
	if name == "pgbouncer" {
		return "unknown section, only a pgbouncer.ini has it: write [fencepost]"
	}
	return "unknown section" + cmp.Or(DidYouMean(name, sections), "; "+knownSections)
}

// DidYouMean suggests the word that name was most likely meant to be, as the end of a sentence; "" if there is none.
func DidYouMean(name string, known []string) string {
	if near, ok := nearest(name, known); ok {
		return ", did you mean " + near + "?"
	}
	return ""
}

// nearest finds the word in known that name was most likely meant to be: a slip of a letter or two, else one holds the
// other, else few letters differ.
func nearest(name string, known []string) (string, bool) {
	if len(name) > 2*maxName {
		return "", false // also bounds the work
	}
	name = strings.ToLower(name)
	best, least := "", len(name)/3+2
	for _, word := range known {
		if d := Distance(name, word); d < least {
			best, least = word, d
		}
	}
	for _, word := range known {
		if (best == "" || least > 2) && (len(name) > 3 && strings.Contains(word, name) || len(word) > 3 && strings.Contains(name, word)) {
			return word, true
		}
	}
	return best, best != ""
}

// Distance is the number of bytes to insert, delete or replace to make b of a (Levenshtein).
func Distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j+1]+1, row[j]+1)
		}
	}
	return row[len(b)]
}
