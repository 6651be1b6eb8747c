package config

import (
	"cmp"
	"slices"
	"strings"
)

// pgbouncerOnly lists, by section, the PgBouncer settings that Fencepost does not have under the same name. Each value says what to use
// instead, and why. Without this list, the most similar Fencepost key would be suggested, although it is a different setting.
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

// PgBouncerKeyAlternative returns advice on what to use instead of a key of [pgbouncer] that Fencepost lacks. It returns "" for any other
// key.
func PgBouncerKeyAlternative(key string) string { return pgbouncerOnly["fencepost"][key] }

// PgBouncerOnlyKeys returns the keys that PgBouncerKeyAlternative knows, sorted.
func PgBouncerOnlyKeys() []string { return sortedKeys(pgbouncerOnly["fencepost"]) }

// unknownSettingHint returns the message for a key that the section does not have. It suggests another key or section where it can.
func unknownSettingHint(section, key string, known []setting) string {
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

// sectionOfKey returns the header of the section in which a key most likely belongs, or "" if no section fits.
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
	case isIn(fleetSettings) && key != "name": // In another section, "name" is meant as that section's name.
		return "[fleet]"
	}
	return ""
}

const knownSections = "the sections are [fencepost], [shards.NAME], [databases.NAME], [users.NAME], [fleet] and [peers.NUMBER]"

// unknownSectionHint returns the message for a name at the top level of the file that is not one of Fencepost's sections.
func unknownSectionHint(name string, value any) string {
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

// DidYouMean returns the end of a sentence, ", did you mean X?", where X is the known word that name was most likely meant to be. It
// returns "" if no word is close enough.
func DidYouMean(name string, known []string) string {
	if near, ok := closestWord(name, known); ok {
		return ", did you mean " + near + "?"
	}
	return ""
}

// closestWord returns the word in known that name was most likely meant to be. It prefers a word that differs by a letter or two, then a
// word that contains name or is contained in it, and then a word that differs by a few more letters.
func closestWord(name string, known []string) (string, bool) {
	if len(name) > 2*maxName {
		return "", false // The limit also bounds the work.
	}
	name = strings.ToLower(name)
	best, least := "", len(name)/3+2
	for _, word := range known {
		if d := EditDistance(name, word); d < least {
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

// EditDistance returns the Levenshtein distance: the number of bytes that must be inserted, deleted or replaced to turn a into b.
func EditDistance(a, b string) int {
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
