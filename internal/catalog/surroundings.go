package catalog

import (
	"strconv"
	"time"

	"fencepost/internal/ownsql"
)

// Surroundings are what the result of a read depends on, although replication does not copy it. A standby may stand in for the primary
// only if their surroundings are alike. A part that either server has not shown counts as alike.
type Surroundings struct {
	defaults, collations string // hashes, or ""
	clock                clockReading
}

// HasOtherDefaults reports whether two servers differ in a setting that can change a result, such as search_path.
func (s *Surroundings) HasOtherDefaults(other *Surroundings) bool {
	return differIfKnown(s.defaults, other.defaults)
}

// HasOtherCollations reports whether two servers may sort texts differently.
func (s *Surroundings) HasOtherCollations(other *Surroundings) bool {
	return differIfKnown(s.collations, other.collations)
}

// HasOtherClock reports whether the clocks of two servers are certainly more than maxClockSkew apart.
func (s *Surroundings) HasOtherClock(other *Surroundings) bool {
	return s.clock.leastSkew(&other.clock) > maxClockSkew
}

// stillHold reports whether a later check of the same connection has found what its login had.
func (s *Surroundings) stillHold(now *Surroundings) bool {
	return now.defaults == s.defaults && now.clock.leastSkew(&s.clock) <= maxClockDrift
}

func differIfKnown(a, b string) bool { return a != b && a != "" && b != "" }

const (
	// maxClockSkew is far more than NTP leaves.
	maxClockSkew = time.Second
	// maxClockDrift is how far a server's clock may move against Fencepost's before a login's reading is out of date. Two readings
	// that are off by this much stay well within maxClockSkew.
	maxClockDrift = maxClockSkew / 4
)

// RoundTrip says when a query was sent and answered, by Fencepost's clock.
type RoundTrip struct{ Sent, Answered time.Time }

// clockReading is what a server's clock showed at some moment of a round trip. The zero value is not known.
type clockReading struct {
	RoundTrip
	shown time.Time
}

func readClock(microseconds []byte, trip RoundTrip) clockReading {
	n, err := strconv.ParseInt(string(microseconds), 10, 64)
	if err != nil {
		return clockReading{}
	}
	return clockReading{trip, time.UnixMicro(n)}
}

// leastSkew is the part of the difference between two readings that the time between them cannot explain. So neither a slow network nor
// a wrong time of day on Fencepost's machine counts as skew.
func (c *clockReading) leastSkew(other *clockReading) time.Duration {
	if c.shown.IsZero() || other.shown.IsZero() {
		return 0
	}
	difference := c.shown.Sub(other.shown)
	leastElapsed := c.Sent.Sub(other.Answered)
	mostElapsed := c.Answered.Sub(other.Sent)
	return max(0, difference-mostElapsed, leastElapsed-difference)
}

// readDefaults are the built-in settings whose default can change the result of a read. TimeZone, DateStyle and the other parameters
// that are always tracked are missing, because each connection is given the client's values.
const readDefaults = `array_nulls,bytea_output,default_text_search_config,extra_float_digits,gin_fuzzy_search_limit,intervalstyle,` +
	`lc_monetary,lc_numeric,lc_time,quote_all_identifiers,row_security,search_path,timezone_abbreviations,transform_null_equals,` +
	`xmlbinary,xmloption`

// extensionDefaults lists the same for alikeExtensions. The list must not change when the session loads such a library, which declares
// the settings and respells their values. So a missing value counts as the library's own, and numbers are compared as numbers.
const extensionDefaults = `ARRAY(SELECT CASE WHEN value ~ '^[0-9]*[.]?[0-9]+$' THEN round(value::numeric, 4)::text ELSE lower(value) END` +
	` FROM (SELECT coalesce(CASE WHEN current_setting(name, true) IS NOT NULL THEN nullif(set_config(name, NULL, true), '') END, own)` +
	` FROM (VALUES ('pg_trgm.similarity_threshold', '0.3'), ('pg_trgm.word_similarity_threshold', '0.6'),` +
	` ('pg_trgm.strict_word_similarity_threshold', '0.5'), ('hnsw.ef_search', '40'), ('hnsw.iterative_scan', 'off'),` +
	` ('ivfflat.probes', '1'), ('ivfflat.iterative_scan', 'off')) AS e(name, own)) AS v(value))`

// readsPart returns a hash of these defaults, whatever the session has set, and the time. With a NULL value, set_config resets a setting
// and returns its default, which is much cheaper than reading pg_settings. That also undoes CatalogOnly.
const readsPart = `SELECT 'reads', true, hashtextextended(concat(array_agg(set_config(name, NULL, true)), ` + extensionDefaults + `), 0),` +
	` (date_part('epoch', current_timestamp) * 1000000)::int8` +
	` FROM unnest('{` + readDefaults + `}'::text[]) AS name;` + ownsql.CatalogOnly + `;`

// collationsPart returns a hash of the versions of libc and ICU, by one collation of each. Not every libc has a version, so the hash also
// covers how the database sorts a sample. A process keeps its libraries, so this part is never checked again.
const collationsPart = `SELECT 'collations', hashtextextended(concat(` +
	`ARRAY(SELECT pg_collation_actual_version(min(oid)) FROM pg_collation WHERE collversion IS NOT NULL GROUP BY collprovider ORDER BY collprovider),` +
	` ARRAY(SELECT unnest('{1-1,11,a,A,B,"a b",aa,_b}'::text[]) ORDER BY 1)), 0);`
